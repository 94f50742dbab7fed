package protobuf

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"millrace/broker/feature/schema"
)

// Conversion between bytes and digits takes quadratic time. A decimal beyond these limits is an ordinary object.
const (
	maxScale         = 1000
	maxDecimalBytes  = 512
	maxDecimalDigits = 1200
)

// isDecimal checks the fields too, because a reference can replace the built-in file.
func isDecimal(d protoreflect.MessageDescriptor) bool {
	if d.FullName() != "confluent.type.Decimal" || d.Syntax() != protoreflect.Proto3 || d.Fields().Len() != 3 {
		return false
	}
	for i, want := range [...]string{"bytes value", "uint32 precision", "int32 scale"} {
		if f := d.Fields().Get(i); int(f.Number()) != i+1 || f.IsList() || f.HasPresence() || f.Kind().String()+" "+string(f.Name()) != want {
			return false
		}
	}
	return true
}

// decimal writes a number whose digits show its scale. It reports false if the precision would make readers round the number.
func (d *decoder) decimal(found []occurrence) bool {
	values, found := cut(found, 0)
	precisions, scales := cut(found, 1)
	_, unscaled := last(values)
	precision, _ := last(precisions)
	bits, _ := last(scales)
	scale := int(int32(bits))
	if len(unscaled) == 0 || len(unscaled) > maxDecimalBytes || max(scale, -scale) > maxScale || !d.spend(8*len(unscaled)) {
		return false
	}
	out := schema.AppendDecimal(d.out, unscaled, max(scale, 0))
	significant := bytes.TrimLeft(out[len(d.out):], "-0.")
	digits := len(significant) - bytes.Count(significant, []byte("."))
	if digits > maxDecimalDigits || uint32(precision) != 0 && uint32(digits) > uint32(precision) {
		return false
	}
	if scale < 0 {
		out = strconv.AppendInt(append(out, 'e'), int64(-scale), 10)
	}
	d.out = out
	return true
}

// decimal returns the fields of a number. Its precision is the number of its digits, as in Java.
func (e *encoder) decimal(value any) (any, error) {
	number, isNumber := value.(json.Number)
	mantissa, exponent, hasExponent := strings.Cut(strings.ToLower(string(number)), "e")
	if !hasExponent {
		exponent = "0"
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	power, err := strconv.ParseInt(exponent, 10, 16)
	scale, digits := len(fraction)-int(power), max(len(strings.TrimLeft(whole+fraction, "-0")), 1)
	if !isNumber || err != nil || max(scale, -scale) > maxScale || digits > maxDecimalDigits {
		return nil, unexpected(value, "a decimal number")
	}
	if !e.budget.Spend(100 + 8*digits) {
		return nil, schema.ErrTooCostly
	}
	return map[string]any{"value": schema.TwosComplement(whole + fraction), "precision": strconv.Itoa(digits), "scale": strconv.Itoa(scale)}, nil
}
