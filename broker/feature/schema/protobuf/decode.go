package protobuf

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"sync"
	"unicode/utf8"

	"google.golang.org/protobuf/reflect/protoreflect"

	"millrace/broker/feature/schema"
)

// unknownKey is the JSON key of the fields that the message does not declare.
const unknownKey = "@unknown"

// occurrence is an item of a message that is being decoded.
type occurrence struct {
	item        // of an unknown field, bytes is the whole item
	index int32 // in message.fields, or unknownIndex
	order int32 // in the data
}

const unknownIndex = math.MaxInt32

// decoder writes JSON. Fields may come in any order and more than once, so it first collects and sorts the items of a message.
type decoder struct {
	schema  *parsed
	out     []byte
	charged int // the length of out that the budget has paid for
	budget  schema.Budget
	stack   []occurrence // of the current message and its parents
	used    int          // the greatest length of stack
	winners []int32      // for dropReplaced
}

var decoders = sync.Pool{New: func() any { return &decoder{} }}

func newDecoder(p *parsed, dst []byte, b *schema.Budget) *decoder {
	d := decoders.Get().(*decoder)
	d.schema, d.out, d.charged, d.budget = p, dst, len(dst), *b
	return d
}

// finish returns the output, and updates the budget. The decoder must not be used afterwards.
func (d *decoder) finish(b *schema.Budget) []byte {
	out := d.out
	*b = d.budget
	if cap(d.stack) <= 4096 {
		clear(d.stack[:max(d.used, len(d.stack))])
		*d = decoder{stack: d.stack[:0], winners: d.winners}
		decoders.Put(d)
	}
	return out
}

// spend pays for some steps and for all output so far.
func (d *decoder) spend(steps int) bool {
	steps += max(len(d.out)-d.charged, 0)
	d.charged = len(d.out)
	return d.budget.Spend(steps)
}

// fits reports whether the budget allows for a text, or else for bytes in base64. If it does not, it is used up.
func (d *decoder) fits(b []byte, isText bool) bool {
	left := d.budget.Steps
	return isText && schema.FitsQuoted(b, 0xff, left) || !isText && len(b)/3*4 <= left || d.budget.Spend(left+1)
}

// push doubles a full stack. The parents keep the earlier arrays, which with the smaller steps of append would be four times as large.
func (d *decoder) push(o occurrence) {
	if len(d.stack) == cap(d.stack) {
		d.stack = append(make([]occurrence, 0, max(2*len(d.stack), 16)), d.stack...)
	}
	d.stack = append(d.stack, o)
}

func (d *decoder) pop(length int) { d.used, d.stack = max(d.used, len(d.stack)), d.stack[:length] }

// close ends an object or an array in which a comma follows each member.
func (d *decoder) close(bracket byte) {
	if last := len(d.out) - 1; d.out[last] == ',' {
		d.out = d.out[:last]
	}
	d.out = append(d.out, bracket)
}

// Decode implements schema.Schema. Unlike Validate, it accepts unknown fields and unknown values of enums.
func (p *parsed) Decode(dst []byte, data schema.Data, b *schema.Budget) ([]byte, error) {
	m, payload, err := p.locate(data, b)
	if err != nil {
		return dst, err
	}
	d := newDecoder(p, dst, b)
	d.push(occurrence{item: item{bytes: payload}})
	err = d.message(m, d.stack, 1)
	if err == nil && !d.spend(0) {
		err = schema.ErrTooCostly
	}
	out := d.finish(b)
	if err != nil {
		return dst, err
	}
	return out, nil
}

// message writes the merger of the parts.
func (d *decoder) message(m *message, parts []occurrence, depth int) error {
	base := len(d.stack)
	found, err := d.collect(m, parts, depth)
	if err == nil {
		if m.form == ordinary {
			d.out = append(d.out, '{')
			err = d.members(m, found, depth)
		} else {
			err = d.wellKnown(m, found, depth)
		}
	}
	d.pop(base)
	return err
}

// collect pushes the items of a message on the stack, and returns them sorted by field.
func (d *decoder) collect(m *message, parts []occurrence, depth int) ([]occurrence, error) {
	if depth > schema.MaxDepth && len(parts) > 0 {
		return nil, tooDeep()
	}
	base, sorted, inOneofs := len(d.stack), true, 0
	var o occurrence
	for i := range parts {
		for data := parts[i].bytes; len(data) > 0; o.order++ {
			n := o.read(data)
			if n < 0 {
				return nil, m.malformed(&o.item)
			}
			if !d.spend(o.steps() + 40) { // for the memory
				return nil, schema.ErrTooCostly
			}
			previous := o.index
			switch f := m.field(o.number); {
			case f == nil:
				o.index, o.bytes = unknownIndex, data[:n]
			case !f.accepts(o.wire):
				return nil, f.wrongWireType(o.wire)
			default:
				o.index = f.index
				if f.oneof >= 0 {
					inOneofs++
				}
			}
			sorted = sorted && o.index >= previous
			d.push(o)
			data = data[n:]
		}
	}
	found := d.stack[base:]
	if inOneofs > 1 {
		found = d.dropReplaced(m, found)
	}
	if !sorted {
		slices.SortFunc(found, byIndex)
	}
	return found, nil
}

func byIndex(a, b occurrence) int {
	return cmp.Or(cmp.Compare(a.index, b.index), cmp.Compare(a.order, b.order))
}

