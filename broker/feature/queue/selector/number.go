package selector

import (
	"bytes"
	"cmp"
	"math"
	"strconv"

	"millrace/broker/base/rawjson"
)

// maxNumberBytes and an exponent of two digits keep every number within float64, so strconv never allocates an error.
const maxNumberBytes = 32

type form uint8

const (
	null form = iota
	exact
	approximate
)

// number is NULL, an int64 or a finite float64.
type number struct {
	form form
	i    int64
	f    float64 // also set if the number is exact
}

func integer(i int64) number { return number{form: exact, i: i, f: float64(i)} }

// float returns NULL for the results of an overflow and of a division by zero.
func float(f float64) number {
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return number{}
	}
	return number{form: approximate, f: f}
}

// parseNumber reads a decimal number, and returns NULL for any other text.
func parseNumber(text []byte) number {
	digits := trimSign(text)
	if len(digits) == 0 || len(text) > maxNumberBytes {
		return number{}
	}
	var magnitude uint64
	for _, c := range digits {
		if c-'0' > 9 || magnitude > math.MaxInt64/10 {
			return parseFloat(text)
		}
		magnitude = magnitude*10 + uint64(c-'0')
	}
	switch negative := text[0] == '-'; {
	case negative && magnitude <= -math.MinInt64:
		return integer(int64(-magnitude))
	case magnitude <= math.MaxInt64:
		return integer(int64(magnitude))
	}
	return parseFloat(text)
}

// parseFloat checks the syntax itself, because strconv also accepts Inf, NaN, hexadecimal and underscores.
func parseFloat(text []byte) number {
	unsigned := string(trimSign(text))
	if size, exponentDigits := scanNumber(unsigned); !beginsNumber(unsigned) || size < len(unsigned) || exponentDigits > 2 {
		return number{}
	}
	f, _ := strconv.ParseFloat(string(text), 64) // cannot fail after the checks above
	return float(f)
}

// isLongNumber reports whether a text that parseNumber has refused is a number nevertheless. A long one is judged by its start.
func isLongNumber(text []byte) bool {
	if len(text) > maxNumberBytes {
		return len(bytes.Trim(text[:maxNumberBytes], "0123456789.eE+-")) == 0
	}
	return rawjson.IsNumber(text)
}

func trimSign(text []byte) []byte {
	if len(text) > 0 && (text[0] == '-' || text[0] == '+') {
		return text[1:]
	}
	return text
}

// compare compares two numbers that are not NULL.
func (a number) compare(b number) int {
	if a.form == exact && b.form == exact {
		return cmp.Compare(a.i, b.i)
	}
	return cmp.Compare(a.f, b.f)
}

// calculate applies an arithmetic operation. Division is never an integer division: headers have no type, and "7" / 2
// should not differ from "7.0" / 2.
func calculate(op operation, a, b number) number {
	switch {
	case a.form == null || b.form == null:
		return number{}
	case op == opDivide:
		return float(a.f / b.f)
	case a.form == exact && b.form == exact:
		return calculateExactly(op, a.i, b.i)
	case op == opAdd:
		return float(a.f + b.f)
	case op == opSubtract:
		return float(a.f - b.f)
	case op == opMultiply:
		return float(a.f * b.f)
	}
	return float(math.Mod(a.f, b.f))
}

// calculateExactly returns NULL if the result is not an int64.
func calculateExactly(op operation, a, b int64) number {
	switch op {
	case opAdd:
		if r := a + b; (r > a) == (b > 0) {
			return integer(r)
		}
	case opSubtract:
		if r := a - b; (r < a) == (b > 0) {
			return integer(r)
		}
	case opMultiply:
		if r := a * b; b == 0 || r/b == a && (a != math.MinInt64 || b != -1) {
			return integer(r)
		}
	case opRemainder:
		if b != 0 {
			return integer(a % b)
		}
	}
	return number{}
}

// remainderSteps returns the cost of a % b. math.Mod loops once for each bit by which a exceeds b.
func remainderSteps(a, b number) int {
	if a.form == exact && b.form == exact {
		return 0
	}
	_, high := math.Frexp(a.f)
	_, low := math.Frexp(b.f)
	return 2 * max(high-low, 0)
}
