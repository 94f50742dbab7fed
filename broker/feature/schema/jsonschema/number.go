package jsonschema

import (
	"cmp"
	"math"
	"strconv"
	"strings"
)

// The limits of numbers. With them, all arithmetic is exact and takes time in proportion to the text.
const (
	maxExponentDigits = 9
	maxDivisorDigits  = 18
)

// number is sign × 0.digits × 10^point.
type number struct {
	text   string
	sign   int    // -1, 0 or 1
	digits string // without zeros at either end; it may contain the decimal point of the text, which means nothing here
	point  int64
}

// parseNumber reads a number that the scanner has accepted.
func parseNumber(text string) number {
	n := number{text: text, sign: 1}
	if text[0] == '-' {
		n.sign, text = -1, text[1:]
	}
	dot, first, last := -1, -1, -1
	end := 0
	for ; end < len(text) && text[end] <= '9'; end++ {
		switch c := text[end]; {
		case c == '.':
			dot = end
		case c != '0' && first < 0:
			first, last = end, end
		case c != '0':
			last = end
		}
	}
	if first < 0 {
		return number{text: n.text}
	}
	if dot < 0 {
		dot = end
	}
	if end < len(text) {
		n.point, _ = strconv.ParseInt(text[end+1:], 10, 64)
	}
	n.digits = text[first : last+1]
	n.point += int64(dot - first)
	if first > dot {
		n.point++
	}
	return n
}

func (n number) precision() int { return len(n.digits) - strings.Count(n.digits, ".") }

// exponent returns the power of ten of the last digit.
func (n number) exponent() int64 { return n.point - int64(n.precision()) }

func (n number) isInteger() bool { return n.exponent() >= 0 }

func (n number) compare(other number) int {
	if n.sign != other.sign {
		return cmp.Compare(n.sign, other.sign)
	}
	if n.point != other.point {
		return n.sign * cmp.Compare(n.point, other.point)
	}
	a, b := n.digits, other.digits
	for a != "" && b != "" {
		a, b = strings.TrimPrefix(a, "."), strings.TrimPrefix(b, ".")
		if a[0] != b[0] {
			return n.sign * cmp.Compare(a[0], b[0])
		}
		a, b = a[1:], b[1:]
	}
	return n.sign * cmp.Compare(len(a), len(b))
}

// remainder returns the digits, as an integer, modulo m.
func (n number) remainder(m uint64) (r uint64) {
	for _, c := range []byte(n.digits) {
		if c != '.' {
			r = (10*r + uint64(c-'0')) % m
		}
	}
	return r
}

// isMultipleOf takes a positive divisor of at most maxDivisorDigits.
func (n number) isMultipleOf(divisor number) bool {
	zeros := n.exponent() - divisor.exponent()
	if n.sign == 0 || zeros < 0 {
		return n.sign == 0
	}
	m := divisor.remainder(math.MaxUint64)
	r := n.remainder(m)
	// Each zero adds a factor 2 and a factor 5, and m has fewer than 64 of either.
	for i := min(zeros, 64); i > 0 && r != 0; i-- {
		r = 10 * r % m
	}
	return r == 0
}

// count converts an integer that is not negative. A large one becomes unlimited.
func (n number) count() int {
	if n.point > 9 {
		return unlimited
	}
	count := int(n.remainder(math.MaxUint64))
	for range n.exponent() {
		count *= 10
	}
	return count
}

// bound is a minimum or a maximum.
type bound struct {
	limit     number
	direction int // 1 for a minimum and -1 for a maximum: the sign of an allowed number minus the limit
	exclusive bool
}

func (b bound) allows(n number) bool {
	order := n.compare(b.limit)
	return order == b.direction || order == 0 && !b.exclusive
}

// implies reports whether other allows all numbers that b allows.
func (b bound) implies(other bound) bool {
	return b.direction == other.direction && (other.allows(b.limit) || b.exclusive && b.limit.compare(other.limit) == 0)
}

// opposite allows the numbers that b does not.
func (b bound) opposite() bound { return bound{b.limit, -b.direction, !b.exclusive} }

// forIntegers returns a bound that allows the same integers, and is inclusive if that is easy.
func (b bound) forIntegers() bound {
	if n, err := strconv.ParseInt(b.limit.text, 10, 62); err == nil && b.exclusive {
		return bound{parseNumber(strconv.FormatInt(n+int64(b.direction), 10)), b.direction, false}
	}
	return b
}

// requirement returns a format for the limit.
func (b bound) requirement() string {
	switch {
	case b.direction > 0 && b.exclusive:
		return "must be more than %[1]s"
	case b.direction > 0:
		return "must be at least %[1]s"
	case b.exclusive:
		return "must be less than %[1]s"
	}
	return "must be at most %[1]s"
}
