package selector

import (
	"cmp"
	"time"
)

// instantSteps is the cost of parseInstant.
const instantSteps = 16

// notation says what a text is. A later one can be used wherever an earlier one can.
type notation uint8

const (
	noInstant notation = iota
	dateOnly           // stands for midnight in UTC
	dateAndTime
)

// instant is a point in time, since 1970.
type instant struct {
	seconds  int64
	nanos    int32
	notation notation
}

// parseInstant reads a date, or a time of RFC 3339 with at most nine digits after the point. time.Parse would allocate its errors,
// and accepts more than RFC 3339.
func parseInstant(text []byte) instant {
	if !hasShape(text, "0000-00-00") {
		return instant{}
	}
	month, day := time.Month(wholeNumber(text[5:7])), wholeNumber(text[8:10])
	midnight := time.Date(wholeNumber(text[:4]), month, day, 0, 0, 0, 0, time.UTC)
	if midnight.Month() != month { // Date has normalized a day or a month that does not exist
		return instant{}
	}
	rest := text[len(time.DateOnly):]
	if len(rest) == 0 {
		return instant{seconds: midnight.Unix(), notation: dateOnly}
	}
	minutes, ok := parseMinutes(rest[1:])
	if !ok || rest[0]|0x20 != 't' || !hasShape(rest[6:], ":00") || rest[7] > '5' {
		return instant{}
	}
	seconds := wholeNumber(rest[7:9])
	nanos, rest := parseFraction(rest[9:])
	offset, ok := parseOffset(rest)
	if !ok {
		return instant{}
	}
	return instant{midnight.Unix() + int64((minutes-offset)*60+seconds), nanos, dateAndTime}
}

// parseMinutes reads the HH:MM with which text begins.
func parseMinutes(text []byte) (_ int, ok bool) {
	if !hasShape(text, "00:00") {
		return 0, false
	}
	hours, minutes := wholeNumber(text[:2]), wholeNumber(text[3:5])
	return hours*60 + minutes, hours < 24 && minutes < 60
}

// parseFraction reads a point and up to nine digits, if text begins with them.
func parseFraction(text []byte) (nanos int32, rest []byte) {
	if !hasShape(text, ".0") {
		return 0, text
	}
	rest = text[1:]
	for unit := int32(1e8); unit > 0 && hasShape(rest, "0"); unit /= 10 {
		nanos, rest = nanos+unit*int32(rest[0]-'0'), rest[1:]
	}
	return nanos, rest
}

// parseOffset reads a whole text that is Z, +HH:MM or -HH:MM.
func parseOffset(text []byte) (minutes int, ok bool) {
	if len(text) != len("+00:00") {
		return 0, len(text) == 1 && text[0]|0x20 == 'z'
	}
	minutes, ok = parseMinutes(text[1:])
	if text[0] == '-' {
		return -minutes, ok
	}
	return minutes, ok && text[0] == '+'
}

// hasShape reports whether text begins with shape, in which 0 stands for any digit.
func hasShape(text []byte, shape string) bool {
	if len(text) < len(shape) {
		return false
	}
	for i, c := range text[:len(shape)] {
		if c != shape[i] && (shape[i] != '0' || c-'0' > 9) {
			return false
		}
	}
	return true
}

func wholeNumber(digits []byte) (n int) {
	for _, c := range digits {
		n = n*10 + int(c-'0')
	}
	return n
}

func (a instant) compare(b instant) int {
	return cmp.Or(cmp.Compare(a.seconds, b.seconds), cmp.Compare(a.nanos, b.nanos))
}

// milliseconds keeps a fraction, so that two fields that are a microsecond apart have an order.
func (a instant) milliseconds() number {
	whole, nanos := a.seconds*1e3+int64(a.nanos/1e6), a.nanos%1e6
	switch {
	case a.notation == noInstant:
		return number{}
	case nanos == 0:
		return integer(whole)
	}
	return float(float64(whole) + float64(nanos)/1e6)
}
