package protobuf

import (
	"strconv"
	"unicode/utf8"

	"google.golang.org/protobuf/reflect/protoreflect"

	"millrace/broker/feature/schema"
)

// Validate implements schema.Schema. It does not allocate for valid data, unless a message has more than 256 required fields.
func (p *parsed) Validate(d schema.Data, b *schema.Budget) error {
	m, payload, err := p.locate(d, b)
	if err != nil {
		return err
	}
	return m.validate(payload, 1, b)
}

// validate checks each occurrence of a message alone. Required fields that are spread over several therefore count as missing.
func (m *message) validate(data []byte, depth int, b *schema.Budget) error {
	if depth > schema.MaxDepth {
		return tooDeep()
	}
	var small [4]uint64
	seen, found := small[:], 0 // required fields
	if m.required > 64*len(small) {
		seen = make([]uint64, m.required/64+1)
	}
	var it item
	for at := 0; at < len(data); {
		n := it.read(data[at:])
		if n < 0 {
			return m.malformed(&it)
		}
		if !b.Spend(it.steps()) {
			return schema.ErrTooCostly
		}
		at += n
		f := m.field(it.number)
		switch {
		case f == nil && m.inExtensionRange(it.number):
			continue
		case f == nil:
			return within(strconv.Itoa(int(it.number)), dataError("%s has no field with this number", m.name))
		case !f.accepts(it.wire):
			return f.wrongWireType(it.wire)
		}
		if err := f.validate(&it, depth, b); err != nil {
			return f.locateError(data[:at-n], err)
		}
		if f.required >= 0 && seen[f.required/64]&(1<<(f.required%64)) == 0 {
			seen[f.required/64] |= 1 << (f.required % 64)
			found++
		}
	}
	for i := 0; found < m.required; i++ {
		if f := &m.fields[i]; f.required >= 0 && seen[f.required/64]&(1<<(f.required%64)) == 0 {
			return missing(f)
		}
	}
	return nil
}

func (f *field) validate(it *item, depth int, b *schema.Budget) error {
	switch {
	case f.message != nil:
		return f.message.validate(it.bytes, depth+1, b)
	case f.kind == protoreflect.StringKind:
		if !b.Spend(len(it.bytes) / 16) {
			return schema.ErrTooCostly
		}
		if !utf8.Valid(it.bytes) {
			return notUTF8()
		}
	case it.wire != f.wire:
		return f.validatePacked(it.bytes, b)
	case f.enum != nil && f.enum.closed:
		return f.enum.validate(it.value)
	}
	return nil
}

func (f *field) validatePacked(data []byte, b *schema.Budget) error {
	if !b.Spend(len(data)) {
		return schema.ErrTooCostly
	}
	for len(data) > 0 {
		value, n := readNumber(data, f.wire)
		if n < 0 {
			return cutOff()
		}
		if f.enum != nil && f.enum.closed {
			if err := f.enum.validate(value); err != nil {
				return err
			}
		}
		data = data[n:]
	}
	return nil
}

func (e *enum) validate(value uint64) error {
	if _, ok := e.names[int32(value)]; !ok {
		return dataError("%d is not a value of %s", int32(value), e.name)
	}
	return nil
}

// locateError adds the field to the path of an error, with its index among the items before it.
func (f *field) locateError(before []byte, err error) error {
	if f.repeated && !f.isNumeric() && err != schema.ErrTooCostly {
		index := 0
		for it := (item{}); len(before) > 0; {
			before = before[it.read(before):]
			if it.number == f.number {
				index++
			}
		}
		err = withinElement(index, err)
	}
	return within(f.name, err)
}
