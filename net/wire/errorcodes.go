package wire

import (
	"reflect"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Error is an error code with a message that says more than the code's generic description.
type Error struct {
	Code    error
	Message string
}

func (e *Error) Error() string { return e.Message }
func (e *Error) Unwrap() error { return e.Code }

// EachErrorCode calls f with each error code of resp in order, also 0: its own, and those of its topics, partitions, groups and
// other items. It does not allocate after the first response of a type.
func EachErrorCode(resp kmsg.Response, f func(code int16)) {
	v := reflect.ValueOf(resp)
	found, ok := errorLayouts.Load(v.Type())
	if !ok {
		found = errorLayoutOf(v.Type(), map[reflect.Type]bool{})
		errorLayouts.Store(v.Type(), found)
	}
	if l := found.(*errorLayout); l != nil {
		l.visit(v, f)
	}
}

// errorLayouts maps the type of a response to its *errorLayout.
var errorLayouts sync.Map

// errorLayout lists the fields of a struct that are or contain error codes, so that a visit skips all others.
type errorLayout struct {
	codes  []int // field indexes
	nested []nestedLayout
}

type nestedLayout struct {
	field int
	*errorLayout
}

// errorLayoutOf returns the layout of a struct, or of the structs in a slice or behind a pointer. It returns nil if they
// have no error codes. enclosing stops the descent into a type that contains itself.
func errorLayoutOf(t reflect.Type, enclosing map[reflect.Type]bool) *errorLayout {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || enclosing[t] {
		return nil
	}
	enclosing[t] = true
	defer delete(enclosing, t)
	var l errorLayout
	for i := range t.NumField() {
		if f := t.Field(i); f.Type.Kind() == reflect.Int16 && strings.HasSuffix(f.Name, "ErrorCode") {
			l.codes = append(l.codes, i)
		} else if inner := errorLayoutOf(f.Type, enclosing); inner != nil {
			l.nested = append(l.nested, nestedLayout{i, inner})
		}
	}
	if l.codes == nil && l.nested == nil {
		return nil
	}
	return &l
}

func (l *errorLayout) visit(v reflect.Value, f func(int16)) {
	switch v.Kind() {
	case reflect.Pointer:
		l.visit(v.Elem(), f) // the element of nil has no kind
	case reflect.Slice:
		for i := range v.Len() {
			l.visit(v.Index(i), f)
		}
	case reflect.Struct:
		for _, i := range l.codes {
			f(int16(v.Field(i).Int()))
		}
		for _, n := range l.nested {
			n.visit(v.Field(n.field), f)
		}
	}
}