// dropReplaced removes the members of oneofs that a later member replaces.
func (d *decoder) dropReplaced(m *message, found []occurrence) []occurrence {
	const none, replaced = 0, -1 // or else the number of the last member
	d.winners = append(d.winners[:0], make([]int32, len(m.oneofs))...)
	kept := len(found)
	for _, o := range slices.Backward(found) {
		if o.index != unknownIndex && m.fields[o.index].oneof >= 0 {
			winner := &d.winners[m.fields[o.index].oneof]
			if *winner != none && *winner != int32(o.number) {
				*winner = replaced
				continue
			}
			*winner = int32(o.number)
		}
		kept--
		found[kept] = o
	}
	return found[kept:]
}

// cut splits sorted occurrences into those of one field and the rest.
func cut(found []occurrence, index int32) (own, rest []occurrence) {
	n := 0
	for n < len(found) && found[n].index == index {
		n++
	}
	return found[:n], found[n:]
}

// members writes the members of an object, and its end.
func (d *decoder) members(m *message, found []occurrence, depth int) error {
	for i := range m.fields {
		f := &m.fields[i]
		var own []occurrence
		switch own, found = cut(found, f.index); {
		case len(own) > 0:
			d.out = append(d.out, f.key...)
			if err := d.field(f, own, depth); err != nil {
				return within(f.name, err)
			}
			d.out = append(d.out, ',')
		case f.absent != "":
			d.out = append(append(append(d.out, f.key...), f.absent...), ',')
		case f.required >= 0:
			return missing(f)
		}
	}
	if len(found) > 0 {
		var unknown []byte
		for i := range found {
			if !d.spend(len(found[i].bytes)) {
				return schema.ErrTooCostly
			}
			unknown = append(unknown, found[i].bytes...)
		}
		d.out = appendBase64(append(d.out, `"`+unknownKey+`":`...), unknown)
	}
	d.close('}')
	if !d.spend(len(m.fields)) {
		return schema.ErrTooCostly
	}
	return nil
}

func (d *decoder) field(f *field, own []occurrence, depth int) error {
	switch {
	case f.isMap:
		return d.entries(f.message, own, depth+1)
	case f.repeated:
		return d.list(f, own, depth)
	}
	return d.value(f, own, depth)
}

// value writes the last of some scalars, the merger of some messages, or the zero value if there are none.
func (d *decoder) value(f *field, own []occurrence, depth int) error {
	if f.message != nil {
		return d.message(f.message, own, depth+1)
	}
	value, bytes := last(own)
	return d.scalar(f, value, bytes)
}

func last(own []occurrence) (uint64, []byte) {
	if len(own) == 0 {
		return 0, nil
	}
	return own[len(own)-1].value, own[len(own)-1].bytes
}

func (d *decoder) scalar(f *field, value uint64, bytes []byte) error {
	if !d.spend(4+len(bytes)/8) || !d.fits(bytes, f.kind == protoreflect.StringKind) {
		return schema.ErrTooCostly
	}
	if f.kind == protoreflect.StringKind && !utf8.Valid(bytes) {
		return notUTF8()
	}
	d.out = appendScalar(d.out, f, value, bytes)
	return nil
}

func (d *decoder) list(f *field, own []occurrence, depth int) error {
	d.out = append(d.out, '[')
	for i := range own {
		if own[i].wire == f.wire {
			if err := d.value(f, own[i:i+1], depth); err != nil {
				return withinElement(i, err)
			}
			d.out = append(d.out, ',')
			continue
		}
		for packed := own[i].bytes; len(packed) > 0; {
			value, n := readNumber(packed, f.wire)
			if n < 0 {
				return cutOff()
			}
			if err := d.scalar(f, value, nil); err != nil {
				return err
			}
			d.out, packed = append(d.out, ','), packed[n:]
		}
	}
	d.close(']')
	return nil
}

// entries writes a map in the order of its keys. The last entry with a key counts.
func (d *decoder) entries(entry *message, own []occurrence, depth int) error {
	key, value, base := &entry.fields[0], &entry.fields[1], len(d.stack)
	for i := range own {
		found, err := d.collect(entry, own[i:i+1], depth)
		if err == nil && hasUnknown(found) {
			err = dataError("the entry has a field other than its key and its value")
		}
		if err != nil {
			return withinElement(i, err)
		}
		keys, _ := cut(found, 0)
		number, text := last(keys)
		d.pop(base + i)
		d.push(occurrence{item: item{value: truncate(key.kind, number), bytes: text}, order: int32(i)})
	}
	keys := d.stack[base:]
	compare := func(a, b *occurrence) int {
		return cmp.Or(cmp.Compare(a.value, b.value), bytes.Compare(a.bytes, b.bytes))
	}
	slices.SortFunc(keys, func(a, b occurrence) int { return cmp.Or(compare(&a, &b), cmp.Compare(a.order, b.order)) })
	d.out = append(d.out, '{')
	for i := range keys {
		k := &keys[i]
		if i+1 < len(keys) && compare(k, &keys[i+1]) == 0 {
			continue
		}
		start := len(d.out)
		if err := d.scalar(key, k.value, k.bytes); err != nil {
			return withinElement(int(k.order), err)
		}
		if key.kind != protoreflect.StringKind {
			d.out = append(slices.Insert(d.out, start, '"'), '"')
		}
		end := len(d.out)
		d.out = append(d.out, ':')
		found, err := d.collect(entry, own[k.order:k.order+1], depth)
		if err == nil {
			_, values := cut(found, 0)
			err = d.value(value, values, depth)
		}
		if err != nil {
			return within(fmt.Sprintf("[%.60s]", d.out[start:end]), err)
		}
		d.pop(base + len(keys))
		d.out = append(d.out, ',')
	}
	d.pop(base)
	d.close('}')
	return nil
}

func hasUnknown(found []occurrence) bool {
	return len(found) > 0 && found[len(found)-1].index == unknownIndex
}
