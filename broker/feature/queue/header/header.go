package header

import (
	"bytes"
	"math"

	"millrace/segment/batch"
)

// The headers that producers set. Other names with the prefix mean nothing in a producer's record.
const (
	Prefix    = "millrace."
	DelayMs   = Prefix + "delay.ms"
	DeliverAt = Prefix + "deliver.at" // milliseconds since the Unix epoch
	Cron      = Prefix + "cron"
	TTLMs     = Prefix + "ttl.ms"
	Priority  = Prefix + "priority"
)

// MaxPriority is the highest priority. The lowest is 0, which is also that of a record without the header.
const MaxPriority = 9

// Set is a set of the headers that producers set.
type Set uint8

const (
	HasDelayMs Set = 1 << iota
	HasDeliverAt
	HasCron
	HasTTLMs
	HasPriority

	// Delaying holds the headers that delay a record.
	Delaying = HasDelayMs | HasDeliverAt | HasCron
)

// Values are the queue headers of one record. The field of an absent header is zero.
type Values struct {
	Present   Set
	Priority  int8
	DelayMs   int64
	DeliverAt int64
	TTLMs     int64
	Cron      []byte // a view of the record; see ParseCron
}

// Has reports whether the record has any of the given headers.
func (v Values) Has(any Set) bool { return v.Present&any != 0 }

// Delayed reports whether the record has a header that delays it.
func (v Values) Delayed() bool { return v.Has(Delaying) }

// Read returns the queue headers of a record, without allocating. A malformed value counts as absent, and the last
// well-formed value of a header wins. A cron expression is not parsed.
func Read(r *batch.Record) (v Values) {
	for key, value := range r.AllHeaders() {
		if h := lookup(key); h != 0 {
			v.set(h, value)
		}
	}
	return v
}

// DueMs returns the time before which a delayed record of batch b must not be delivered. A cron expression decides that
// only if the record has neither of the other delay headers; evaluating it allocates.
func (v Values) DueMs(b batch.Batch) int64 {
	acceptedMs := max(b.MaxTimestamp(), 0)
	switch v.Present & Delaying {
	case HasDeliverAt, HasDeliverAt | HasCron:
		return v.DeliverAt
	case HasCron:
		if s, err := ParseCron(v.Cron); err == nil {
			if next, ok := s.Next(acceptedMs); ok {
				return next
			}
		}
	}
	return acceptedMs + min(v.DelayMs, math.MaxInt64-acceptedMs)
}

// lookup returns the header with the given name, or 0.
func lookup(key []byte) Set {
	switch string(key) {
	case DelayMs:
		return HasDelayMs
	case DeliverAt:
		return HasDeliverAt
	case Cron:
		return HasCron
	case TTLMs:
		return HasTTLMs
	case Priority:
		return HasPriority
	}
	return 0
}

// set stores the value of one header. It returns false, and changes nothing, if the value is malformed.
func (v *Values) set(h Set, value []byte) bool {
	n, ok := decimal(value)
	switch {
	case h == HasCron && len(value) > 0 && len(value) <= MaxCronBytes:
		v.Cron = value
	case h == HasDelayMs && ok:
		v.DelayMs = n
	case h == HasDeliverAt && ok:
		v.DeliverAt = n
	case h == HasTTLMs && ok && n > 0:
		v.TTLMs = n
	case h == HasPriority && ok && n <= MaxPriority:
		v.Priority = int8(n)
	default:
		return false
	}
	v.Present |= h
	return true
}

// RenamedInDeadLetter reports whether a dead letter must not have a header under its own name. That keeps the header from delaying or
// expiring the dead letter, and a malformed one from having it refused when it is sent on. A valid priority is harmless, and
// is wanted if the record is sent back.
func RenamedInDeadLetter(key, value []byte) bool {
	if string(key) == Priority {
		var v Values
		return !v.set(HasPriority, value)
	}
	return bytes.HasPrefix(key, []byte(Prefix))
}

// maxDigits keeps the sum of a value and a timestamp from overflowing.
const maxDigits = 18

// decimal parses 1 to maxDigits ASCII digits.
func decimal(text []byte) (n int64, ok bool) {
	if len(text) == 0 || len(text) > maxDigits {
		return 0, false
	}
	for _, c := range text {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	return n, true
}
