package segment

import (
	"fmt"
	"math"

	"millrace/segment/batch"
	"millrace/segment/scan"
)

// A replay reads the batches of segment files in order, to derive the producer state, the aborted transactions or the
// leader epochs from them. It is unrelated to the replay of the journal, the log dir's write-ahead log.
//
// A replay does not fail on corruption: it reports the corrupt range to its caller, and continues after the range.
//
// In this file, minOffset is the lowest base offset that the batch at position pos may have.

// batchReplay receives the content of a log, to derive state from it.
type batchReplay struct {
	// onBatch is called with each batch. A batch with a producer ID is complete and has a valid CRC. Of any other batch,
	// only the header may be used.
	onBatch func(batch.Batch)
	// onSkipped is called for each corrupt or lost range, in its place between the batches.
	onSkipped func(skippedRange)
}

// skippedRange is a corrupt or lost part of a log.
type skippedRange struct {
	offset        int64 // first offset of the range
	mayHoldMarker bool  // a transaction may have ended in the range
}

// markerBytes is the size of every batch that holds a transaction marker.
var markerBytes = len(batch.Marker{}.Batch(0))

// replayBatches replays the log, starting at fromOffset. Nothing else may use the log.
func (r *logRecovery) replayBatches(fromOffset int64, replay batchReplay) error {
	for _, seg := range r.segments {
		if seg.nextOffset <= fromOffset || seg.size == 0 {
			continue
		}
		if err := r.replayBatchesOf(seg, fromOffset, r.gapsBelow, replay); err != nil {
			return fmt.Errorf("replay %s: %w", seg.path+logSuffix, err)
		}
	}
	return nil
}

// replayBatchesOf replays a segment that takes no appends, starting at fromOffset. Offsets that are missing at the end of
// the segment count as lost, unless the segment ends at or below gapsBelow. Up to that offset, Kafka's compaction may
// have left gaps between segments.
func (lf *logFiles) replayBatchesOf(seg *segment, fromOffset, gapsBelow int64, replay batchReplay) error {
	s, err := lf.dir.scanFile(seg)
	if err != nil {
		return err
	}
	defer s.Close()
	noRateLimit := func(int64) bool { return true }
	s.SkipUnreadableBlocks(noRateLimit) // treat an unreadable sector as corruption
	segIndexes := seg.indexes.Load()
	if segIndexes == nil && fromOffset > seg.baseOffset {
		// Open the indexes to find fromOffset. They are released after this scan, because most segments are never read. If
		// they cannot be opened, segIndexes is nil and the scan begins at the first batch.
		const trimFiles = false
		segIndexes, _ = openIndexes(seg.path, seg.baseOffset, trimFiles)
		defer segIndexes.release()
	}
	pos, minOffset := seg.seek(s, segIndexes, fromOffset)
	// skipTo reports the corrupt range that begins at pos, and continues after it.
	skipTo := func(nextPos, nextOffset int64) {
		if nextOffset > fromOffset {
			mayHoldMarker := !isOneDataBatch(s, pos, minOffset, nextOffset)
			replay.onSkipped(skippedRange{offset: max(minOffset, fromOffset), mayHoldMarker: mayHoldMarker})
		}
		pos, minOffset = nextPos, nextOffset
	}
	for pos < seg.size {
		// badAt returns the first known corrupt range at or after pos. The range is skipped only if pos is inside it.
		if bad, ok := seg.badAt(pos); ok && pos >= bad.From {
			skipTo(bad.To, bad.ToOffset)
			continue
		}
		b, err := readBatchForReplay(s, seg, pos, minOffset, fromOffset)
		if err != nil {
			return err
		}
		if b == nil {
			// The batch is corrupt, and its readers will get an error. Find where valid batches resume.
			lf.dir.log.Error("skipping a corrupt batch; producer state may be incomplete",
				"file", seg.path+logSuffix, "position", pos)
			v := scan.Verifier{Scanner: s, Size: seg.size, NextOffset: seg.nextOffset}
			nextPos, nextOffset, err := v.ResumeAfter(pos, minOffset)
			if err != nil {
				return err
			}
			skipTo(nextPos, nextOffset)
			continue
		}
		pos, minOffset = pos+int64(b.Size()), b.NextOffset()
		if b.NextOffset() > fromOffset {
			replay.onBatch(b)
		}
	}
	endsEarly := minOffset < seg.nextOffset
	gapIsLegal := seg.nextOffset <= gapsBelow
	if endsEarly && !gapIsLegal { // the file is too short, or the next segment's file is lost
		replay.onSkipped(skippedRange{offset: max(minOffset, fromOffset), mayHoldMarker: true})
	}
	return nil
}

// readBatchForReplay returns the batch at pos, or nil if it is corrupt. It reads the whole batch and checks its CRC only
// if the batch has offsets at or after fromOffset and may affect the producer state. Otherwise it returns only the header.
func readBatchForReplay(s *scan.Scanner, seg *segment, pos, minOffset, fromOffset int64) (batch.Batch, error) {
	const anyEpoch, headerOnly, withCRC = math.MinInt32, false, true
	b, err := s.BatchAt(pos, minOffset, anyEpoch, headerOnly)
	switch {
	case b == nil || b.NextOffset() > seg.nextOffset:
		return nil, err
	case b.NextOffset() > fromOffset && affectsProducers(b):
		return s.BatchAt(pos, minOffset, anyEpoch, withCRC)
	}
	return b, nil
}

// affectsProducers reports whether b may change the state of a producer or of a transaction.
func affectsProducers(b batch.Batch) bool {
	return b.HasProducer() || b.IsTransactional() || b.IsControl()
}

// isOneDataBatch reports whether the corrupt range at pos, which has the offsets [minOffset, nextOffset), is a single batch of
// ordinary records, and so cannot hide a transaction marker. The control bit may be what is corrupt, so the batch must
// not have the size of a marker either.
func isOneDataBatch(s *scan.Scanner, pos, minOffset, nextOffset int64) bool {
	const anyEpoch, headerOnly = math.MinInt32, false
	b, _ := s.BatchAt(pos, minOffset, anyEpoch, headerOnly) // b is nil after an error
	return b != nil && b.BaseOffset() == minOffset && b.NextOffset() == nextOffset && !b.IsControl() && b.Size() != markerBytes
}
