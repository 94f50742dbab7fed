package avro

import (
	"strconv"
	"strings"
)

// Conversion between bytes and digits takes quadratic time. A decimal beyond these limits is treated as bytes.
const (
	maxScale         = 1000
	maxDecimalBytes  = 512
	maxDecimalDigits = 1233 // of a number of maxDecimalBytes
)

// shiftPoint returns a JSON number times 10^scale as an integer. It reports false if that has a fraction or more than maxDigits.
func shiftPoint(number string, scale, maxDigits int) (string, bool) {
	mantissa, exponent := number, "0"
	if i := strings.IndexAny(number, "eE"); i >= 0 {
		mantissa, exponent = number[:i], number[i+1:]
	}
	unsigned := strings.TrimPrefix(mantissa, "-")
	whole, fraction, _ := strings.Cut(unsigned, ".")
	padded := strings.TrimLeft(whole+fraction, "0")
	digits := strings.TrimRight(padded, "0")
	if digits == "" {
		return "0", true
	}
	power, err := strconv.ParseInt(exponent, 10, 24)
	zeros := int(power) + scale - len(fraction) + len(padded) - len(digits)
	if err != nil || zeros < 0 || len(digits)+zeros > maxDigits {
		return "", false
	}
	return mantissa[:len(mantissa)-len(unsigned)] + digits + strings.Repeat("0", zeros), true
}
