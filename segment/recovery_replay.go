package segment

import (
	"fmt"
	"math"

	"millrace/segment/batch"
	"millrace/segment/scan"
)

// A replay reads the batches of segment files in order, to derive the producer state, the aborted transactions or the
// leader epochs from them. It is unrelated to the replay of the journal. A replay does not fail on corruption: it reports
// the corrupt range to its caller, and continues after the range.
//
// In this file, least is the lowest base offset that the batch at position pos may have.

// batchReplay receives the content of a log, to derive state from it.
type batchReplay struct {
	// batch is called with each batch. A batch with a producer ID is complete and has a valid CRC. Of any other batch, only
	// the header may be used.
	batch func(batch.Batch)
	// skipped is called for each corrupt or lost range, in its place between the batches.
	skipped func(skippedRange)
}

// skippedRange is a corrupt or lost part of a log.
type skippedRange struct {
	offset        int64 // first offset of the range
	mayHoldMarker bool  // a transaction may have ended in the range
}

// markerBytes is the size of every batch that holds a transaction marker.
var markerBytes = len(batch.Marker{}.Batch(0))

// replayBatches replays the log from offset from on. Nothing else may use the log.
func (r *logRecovery) replayBatches(from int64, replay batchReplay) error {
	for _, seg := range r.segments {
		if seg.nextOffset <= from || seg.size == 0 {
			continue
		}
		if err := r.replayBatchesOf(seg, from, r.gapsBelow, replay); err != nil {
			return fmt.Errorf("replay %s: %w", seg.path+logSuffix, err)
		}
	}
	return nil
}

// replayBatchesOf replays a segment that takes no appends, from offset from on. Offsets that are missing at the end of
// the segment count as lost, unless the segment ends at or below gapsBelow. Up to that offset, Kafka's compaction may
// have left gaps between segments.
func (lf *logFiles) replayBatchesOf(seg *segment, from, gapsBelow int64, r batchReplay) error {
	s, err := lf.dir.scanFile(seg)
	if err != nil {
		return err
	}
	defer s.Close()
	s.SkipUnreadableBlocks(func(int64) bool { return true }) // treat an unreadable sector as corruption
	x := seg.indexes.Load()
	if x == nil && from > seg.baseOffset {
		// The index is opened only for this scan, because most segments are never read.
		x, _ = openIndexes(seg.path, seg.baseOffset, false)
		defer x.release()
	}
	pos, least := seg.seek(s, x, from)
	for pos < seg.size {
		// Each iteration either delivers a batch, or skips the corrupt range bad. That range is known already, or is
		// found here.
		bad, known := seg.badAt(pos)
		if !known || pos < bad.From {
			b, err := replayedBatch(s, seg, pos, least, from)
			if err != nil {
				return err
			}
			if b != nil {
				if pos, least = pos+int64(b.Size()), b.NextOffset(); least > from {
					r.batch(b)
				}
				continue
			}
			// The batch is corrupt. Find where valid batches resume. Readers of the range will get an error.
			lf.dir.log.Error("skipping a corrupt batch; producer state may be incomplete", "file", seg.path+logSuffix, "position", pos)
			v := scan.Verifier{Scanner: s, Size: seg.size, NextOffset: seg.nextOffset}
			if bad.To, bad.ToOffset, err = v.ResumeAfter(pos, least); err != nil {
				return err
			}
		}
		if bad.ToOffset > from {
			r.skipped(skippedRange{offset: max(least, from), mayHoldMarker: !isOneDataBatch(s, pos, least, bad.ToOffset)})
		}
		pos, least = bad.To, bad.ToOffset
	}
	if least < seg.nextOffset && seg.nextOffset > gapsBelow { // the file is too short, or the next one is lost
		r.skipped(skippedRange{offset: max(least, from), mayHoldMarker: true})
	}
	return nil
}

// replayedBatch returns the batch at pos, or nil if it is corrupt. It reads the whole batch and checks its CRC only if
// the batch has offsets from offset from on and may affect the producer state. Otherwise it returns only the header. It
// accepts any leader epoch.
func replayedBatch(s *scan.Scanner, seg *segment, pos, least, from int64) (batch.Batch, error) {
	b, err := s.BatchAt(pos, least, math.MinInt32, false)
	switch {
	case b == nil || b.NextOffset() > seg.nextOffset:
		return nil, err
	case b.NextOffset() > from && affectsProducers(b):
		return s.BatchAt(pos, least, math.MinInt32, true)
	}
	return b, nil
}

// affectsProducers reports whether b may change the state of a producer or of a transaction.
func affectsProducers(b batch.Batch) bool {
	return b.HasProducer() || b.IsTransactional() || b.IsControl()
}

// isOneDataBatch reports whether the corrupt range at pos, which has the offsets [least, next), is a single batch of
// ordinary records, and so cannot hide a transaction marker. The control bit may be what is corrupt, so the batch must
// not have the size of a marker either.
func isOneDataBatch(s *scan.Scanner, pos, least, next int64) bool {
	b, _ := s.BatchAt(pos, least, math.MinInt32, false)
	return b != nil && b.BaseOffset() == least && b.NextOffset() == next && !b.IsControl() && b.Size() != markerBytes
}
