package format

import (
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strconv"
	"strings"
	"sync"
)

// errExpands means that the decoded form of a text would exceed its limit.
var errExpands = errors.New("it needs too much memory")

const (
	// maxValueBytes is above the JSON of any string, and of any struct without slices and maps.
	maxValueBytes = 1 << 20
	// The memory of an empty map, and of an entry apart from its strings.
	mapBytes, mapEntryBytes = 320, 64
	// textPerByte is how much text counts as one byte of memory. That bounds the time for a text which decodes to nothing.
	textPerByte = 16
)

// DecodeJSON is like json.Decoder.Decode, but fails before v takes more than about maxBytes. The standard decoder
// keeps the whole text, and makes a struct of each two bytes in "[0,0,0]". Every field of v's structs must have a tag.
func DecodeJSON(text io.Reader, v any, maxBytes int64) error {
	d := &decoder{text: io.LimitedReader{R: text, N: maxValueBytes}, left: maxBytes}
	d.Decoder = json.NewDecoder(&d.text)
	return d.value(reflect.ValueOf(v).Elem())
}

type decoder struct {
	*json.Decoder
	text io.LimitedReader
	left int64
}

// charge counts memory, and the text that was read since the last call.
func (d *decoder) charge(bytes int) error {
	d.left -= int64(bytes) + (maxValueBytes-d.text.N)/textPerByte
	d.text.N = maxValueBytes
	if d.left < 0 {
		return errExpands
	}
	return nil
}

func (d *decoder) value(v reflect.Value) error {
	isList := v.Kind() == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8
	if !isList && v.Kind() != reflect.Map && fieldsOf(v.Type()) == nil {
		return errors.Join(d.Decode(v.Addr().Interface()), d.charge(stringBytes(v)))
	}
	token, err := d.Token()
	switch {
	case err != nil || token == nil:
		return err
	case isList && token != json.Delim('[') || !isList && token != json.Delim('{'):
		return errors.New("a value has the wrong type")
	case v.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		err = d.charge(mapBytes)
	}
	for err == nil && d.More() {
		if isList {
			err = d.element(v)
		} else {
			err = d.member(v)
		}
	}
	if err == nil {
		_, err = d.Token()
	}
	return err
}

func (d *decoder) element(list reflect.Value) error {
	list.Grow(1)
	list.SetLen(list.Len() + 1)
	return errors.Join(d.charge(2*int(list.Type().Elem().Size())), d.value(list.Index(list.Len()-1))) // a slice exists twice as it grows
}

// member decodes a field of a struct, or an entry of a map whose keys are strings or integers.
func (d *decoder) member(v reflect.Value) error {
	token, err := d.Token()
	name, _ := token.(string)
	if err := errors.Join(err, d.charge(len(name)+1)); err != nil {
		return err
	}
	if v.Kind() == reflect.Struct {
		if index, known := fieldsOf(v.Type())[name]; known {
			return d.value(v.FieldByIndex(index))
		}
		return errors.Join(d.Decode(new(json.RawMessage)), d.charge(mapEntryBytes))
	}
	key, entry := reflect.ValueOf(name), reflect.New(v.Type().Elem()).Elem()
	if v.Type().Key().Kind() != reflect.String {
		var number int
		number, err = strconv.Atoi(name)
		key = reflect.ValueOf(number)
	}
	err = errors.Join(err, d.charge(mapEntryBytes), d.value(entry))
	v.SetMapIndex(key.Convert(v.Type().Key()), entry)
	return err
}

var fieldsByType sync.Map

// fieldsOf returns the fields of a struct by their names in JSON. It returns nil unless one of them is a slice or a map.
func fieldsOf(t reflect.Type) map[string][]int {
	if t.Kind() != reflect.Struct {
		return nil
	}
	if fields, known := fieldsByType.Load(t); known {
		return fields.(map[string][]int)
	}
	fields, grows := map[string][]int{}, false
	for _, f := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			fields[name] = f.Index
		}
		grows = grows || f.Type.Kind() == reflect.Slice || f.Type.Kind() == reflect.Map || fieldsOf(f.Type) != nil
	}
	if !grows {
		fields = nil
	}
	fieldsByType.Store(t, fields)
	return fields
}

func stringBytes(v reflect.Value) (n int) {
	if v.Kind() == reflect.String || v.Kind() == reflect.Slice {
		return v.Len()
	}
	for i := 0; v.Kind() == reflect.Struct && i < v.NumField(); i++ {
		n += stringBytes(v.Field(i))
	}
	return n
}
