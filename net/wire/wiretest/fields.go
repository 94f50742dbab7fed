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
