package wiretest

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// RequireFieldsSet checks that each field that is reachable from the messages is set in at least one of them. notSent
// names the exceptions, each as "package.Type.field". It does not look into the types of other modules.
func RequireFieldsSet[T any](t *testing.T, messages []T, notSent ...string) {
	t.Helper()
	set := map[string]bool{}
	var visit func(v reflect.Value)
	visit = func(v reflect.Value) {
		switch v.Kind() {
		case reflect.Pointer, reflect.Interface:
			visit(v.Elem())
		case reflect.Slice, reflect.Array, reflect.Map:
			for _, element := range v.Seq2() {
				visit(element)
			}
		case reflect.Struct:
			for field, value := range v.Fields() {
				name := v.Type().String() + "." + field.Name
				if !isOurs(v.Type()) || slices.Contains(notSent, name) {
					continue
				}
				set[name] = set[name] || !value.IsZero() && (value.Kind() != reflect.Slice || value.Len() > 0)
				visit(value)
			}
		}
	}
	visit(reflect.ValueOf(messages))
	for name, isSet := range set {
		if !isSet {
			t.Errorf("no message sets %s", name)
		}
	}
}

func isOurs(t reflect.Type) bool {
	return t.PkgPath() == "" || strings.HasPrefix(t.PkgPath(), "millrace/")
}

// RequireTags checks that each exported field that is reachable from the types of the messages has its JSON name in a tag.
func RequireTags(t *testing.T, messages ...any) {
	t.Helper()
	seen := map[reflect.Type]bool{}
	var visit func(typ reflect.Type)
	visit = func(typ reflect.Type) {
		if seen[typ] {
			return
		}
		seen[typ] = true
		switch typ.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			visit(typ.Elem())
		case reflect.Interface:
			t.Errorf("a message holds the interface %s, whose fields are unknown", typ)
		case reflect.Struct:
			for field := range typ.Fields() {
				name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
				inlined := field.Anonymous && field.Type.Kind() == reflect.Struct
				if name == "-" || !field.IsExported() && !inlined {
					continue
				}
				if name == "" && !inlined {
					t.Errorf("%s.%s has no name in a json tag", typ, field.Name)
				}
				visit(field.Type)
			}
		}
	}
	for _, m := range messages {
		visit(reflect.TypeOf(m))
	}
}
