package protobuf

import (
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"millrace/broker/base/rawjson"
	"millrace/broker/feature/schema"
)

// DecodeFields appends a message without its schema, as JSON whose keys are field numbers. A number that occurs more than once has
// an array. The payload has no schema ID and no message indexes.
//
// The wire format lacks types, so they are guessed. A length-delimited value is text, a message, or else bytes in base64. A value of
// fixed size is a floating-point number if its magnitude is usual for one, and else an integer.
//
// It returns dst and false if the budget is used up, or unless the whole payload is plausible Protobuf: not empty, not plain text,
// without groups, with field numbers below 19000, and with one wire type for each number.
func DecodeFields(dst, payload []byte, b *schema.Budget) ([]byte, bool) {
	d := newDecoder(nil, dst, b)
	ok := d.guessMessage(payload, 1) && d.spend(0)
	out := d.finish(b)
	if !ok {
		return dst, false
	}
	return out, true
}

// guessMessage writes nothing if the data is not a plausible message.
func (d *decoder) guessMessage(data []byte, depth int) bool {
	// Short texts are often valid messages too. Most messages begin with a control character: the tag of field 1, 2 or 3.
	if len(data) == 0 || depth > schema.MaxDepth || !d.spend(len(data)/4) || data[0] >= ' ' && isText(data) {
		return false
	}
	defer d.pop(len(d.stack))
	found, ok := d.collectPlausible(data)
	if !ok {
		return false
	}
	d.out = append(d.out, '{')
	for len(found) > 0 {
		var own []occurrence
		own, found = cut(found, found[0].index)
		d.out = append(strconv.AppendInt(append(d.out, '"'), int64(own[0].number), 10), '"', ':')
		if len(own) > 1 {
			d.out = append(d.out, '[')
		}
		for i := 0; i < len(own) && d.spend(4); i++ {
			d.guessValue(&own[i].item, depth)
			d.out = append(d.out, ',')
		}
		if len(own) > 1 {
			d.close(']')
			d.out = append(d.out, ',')
		}
	}
	d.close('}')
	return true
}

func (d *decoder) collectPlausible(data []byte) ([]occurrence, bool) {
	base := len(d.stack)
	for o := (occurrence{}); len(data) > 0; o.order++ {
		if protowire.Type(data[0]&7) == protowire.StartGroupType || !d.spend(40) {
			return nil, false
		}
		n := o.read(data)
		if n < 0 || o.number >= protowire.FirstReservedNumber {
			return nil, false
		}
		o.index = int32(o.number)
		d.push(o)
		data = data[n:]
	}
	found := d.stack[base:]
	slices.SortFunc(found, byIndex)
	for i := 1; i < len(found); i++ {
		if found[i].number == found[i-1].number && found[i].wire != found[i-1].wire {
			return nil, false
		}
	}
	return found, true
}

func (d *decoder) guessValue(it *item, depth int) {
	float, bits := math.Float64frombits(it.value), 64
	if it.wire == protowire.Fixed32Type {
		float, bits = float64(math.Float32frombits(uint32(it.value))), 32
	}
	switch {
	case it.wire == protowire.VarintType:
		d.out = strconv.AppendInt(d.out, int64(it.value), 10)
	case it.wire != protowire.BytesType && math.Abs(float) > 1e-9 && math.Abs(float) < 1e15:
		d.out = rawjson.AppendFloat(d.out, float, bits)
	case it.wire != protowire.BytesType:
		d.out = strconv.AppendUint(d.out, it.value, 10)
	case d.guessMessage(it.bytes, depth+1), !d.fits(it.bytes, false):
	case isText(it.bytes):
		d.out = rawjson.AppendString(d.out, it.bytes)
	default:
		d.out = appendBase64(d.out, it.bytes)
	}
}

func isText(data []byte) bool {
	return !slices.ContainsFunc(data, func(c byte) bool { return c < ' ' && c != '\n' && c != '\r' && c != '\t' }) && utf8.Valid(data)
}
