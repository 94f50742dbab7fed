package outcome

import (
	"errors"
	"math"

	"github.com/twmb/franz-go/pkg/kbin"
)

const version = 0

var errMalformed = errors.New("the outcomes of a share partition are malformed")

// Encode returns the stored form of h, or nil if h is nil. The numbers are varints.
//
//	version int8 | for each class: horizon, count, ranges
//	range: distance from the previous range, length - 1, outcome int8, dead letter bool
func (h *History) Encode() []byte {
	if h == nil {
		return nil
	}
	b := []byte{version}
	for _, l := range h.lists {
		b = kbin.AppendVarlong(kbin.AppendVarlong(b, l.horizon), int64(len(l.ranges)))
		next := int64(0)
		for _, r := range l.ranges {
			b = kbin.AppendVarlong(kbin.AppendVarlong(b, r.First-next), r.Last-r.First)
			b = kbin.AppendBool(kbin.AppendInt8(b, int8(r.Outcome)), r.DeadLetter)
			next = r.Last + 1
		}
	}
	return b
}

// Decode is the inverse of Encode. It does not retain data.
func Decode(data []byte) (*History, error) {
	if data == nil {
		return nil, nil
	}
	in, h := kbin.Reader{Src: data}, &History{}
	if in.Int8() != version {
		return nil, errMalformed
	}
	for c := range classes {
		l := &h.lists[c]
		l.horizon = in.Varlong()
		count, next := in.Varlong(), int64(0)
		if count > int64(maxRanges[c]) {
			return nil, errMalformed
		}
		for range count {
			distance, further := in.Varlong(), in.Varlong()
			r := Range{next + distance, next + distance + further, Outcome(in.Int8()), in.Bool()}
			if r.First < next || r.Last < r.First || r.Last == math.MaxInt64 || r.Outcome <= Accepted || r.Outcome >= Count || r.class() != c {
				return nil, errMalformed
			}
			l.ranges, next = append(l.ranges, r), r.Last+1
		}
	}
	if in.Complete() != nil {
		return nil, errMalformed
	}
	return h, nil
}
