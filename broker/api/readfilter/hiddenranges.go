package readfilter

import (
	"slices"
	"sync"
	"weak"

	"millrace/replication"
	"millrace/segment"
)

const (
	// maxSpans is the number of hidden ranges that are remembered for one key. Half of it is the number of consumers that
	// can work their way through separate long ranges at the same time.
	maxSpans = 256
	// generationBytes is about the memory of each of the two generations of hiddenRanges.
	generationBytes = 8 << 20
	keyBytes        = 128
	spanBytes       = 16
)

// rangesKey has everything on which a hidden range depends. After a truncation or a change of the rules the key is a
// different one, so nothing needs to be invalidated.
type rangesKey struct {
	log         weak.Pointer[segment.Log]
	truncations int64
	rules       Rules
	isolation   replication.Isolation
}

func keyOf(s Source) rangesKey {
	log := s.Partition.Log()
	return rangesKey{weak.Make(log), log.Truncations(), s.Rules, s.Isolation}
}

// span is the offsets in [from, to).
type span struct{ from, to int64 }

// hiddenRanges remembers offsets that hold no visible record. When the recent generation is full it replaces the old one,
// which drops the keys that have not been used since the last time. The zero value is empty.
type hiddenRanges struct {
	mu          sync.Mutex
	recent, old map[rangesKey][]span // the spans neither overlap nor touch; the most recently used is last
	recentBytes int
}

// skip returns the end of the span that contains offset, or else offset.
func (h *hiddenRanges) skip(k rangesKey, offset int64) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	spans := h.use(k)
	for i, s := range slices.Backward(spans) {
		if s.from <= offset && offset < s.to {
			copy(spans[i:], spans[i+1:])
			spans[len(spans)-1] = s
			return s.to
		}
	}
	return offset
}

func (h *hiddenRanges) add(k rangesKey, added span) {
	h.mu.Lock()
	defer h.mu.Unlock()
	spans := slices.DeleteFunc(h.use(k), func(s span) bool {
		joins := s.from <= added.to && added.from <= s.to
		if joins {
			added = span{min(s.from, added.from), max(s.to, added.to)}
		}
		return joins
	})
	if len(spans) == maxSpans {
		// A short span is cheap to find again, but a recent one may be about to grow.
		shortest := 0
		for i, s := range spans[:maxSpans/2] {
			if s.to-s.from < spans[shortest].to-spans[shortest].from {
				shortest = i
			}
		}
		spans = slices.Delete(spans, shortest, shortest+1)
	}
	h.put(k, append(spans, added))
}

// use returns the spans of a key, and moves them to the recent generation.
func (h *hiddenRanges) use(k rangesKey) []span {
	spans, ok := h.recent[k]
	if !ok {
		if spans, ok = h.old[k]; ok {
			h.put(k, spans)
		}
	}
	return spans
}

func (h *hiddenRanges) put(k rangesKey, spans []span) {
	if h.recent == nil || h.recentBytes >= generationBytes {
		h.recent, h.old, h.recentBytes = map[rangesKey][]span{}, h.recent, 0
	}
	before, known := h.recent[k]
	if !known {
		h.recentBytes += keyBytes
	}
	h.recent[k] = spans
	h.recentBytes += spanBytes * (cap(spans) - cap(before))
}
