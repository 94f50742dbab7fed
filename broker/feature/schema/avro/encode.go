package avro

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"millrace/broker/base/rawjson"
	"millrace/broker/feature/schema"
)

// Encode reads the forms that the package comment describes.
func (s *parsed) Encode(dst, text []byte, _ string, b *schema.Budget) ([]byte, error) {
	v, err := parseJSON(string(text), text, b)
	switch {
	case errors.Is(err, schema.ErrTooCostly):
		return dst, err
	case err != nil:
		return dst, &schema.DataError{Message: "the value is not JSON: " + err.Error()}
	}
	e := encoder{out: dst, budget: b}
	if !e.value(s.root, v, 0) || b.Steps < 0 {
		return dst, e.err(b)
	}
	if s.isRawBytes() {
		_, lengthBytes := binary.Varint(e.out[len(dst):])
		e.out = slices.Delete(e.out, len(dst), len(dst)+lengthBytes)
	}
	return e.out, nil
}

type encoder struct {
	out    []byte
	budget *schema.Budget
	// inDefault is set within the default of a field, which has no tags in unions and no special forms for logical types.
	inDefault bool
	failure
}

// Costs in steps.
const (
	encodeSteps       = 10   // of any value
	failedBranchSteps = 200  // of the message for a branch of a union that was tried in vain
	slowFloatSteps    = 4000 // of a number for which package strconv falls back on long arithmetic
)

func (e *encoder) long(n int64) bool {
	e.out = binary.AppendVarint(e.out, n)
	return true
}

func (e *encoder) text(text string) bool {
	e.long(int64(len(text)))
	e.out = append(e.out, text...)
	return true
}

// accepts returns the shapes that a value may have, for a type that is not a union.
func (e *encoder) accepts(n *node) shape {
	underlying := node{kind: n.kind}
	switch {
	case n.kind == kindFloat || n.kind == kindDouble:
		return shapeNumber | shapeString
	case e.inDefault:
		return underlying.shape()
	}
	return underlying.shape() | n.shape()
}

func (e *encoder) mismatch(n *node, v *value) bool { return e.fail("expected %s, found %s", n, v) }

func (e *encoder) value(n *node, v *value, depth int) bool {
	switch {
	case !e.budget.Spend(encodeSteps + len(v.text)):
		return false
	case n.kind == kindUnion:
		return e.union(n, v, depth)
	case e.accepts(n)&v.shape == 0:
		return e.mismatch(n, v)
	}
	switch n.kind {
	case kindNull:
		return true
	case kindBoolean:
		e.out = append(e.out, 0)
		if v.text == "true" {
			e.out[len(e.out)-1] = 1
		}
		return true
	case kindInt, kindLong:
		return e.integer(n, v)
	case kindFloat, kindDouble:
		return e.float(n, v)
	case kindBytes, kindFixed:
		return e.binary(n, v)
	case kindString:
		return e.text(v.text)
	case kindEnum:
		if i := n.member(v.text); i >= 0 {
			return e.long(int64(i))
		}
		return e.fail("%s is not a symbol of the %s: %s", v, n, list(n.members, strings.Clone))
	}
	switch {
	case depth == schema.MaxDepth:
		return e.tooDeep()
	case n.kind == kindRecord:
		return e.record(n, v, depth+1)
	}
	return e.collection(n, v, depth+1)
}

// list describes the first few items in a message.
func list[T any](items []T, describe func(T) string) string {
	const limit = 8
	var texts []string
	for _, item := range items[:min(len(items), limit)] {
		texts = append(texts, clip(describe(item)))
	}
	if len(items) > limit {
		texts = append(texts, "...")
	}
	return "[" + strings.Join(texts, ", ") + "]"
}

func (e *encoder) integer(n *node, v *value) bool {
	if v.shape == shapeString {
		if i, ok := n.parseTime(v.text); ok {
			return e.long(i)
		}
		return e.fail("expected a %s like %s, found %s", n.logical, n.appendTime(nil, 0), v)
	}
	digits, ok := shiftPoint(v.text, 0, 19)
	i, err := strconv.ParseInt(digits, 10, 64)
	if !ok || err != nil || n.kind == kindInt && i != int64(int32(i)) {
		return e.fail("%s is not a whole number in the range of the type %s", v, kindNames[n.kind])
	}
	return e.long(i)
}

func (e *encoder) float(n *node, v *value) bool {
	if v.shape == shapeString && v.text != "NaN" && v.text != "Infinity" && v.text != "-Infinity" {
		return e.mismatch(n, v)
	}
	bits := 64
	if n.kind == kindFloat {
		bits = 32
	}
	f, err := strconv.ParseFloat(v.text, bits)
	slow := err != nil || len(v.text) > 25 || math.Abs(f) < 1e-307 && strings.ContainsAny(v.text, "eE")
	switch {
	case slow && !e.budget.Spend(slowFloatSteps):
		return false
	case err != nil:
		return e.fail("%s is too large for a %s", v, n)
	case bits == 32:
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(f)))
	default:
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(f))
	}
	return true
}

