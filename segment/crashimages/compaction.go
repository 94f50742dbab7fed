package crashimages

import (
	"context"
	"math"
	"time"

	"millrace/segment"
	"millrace/segment/batch"
)

// sealTimeout is how long compaction waits for segments that the log is about to seal.
const sealTimeout = 100 * time.Millisecond

// compact runs one compaction pass as package compact does, but keeps a random subset of the batches.
func (l *liveLog) compact() {
	w := l.w
	state := l.Compaction().Cleanable(math.MaxInt64)
	for end := time.Now().Add(sealTimeout); len(state.Segments) == 0 && time.Now().Before(end); state = l.Compaction().Cleanable(math.MaxInt64) {
		time.Sleep(time.Millisecond)
	}
	segments := state.Segments
	if len(segments) == 0 {
		return
	}
	w.must(l.Compaction().Begin(state.FirstDirty), "begin compaction")
	end := segments[len(segments)-1].NextOffset
	for len(segments) > 0 {
		n := min(1+w.rnd.IntN(3), len(segments))
		l.replace(segments[:n])
		segments = segments[n:]
	}
	w.must(l.Compaction().End(end, segment.NoHorizon), "end compaction")
}

// replace replaces a group of segments with one that holds some of their batches.
func (l *liveLog) replace(group []segment.Sealed) {
	w := l.w
	last := map[int64]int64{}
	for _, p := range l.LastRecords(nil) {
		last[p.ProducerID] = p.LastOffset
	}
	out, err := l.Compaction().NewCleaned(group, 4096)
	w.must(err, "new segment")
	defer out.Discard()
	end := group[len(group)-1].NextOffset
	left := map[int64]bool{} // base offsets of the removed batches
	for _, s := range group {
		w.must(s.Scan(s.BaseOffset, func(b batch.Batch) error {
			if b.NextOffset() != end && last[b.ProducerID()] != b.LastOffset() && w.rnd.IntN(2) == 0 {
				left[b.BaseOffset()] = true
				return nil
			}
			return out.Append(b)
		}), "copy")
	}
	w.mu.Lock()
	from := w.rec.Position()
	var gone []*Batch
	for _, b := range l.facts.Batches {
		if left[b.Base] && b.Truncated.From == never && b.Compacted.From == never {
			b.Compacted.From = from
			gone = append(gone, b)
		}
	}
	w.mu.Unlock()
	w.must(out.Replace(context.Background()), "replace")
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, b := range gone {
		b.Compacted.To = w.rec.Position()
	}
}
