package protobuf

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"millrace/broker/feature/schema"
)

// encoder writes the wire format from the values of encoding/json. Fields are in the order of their numbers, and map entries in
// that of their keys, so equal values have equal bytes.
type encoder struct {
	schema *parsed
	budget *schema.Budget
	out    []byte
}

// Encode implements schema.Schema.
func (p *parsed) Encode(dst, value []byte, message string, b *schema.Budget) ([]byte, error) {
	m, err := p.named(message)
	if err != nil {
		return dst, err
	}
	// This pays for the time and memory of parsing. An object of 5 bytes becomes a map of 400.
	if objects := min(bytes.Count(value, []byte("{")), len(value)/5); !b.Spend(max(32*len(value), 400*objects)) {
		return dst, schema.ErrTooCostly
	}
	if !utf8.Valid(value) {
		return dst, dataError("the value is not valid UTF-8")
	}
	var tree any
	parser := json.NewDecoder(bytes.NewReader(value))
	parser.UseNumber()
	if err := parser.Decode(&tree); err != nil {
		return dst, dataError("the value is not valid JSON: %v", err)
	}
	if len(bytes.TrimSpace(value[parser.InputOffset():])) > 0 {
		return dst, dataError("the value is not valid JSON: there is more after its end")
	}
	e := encoder{schema: p, budget: b, out: m.appendIndexes(dst)}
	if err := e.message(m, tree, 1); err != nil {
		return dst, err
	}
	return e.out, nil
}

type member struct {
	field *field
	value any
}

func (e *encoder) message(m *message, value any, depth int) error {
	if depth > schema.MaxDepth {
		return tooDeep()
	}
	value, err := e.ordinaryForm(m, value, depth)
	if err != nil {
		return err
	}
	object, ok := value.(map[string]any)
	if !ok {
		return unexpected(value, "an object of type "+m.name)
	}
	if !e.budget.Spend(40 + 40*len(object)) {
		return schema.ErrTooCostly
	}
	members, err := m.membersOf(object)
	if err != nil {
		return err
	}
	for _, member := range members {
		if err := e.field(member.field, member.value, depth); err != nil {
			return within(member.field.name, err)
		}
	}
	if unknown := object[unknownKey]; unknown != nil {
		return within(unknownKey, e.unknown(m, unknown))
	}
	return nil
}

// membersOf returns the fields that an object sets, in the order of their numbers.
func (m *message) membersOf(object map[string]any) ([]member, error) {
	members := make([]member, 0, len(object))
	for _, key := range slices.Sorted(maps.Keys(object)) {
		switch f, value := m.byName[key], object[key]; {
		case key == unknownKey:
		case f == nil:
			return nil, within(fmt.Sprintf("%.100s", key), dataError("%s has no such field", m.name))
		case value != nil || f.acceptsNull():
			members = append(members, member{f, value})
		}
	}
	slices.SortFunc(members, func(a, b member) int { return cmp.Compare(a.field.index, b.field.index) })
	chosen, required := map[int32]*field{}, 0
	for i, member := range members {
		f := member.field
		switch other := chosen[f.oneof]; {
		case i > 0 && members[i-1].field == f:
			return nil, within(f.name, dataError("the field is set under both of its names"))
		case other != nil:
			return nil, within(f.name, dataError("%s is set too, and both are in the oneof %s", other.name, m.oneofs[f.oneof]))
		case f.oneof >= 0:
			chosen[f.oneof] = f
		case int(f.required) == required:
			required++
		}
	}
	if required < m.required {
		return nil, missing(&m.fields[slices.IndexFunc(m.fields, func(f field) bool { return int(f.required) == required })])
	}
	return members, nil
}

// acceptsNull reports whether null is a value of the field. For other fields it means that they are absent.
func (f *field) acceptsNull() bool {
	return !f.repeated && (f.message != nil && f.message.form == valueForm || f.enum != nil && f.enum.isNull)
}

// unknown writes the fields that Decode could not name.
func (e *encoder) unknown(m *message, value any) error {
	data, err := parseBase64(value)
	e.out = append(e.out, data...)
	for it := (item{}); len(data) > 0; {
		n := it.read(data)
		if n < 0 || m.field(it.number) != nil {
			return dataError("the bytes are not fields that %s lacks", m.name)
		}
		data = data[n:]
	}
	return err
}

