package cost

import (
	"bytes"
	"reflect"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// shape is the encoding of a field.
type shape int

const (
	fixedShape shape = iota // a number or a UUID
	nameShape               // a string that identifies something
	textShape               // any other string
	bytesShape
	arrayShape    // of elem
	structShape   // fields, followed by tagged fields in a flexible version
	nullableShape // a byte, followed by elem unless it is -1
)

// layout describes how one version of a request encodes a value.
type layout struct {
	shape  shape
	size   int // of a fixedShape
	elem   *layout
	fields []*layout
}

// textFields are the string fields that are not names. Their handlers have limits and error codes of their own.
var textFields = map[string]bool{"Value": true, "Metadata": true, "Reason": true, "SubscribedTopicRegex": true, "TransactionalIDPattern": true}

type apiVersion struct {
	key, version int16
	response     bool
}

// requestLayout is the layout of a whole request or response.
type requestLayout struct {
	*layout
	flexible bool
}

var layouts sync.Map // from apiVersion to *requestLayout

// layoutOf returns the layout of a version of a message.
//
// kmsg declares fields in the order of their encoding, but does not export which versions have them. A copy of the
// schemas would have to follow every update of kmsg, so the layout is derived from its encoder instead: a version has a
// field if changing the field changes the encoding.
func layoutOf(v apiVersion) *requestLayout {
	found, ok := layouts.Load(v)
	if ok {
		return found.(*requestLayout)
	}
	var m interface {
		SetVersion(int16)
		IsFlexible() bool
		AppendTo([]byte) []byte
	} = kmsg.RequestForKey(v.key)
	if v.response {
		m = kmsg.ResponseForKey(v.key)
	}
	m.SetVersion(v.version)
	l := &requestLayout{prober{m.AppendTo}.structLayout(reflect.ValueOf(m).Elem()), m.IsFlexible()}
	layouts.Store(v, l)
	return l
}

// prober changes the fields of a message and watches its encoding.
type prober struct{ appendTo func([]byte) []byte }

func (p prober) structLayout(v reflect.Value) *layout {
	l := &layout{shape: structShape}
	for i := range v.NumField() {
		name := v.Type().Field(i).Name
		if name != "Version" && name != "UnknownTags" && p.encodes(v.Field(i)) {
			l.fields = append(l.fields, p.layout(v.Field(i), name))
		}
	}
	return l
}

// encodes changes v, and reports whether the encoding has changed. It leaves one element in a slice or a pointer.
func (p prober) encodes(v reflect.Value) bool {
	before := p.appendTo(nil)
	change(v)
	return !bytes.Equal(before, p.appendTo(nil))
}

func change(v reflect.Value) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(!v.Bool())
	case reflect.String:
		v.SetString(v.String() + "x")
	case reflect.Float64:
		v.SetFloat(v.Float() + 1)
	case reflect.Uint8, reflect.Uint16, reflect.Uint32:
		v.SetUint(v.Uint() + 1)
	case reflect.Array:
		change(v.Index(0))
	case reflect.Slice:
		v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		change(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() {
				change(v.Field(i))
			}
		}
	default:
		v.SetInt(v.Int() + 1)
	}
}

// layout returns the layout of a field that the version has.
func (p prober) layout(v reflect.Value, name string) *layout {
	switch v.Kind() {
	case reflect.String:
		if textFields[name] {
			return &layout{shape: textShape}
		}
		return &layout{shape: nameShape}
	case reflect.Struct:
		return p.structLayout(v)
	case reflect.Pointer:
		elem := p.layout(v.Elem(), name)
		if elem.shape != structShape {
			return elem
		}
		return &layout{shape: nullableShape, elem: elem}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return &layout{shape: bytesShape}
		}
		return &layout{shape: arrayShape, elem: p.layout(v.Index(0), name)}
	}
	return &layout{shape: fixedShape, size: int(v.Type().Size())}
}
