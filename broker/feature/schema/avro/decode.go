package avro

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"

	"millrace/broker/base/rawjson"
	"millrace/broker/feature/schema"
)

// Decode writes the form that the package comment describes.
func (s *parsed) Decode(dst []byte, data schema.Data, b *schema.Budget) ([]byte, error) {
	d := decoder{cursor: cursor{data: data.Payload, steps: b.Steps}, out: dst, paid: len(dst)}
	var ok bool
	if s.isRawBytes() {
		ok = d.binary(s.root, data.Payload)
	} else {
		ok = d.value(s.root, 0) && d.atEnd()
	}
	d.spend(0)
	if !b.Spend(b.Steps-d.steps) || !ok {
		return dst, d.err(b)
	}
	return d.out, nil
}

type decoder struct {
	cursor
	out  []byte
	paid int // the length of out that steps accounts for

	// onlyKey is the offset in data of the key of the map that ended last, or 0 unless that map had exactly one entry.
	onlyKey int
}

// spend counts steps, and the output so far.
func (d *decoder) spend(steps int) bool {
	d.steps -= steps + len(d.out) - d.paid
	d.paid = len(d.out)
	return d.steps >= 0
}

// fits reports whether the budget allows for a string. If it does not, it is used up.
func (d *decoder) fits(text []byte, lastPlain byte) bool {
	return schema.FitsQuoted(text, lastPlain, d.steps) || d.spend(d.steps+1)
}

func (d *decoder) value(n *node, depth int) bool {
	if !d.spend(3) {
		return false
	}
	switch n.kind {
	case kindNull:
		d.out = append(d.out, "null"...)
		return true
	case kindBoolean:
		b, ok := d.boolean()
		d.out = strconv.AppendBool(d.out, b)
		return ok
	case kindInt:
		i, ok := d.int()
		return ok && d.integer(n, i)
	case kindLong:
		i, ok := d.long()
		return ok && d.integer(n, i)
	case kindFloat:
		b, ok := d.fixed(4)
		return ok && d.float(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32)
	case kindDouble:
		b, ok := d.fixed(8)
		return ok && d.float(math.Float64frombits(binary.LittleEndian.Uint64(b)), 64)
	case kindBytes:
		b, ok := d.bytes()
		return ok && d.binary(n, b)
	case kindFixed:
		b, ok := d.fixed(n.size)
		return ok && d.binary(n, b)
	case kindString:
		_, ok := d.text()
		return ok
	case kindEnum:
		i, ok := d.index(len(n.members), "symbols of the enum")
		if ok {
			d.out = append(append(append(d.out, '"'), n.members[i]...), '"')
		}
		return ok
	case kindUnion:
		return d.union(n, depth)
	}
	switch {
	case depth == schema.MaxDepth:
		return d.tooDeep()
	case n.kind == kindRecord:
		return d.record(n, depth+1)
	case n.kind == kindArray:
		return d.array(n.children[0], depth+1)
	}
	return d.entries(n.children[0], depth+1)
}

func (d *decoder) integer(n *node, i int64) bool {
	if n.meaning == plain {
		d.out = strconv.AppendInt(d.out, i, 10)
	} else {
		d.out = n.appendTime(d.out, i)
	}
	return true
}

func (d *decoder) float(f float64, bits int) bool {
	d.out = rawjson.AppendFloat(d.out, f, bits)
	return d.spend(10)
}

func (d *decoder) binary(n *node, b []byte) bool {
	if !d.fits(b, '~') {
		return false
	}
	switch {
	case n.meaning == uuid:
		d.out = appendUUID(d.out, b)
	case n.meaning == decimal && len(b) > 0 && len(b) <= maxDecimalBytes:
		d.out = schema.AppendDecimal(d.out, b, int(n.scale))
		return d.spend(8 * len(b))
	default:
		d.out = rawjson.AppendLatin1(d.out, b)
	}
	return true
}

func (d *decoder) text() ([]byte, bool) {
	text, ok := d.string()
	if !ok || !d.fits(text, 0xff) {
		return nil, false
	}
	d.out = rawjson.AppendJavaString(d.out, text)
	return text, true
}

func (d *decoder) record(n *node, depth int) bool {
	d.out = append(d.out, '{')
	for i, child := range n.children {
		d.out = append(append(append(appendComma(d.out, i), '"'), n.members[i]...), '"', ':')
		if !d.value(child, depth) {
			return d.inField(n.members[i])
		}
	}
	d.out = append(d.out, '}')
	return true
}

func (d *decoder) array(item *node, depth int) bool {
	var b block
	d.out = append(d.out, '[')
	for i := 0; d.next(&b); i++ {
		d.out = appendComma(d.out, i)
		if !d.value(item, depth) {
			return d.inItem(i)
		}
	}
	d.out = append(d.out, ']')
	return b.ended
}

func (d *decoder) entries(item *node, depth int) bool {
	var b block
	onlyKey := 0
	d.out = append(d.out, '{')
	for i := 0; d.next(&b); i++ {
		onlyKey = 0
		if i == 0 {
			onlyKey = d.at
		}
		d.out = appendComma(d.out, i)
		key, ok := d.text()
		if !ok {
			return false
		}
		d.out = append(d.out, ':')
		if !d.value(item, depth) {
			return d.inEntry(string(key))
		}
	}
	d.out, d.onlyKey = append(d.out, '}'), onlyKey
	return b.ended
}

func (d *decoder) union(n *node, depth int) bool {
	i, ok := d.index(len(n.children), "branches of the union")
	if !ok {
		return false
	}
	branch, start := n.children[i], len(d.out)
	if n.unique&branch.shape() == 0 {
		d.out = appendTag(d.out, branch)
		ok = d.value(branch, depth)
		d.out = append(d.out, '}')
		return ok
	}
	if !d.value(branch, depth) {
		return false
	}
	if d.ambiguous(n, branch, d.out[start]) {
		d.out = append(slices.Insert(d.out, start, appendTag(nil, branch)...), '}')
		return d.spend(20 + (len(d.out)-start)/16)
	}
	return true
}

func appendTag(dst []byte, branch *node) []byte {
	return append(rawjson.AppendJavaString(append(dst, '{'), branch.label().String()), ':')
}

// ambiguous reports whether Encode could take the value that was just written, with the given first byte, for another branch.
// No other branch has the usual shape of this one.
func (d *decoder) ambiguous(union, branch *node, first byte) bool {
	switch {
	case branch.kind == kindRecord && len(branch.members) == 1:
		d.steps -= len(union.children)
		return union.tagged(branch.members[0]) >= 0
	case branch.kind == kindMap && d.onlyKey != 0:
		d.steps -= len(union.children)
		c := cursor{data: d.data, at: d.onlyKey}
		key, _ := c.bytes()
		return union.tagged(string(key)) >= 0
	case (first == '"') == (branch.shape() == shapeString):
		return false
	}
	// The value has an unusual shape, as NaN has.
	return len(union.children) > 2 || len(union.children) == 2 && union.unique&shapeNull == 0
}
