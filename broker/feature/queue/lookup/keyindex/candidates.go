package keyindex

import (
	"errors"
	"iter"
	"math"
	"slices"
)

// Candidates yields ranges of offsets [from, upTo) in descending order. Every batch that ends below before and has a record
// with the hash has its last offset in one of them. Some ranges are empty; they let the caller stop between files.
func (s *Service) Candidates(x Index, h Hash, before int64) iter.Seq2[int64, int64] {
	return func(yield func(from, upTo int64) bool) {
		spans, _, _ := listSpans(x.Log) // what is not listed is scanned
		upTo, more := before, true      // the offsets from upTo on are done
		for _, sp := range slices.Backward(spans) {
			if sp.base >= upTo || sp.next <= x.Log.LogStartOffset() {
				continue
			}
			if sp.next < upTo && !yield(sp.next, upTo) {
				return
			}
			upTo = min(upTo, sp.next)
			complete, err := x.find(sp, h, upTo, func(last int64) bool {
				upTo, more = last, yield(last, last+1)
				return more
			})
			if errors.Is(err, errInvalid) {
				s.reportInvalid(x, sp)
			}
			if complete {
				upTo = sp.base
			}
			if !more || !yield(sp.base, upTo) {
				return
			}
			upTo = sp.base
		}
		yield(0, upTo)
	}
}

// find calls yield with the last offsets below upTo that a file has for a hash, in descending order. Unless complete is
// set, there may be others below the last of them.
func (x Index) find(s span, h Hash, upTo int64, yield func(last int64) bool) (complete bool, err error) {
	f, err := x.open(s)
	if err != nil {
		return false, err
	}
	defer f.Close()
	if f.incomplete {
		return false, nil
	}
	err = f.descend(h.entry(min(upTo-1-s.base, math.MaxUint32)), h.entry(0), func(e uint64) bool { return yield(s.base + int64(uint32(e))) })
	return err == nil, err
}