func (e *encoder) binary(n *node, v *value) bool {
	b, ok := e.bytesOf(n, v)
	switch {
	case !ok:
		return false
	case n.kind == kindBytes:
		return e.text(string(b))
	case !e.budget.Spend(n.size):
		return false
	case v.shape == shapeNumber && len(b) < n.size:
		e.out = append(e.out, slices.Repeat([]byte{byte(int8(b[0]) >> 7)}, n.size-len(b))...)
	case e.inDefault: // Java pads or cuts it.
		b = append(b, make([]byte, n.size)...)[:n.size]
	case len(b) != n.size:
		return e.fail("%s has %d bytes, and the %s has %d", v, len(b), n, n.size)
	}
	e.out = append(e.out, b...)
	return true
}

func (e *encoder) bytesOf(n *node, v *value) ([]byte, bool) {
	switch {
	case v.shape == shapeNumber:
		digits, ok := shiftPoint(v.text, int(n.scale), min(int(n.precision), maxDecimalDigits))
		if !ok {
			return nil, e.fail("%s has too many digits for a %s", v, n.logical)
		}
		return schema.TwosComplement(digits), e.budget.Spend(100 + 3*len(digits))
	case e.inDefault:
	case n.meaning == decimal && len(v.text) <= maxDecimalBytes && rawjson.IsNumber([]byte(v.text)):
		return nil, e.fail("%s could be digits or bytes; write the decimal as a number, without quotes", v)
	case n.meaning == uuid:
		if id, ok := schema.ParseGUID(v.text); ok && strings.EqualFold(id.String(), v.text) { // the hyphens are in their places
			return id.GUID[:], true
		}
	}
	b := make([]byte, 0, len(v.text))
	for _, r := range v.text {
		if r > 0xff {
			return nil, e.fail("each character must be a byte, from U+0000 to U+00FF, and %q is not", r)
		}
		b = append(b, byte(r))
	}
	return b, true
}

func (e *encoder) record(n *node, v *value, depth int) bool {
	if !e.budget.Spend(8 * len(n.children)) {
		return false
	}
	given := make([]*value, len(n.children))
	for i := range v.items {
		member := &v.items[i]
		switch place := n.member(member.key); {
		case !e.budget.Spend(10 + len(member.key)):
			return false
		case place < 0 && e.inDefault:
		case place < 0:
			return e.fail("the %s has no such field", n) || e.inField(member.key)
		case given[place] != nil:
			return e.fail("the field is given twice") || e.inField(member.key)
		default:
			given[place] = member
		}
	}
	for i, member := range given {
		if member == nil && !e.fieldDefault(n, i, depth) || member != nil && !e.value(n.children[i], member, depth) {
			return e.inField(n.members[i])
		}
	}
	return true
}

// fieldDefault encodes the default of a record's field.
func (e *encoder) fieldDefault(record *node, i, depth int) bool {
	text := record.fields[i].defaultJSON
	if text == "" {
		return e.fail("the field is missing, and has no default")
	}
	v, err := &value{shape: shapeNull, text: text}, error(nil)
	if text != "null" {
		v, err = parseJSON(text, []byte(text), e.budget)
	}
	outer := e.inDefault
	e.inDefault = true
	ok := err == nil && e.value(record.children[i], v, depth)
	e.inDefault = outer
	return ok || e.fail("the field is missing, and its default %s does not fit its type", clip(text))
}

func (e *encoder) collection(n *node, v *value, depth int) bool {
	if len(v.items) > 0 {
		e.long(int64(len(v.items)))
	}
	for i := range v.items {
		switch item := &v.items[i]; {
		case n.kind == kindArray && !e.value(n.children[0], item, depth):
			return e.inItem(i)
		case n.kind == kindMap && !(e.budget.Spend(len(item.key)) && e.text(item.key) && e.value(n.children[0], item, depth)):
			return e.inEntry(item.key)
		}
	}
	return e.long(0)
}

// union tries the branch that a tag names, and then those that accept the value's shape. It reports the first failure.
func (e *encoder) union(n *node, v *value, depth int) bool {
	var first failure
	start := len(e.out)
	try := func(i int, v *value) bool {
		if e.long(int64(i)) && e.value(n.children[i], v, depth) {
			return true
		}
		e.out = e.out[:start]
		if first.message == "" {
			first = e.failure
		}
		e.failure = failure{}
		e.budget.Spend(failedBranchSteps)
		return false
	}
	if !e.budget.Spend(2 * len(n.children)) {
		return false
	}
	if v.shape == shapeObject && len(v.items) == 1 && !e.inDefault && e.budget.Spend(len(v.items[0].key)/8) {
		if i := n.tagged(v.items[0].key); i >= 0 && try(i, &v.items[0]) {
			return true
		}
	}
	for rank := range ranks {
		for i, branch := range n.children {
			if e.accepts(branch)&v.shape != 0 && e.rank(branch, v) == rank && try(i, v) {
				return true
			}
		}
	}
	if first.message == "" {
		return e.fail("expected one of %s, found %s", list(n.children, (*node).String), v)
	}
	e.failure = first
	return false
}

const ranks = 4

// rank orders the branches that accept a value without a tag, so that the value is not rounded or reinterpreted without need.
// A default belongs to the first branch that it fits.
func (e *encoder) rank(branch *node, v *value) int {
	switch {
	case e.inDefault:
		return 0
	case branch.shape() != v.shape:
		return 3
	case branch.kind == kindFloat || branch.kind == kindBytes && branch.meaning == plain:
		return 2
	case branch.kind == kindDouble:
		return 1
	}
	return 0
}