func (e *encoder) field(f *field, value any, depth int) error {
	switch {
	case f.isMap:
		return e.entries(f, value, depth+1)
	case f.repeated:
		return e.list(f, value, depth)
	}
	return e.item(f, value, f.absent != "", depth)
}

func (e *encoder) list(f *field, value any, depth int) error {
	list, ok := value.([]any)
	if !ok {
		return unexpected(value, "an array")
	}
	if !f.packed || len(list) == 0 {
		for i, element := range list {
			if err := e.item(f, element, false, depth); err != nil {
				return withinElement(i, err)
			}
		}
		return nil
	}
	start := e.begin(f)
	for i, element := range list {
		number, err := parseNumber(f, element)
		if err != nil {
			return withinElement(i, err)
		}
		e.number(f, number)
	}
	return e.end(start)
}

func (e *encoder) entries(f *field, value any, depth int) error {
	object, ok := value.(map[string]any)
	if !ok {
		return unexpected(value, "an object")
	}
	if depth > schema.MaxDepth && len(object) > 0 {
		return tooDeep()
	}
	keyField, valueField := &f.message.fields[0], &f.message.fields[1]
	for _, name := range slices.Sorted(maps.Keys(object)) {
		var key any = name
		if keyField.kind == protoreflect.BoolKind && (name == "true" || name == "false") {
			key = name == "true"
		}
		start := e.begin(f)
		if err := cmp.Or(e.item(keyField, key, false, depth), e.item(valueField, object[name], false, depth), e.end(start)); err != nil {
			return within(fmt.Sprintf("[%.60q]", name), err)
		}
	}
	return nil
}

// item writes one value with its tag.
func (e *encoder) item(f *field, value any, omitZero bool, depth int) error {
	switch {
	case f.kind == protoreflect.GroupKind:
		e.out = protowire.AppendTag(e.out, f.number, protowire.StartGroupType)
		err := e.message(f.message, value, depth+1)
		e.out = protowire.AppendTag(e.out, f.number, protowire.EndGroupType)
		return err
	case f.message != nil:
		start := e.begin(f)
		return cmp.Or(e.message(f.message, value, depth+1), e.end(start))
	case f.isNumeric():
		number, err := parseNumber(f, value)
		if number != 0 || !omitZero {
			e.out = protowire.AppendTag(e.out, f.number, f.wire)
			e.number(f, number)
		}
		return err
	}
	content, err := contentOf(f, value)
	if err != nil || len(content) == 0 && omitZero {
		return err
	}
	start := e.begin(f)
	e.out = append(e.out, content...)
	return e.end(start)
}

// contentOf returns the bytes of a field of type string or bytes.
func contentOf(f *field, value any) ([]byte, error) {
	if packed, ok := value.([]byte); ok { // from packAny or decimal
		return packed, nil
	}
	if f.kind == protoreflect.BytesKind {
		return parseBase64(value)
	}
	if text, ok := value.(string); ok {
		return []byte(text), nil
	}
	return nil, unexpected(value, "a string")
}

func (e *encoder) number(f *field, v uint64) {
	switch f.wire {
	case protowire.Fixed32Type:
		e.out = protowire.AppendFixed32(e.out, uint32(v))
	case protowire.Fixed64Type:
		e.out = protowire.AppendFixed64(e.out, v)
	default:
		e.out = protowire.AppendVarint(e.out, v)
	}
}

// begin starts a length-delimited value, and returns the argument of end.
func (e *encoder) begin(f *field) int {
	e.out = protowire.AppendTag(e.out, f.number, protowire.BytesType)
	return len(e.out)
}

// end puts the length before the value.
func (e *encoder) end(start int) error {
	var buffer [10]byte
	length := len(e.out) - start
	if !e.budget.Spend(4 + length/32) {
		return schema.ErrTooCostly
	}
	e.out = slices.Insert(e.out, start, protowire.AppendVarint(buffer[:0], uint64(length))...)
	return nil
}
