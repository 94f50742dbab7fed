package avro

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"
)

type meaning uint8

const (
	plain meaning = iota
	decimal
	uuid
	date
	timeOfDay
	timestamp
	localTimestamp
)

// logical is a logical type that has a JSON form of its own.
type logical struct {
	meaning   meaning
	scale     int16 // digits after the point, of a decimal or of seconds
	precision int32 // of a decimal
}

var logicalTypes = [...]struct {
	name string
	kind kind
	logical
}{
	{"uuid", kindFixed, logical{meaning: uuid}},
	{"date", kindInt, logical{meaning: date}},
	{"time-millis", kindInt, logical{meaning: timeOfDay, scale: 3}},
	{"time-micros", kindLong, logical{meaning: timeOfDay, scale: 6}},
	{"timestamp-millis", kindLong, logical{meaning: timestamp, scale: 3}},
	{"timestamp-micros", kindLong, logical{meaning: timestamp, scale: 6}},
	{"timestamp-nanos", kindLong, logical{meaning: timestamp, scale: 9}},
	{"local-timestamp-millis", kindLong, logical{meaning: localTimestamp, scale: 3}},
	{"local-timestamp-micros", kindLong, logical{meaning: localTimestamp, scale: 6}},
	{"local-timestamp-nanos", kindLong, logical{meaning: localTimestamp, scale: 9}},
}

func (l logical) String() string {
	for _, row := range logicalTypes {
		if row.logical == l {
			return row.name
		}
	}
	return fmt.Sprintf("decimal with precision %d and scale %d", l.precision, l.scale)
}

// parseLogical ignores a logical type that is unknown or invalid, as the specification demands.
func parseLogical(v *value, n *node) logical {
	text, _ := v.getString("logicalType")
	if text == "decimal" && (n.kind == kindBytes || n.kind == kindFixed) {
		precision, scale := wholeMember(v, "precision"), wholeMember(v, "scale")
		if precision > 0 && scale >= 0 && scale <= min(precision, maxScale) {
			return logical{decimal, int16(scale), precision}
		}
	}
	for _, row := range logicalTypes {
		if row.name == text && row.kind == n.kind && (row.meaning != uuid || n.size == 16) {
			return row.logical
		}
	}
	return logical{}
}

// wholeMember returns 0 if the member is missing, and -1 if it is not a whole number.
func wholeMember(v *value, key string) int32 {
	member := v.get(key)
	if member == nil {
		return 0
	}
	n, err := strconv.ParseInt(member.text, 10, 32)
	if err != nil {
		return -1
	}
	return int32(n)
}

const (
	secondsPerDay = 24 * 60 * 60
	// The years 0 to 9999, in seconds since 1970.
	firstSecond = -62167219200
	lastSecond  = 253402300799
)

// isTime reports whether l counts days or fractions of a second. Each of these units has its own scale.
func (l logical) isTime() bool { return l.meaning >= date }

// unitsPerSecond is for the scales of times.
func (l logical) unitsPerSecond() int64 { return [...]int64{1, 1e3, 1e6, 1e9}[l.scale/3] }

// appendTime appends a date or a time. Its strings have a fixed length, so that they sort like their values.
func (l logical) appendTime(dst []byte, n int64) []byte {
	units := l.unitsPerSecond()
	seconds, fraction := n/units, n%units
	if fraction < 0 {
		seconds, fraction = seconds-1, fraction+units
	}
	if l.meaning == date {
		seconds *= secondsPerDay
	}
	if seconds < firstSecond || seconds > lastSecond || l.meaning == timeOfDay && (seconds < 0 || seconds >= secondsPerDay) {
		return strconv.AppendInt(dst, n, 10)
	}
	var buffer [len(time.RFC3339)]byte
	text := time.Unix(seconds, 0).UTC().AppendFormat(buffer[:0], time.RFC3339)[:len(time.DateTime)]
	switch dst = append(dst, '"'); l.meaning {
	case date:
		return append(append(dst, text[:len(time.DateOnly)]...), '"')
	case timeOfDay:
		text = text[len(text)-len(time.TimeOnly):]
	}
	// The sum has leading zeros after a 1, which becomes the point.
	dst = strconv.AppendInt(append(dst, text...), units+fraction, 10)
	dst[len(dst)-int(l.scale)-1] = '.'
	if l.meaning == timestamp {
		dst = append(dst, 'Z')
	}
	return append(dst, '"')
}

// parseTime is the inverse of appendTime, but takes any time zone and any number of digits. It never rounds.
func (l logical) parseTime(text string) (int64, bool) {
	layout := [...]string{date: time.DateOnly, timeOfDay: time.TimeOnly, timestamp: time.RFC3339, localTimestamp: "2006-01-02T15:04:05"}[l.meaning]
	if len(text) > len(time.RFC3339Nano) {
		return 0, false
	}
	t, err := time.ParseInLocation(layout, text, time.UTC)
	if err != nil {
		return 0, false
	}
	seconds := t.Unix()
	switch l.meaning {
	case date:
		return seconds / secondsPerDay, true
	case timeOfDay:
		seconds -= firstSecond
	}
	// Package time drops the digits after the ninth.
	_, digits, _ := strings.Cut(strings.Replace(text, ",", ".", 1), ".")
	if end := strings.IndexAny(digits, "Z+-"); end >= 0 {
		digits = digits[:end]
	}
	units := l.unitsPerSecond()
	n := seconds*units + int64(t.Nanosecond())/(1e9/units)
	return n, len(strings.TrimRight(digits, "0")) <= int(l.scale) && (l.scale < 9 || time.Unix(0, n).Equal(t))
}

func appendUUID(dst, id []byte) []byte {
	dst = hex.AppendEncode(append(dst, '"'), id[:4])
	for _, part := range [...][]byte{id[4:6], id[6:8], id[8:10], id[10:]} {
		dst = hex.AppendEncode(append(dst, '-'), part)
	}
	return append(dst, '"')
}
