package leader

import (
	"errors"
	"fmt"
	"slices"

	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/mirror/source"
	"millrace/segment/batch"
)

// stop is why a partition cannot go on without an operator. Any other error is retried.
type stop string

func (s stop) Error() string { return string(s) }

func stopf(format string, args ...any) error { return stop(fmt.Sprintf(format, args...)) }

// copyAgain ends the reason for a stop after which the copy is of no further use.
const copyAgain = "; keep this copy with `millrace mirror failover --topics`, or delete the topic here to have it copied again"

// view is what the rules know of a partition.
type view struct {
	state      link.Partition
	start, end int64 // of the local log
	nowMs      int64
	// completeMs is like state.CompleteMs, but may be more recent.
	completeMs   int64
	silence      silence
	openTxns     int
	fromMillrace bool
	skipsDeleted bool
	added        bool // the source has added the partition to a topic that was being copied
	// retentionRead is set if state.DeleteRetentionMs includes the source's config from after the records were fetched.
	retentionRead bool

	// From the topic's configs.
	compacted, delayed bool
	deleteRetentionMs  int64 // at least 1, and at least state.DeleteRetentionMs
}

// position returns the next offset to copy.
func (v view) position() int64 { return max(v.end, v.state.First) }

// epochs returns the stored epochs that have batches in the log. A truncation may have removed those of the last ones.
func (v view) epochs() []mirrors.Epoch { return epochsBelow(v.state.Epochs, v.end) }

func epochsBelow(epochs []mirrors.Epoch, end int64) []mirrors.Epoch {
	n := len(epochs)
	for n > 0 && epochs[n-1].Start >= end {
		n--
	}
	return epochs[:n:n]
}

// lastEpoch returns the source's leader epoch of the last copied batch, or -1 if there is nothing to compare.
func (v view) lastEpoch() int32 {
	epochs := v.epochs()
	if len(epochs) == 0 || v.state.First > v.end {
		return -1
	}
	return epochs[len(epochs)-1].Epoch
}

// refreshed returns the partition's state, and whether it is time to store it. A higher delete.retention.ms
// counts only once the copy is up to date, because the source may have removed tombstones before it was raised.
func (v view) refreshed(minStepMs int64) (_ link.Partition, due bool) {
	s := v.state
	raised := v.deleteRetentionMs > s.DeleteRetentionMs && (v.nowMs-v.completeMs < freshMs || v.start == v.end)
	if raised {
		s.DeleteRetentionMs = v.deleteRetentionMs
	}
	s.CompleteMs = v.completeMs
	due = raised || v.compacted && v.completeMs-v.state.CompleteMs > max(s.DeleteRetentionMs/4, minStepMs)
	return s, due && v.state.CompleteMs != 0
}

// checkEpoch compares the log with the source's answer to OffsetForLeaderEpoch for lastEpoch (KIP-320). The source's log start
// offset must not be above the position.
func (v view) checkEpoch(found int32, endOffset int64) error {
	switch epoch := v.lastEpoch(); {
	case found < 0 || endOffset < 0: // also the answer of a leader that has not learned of its successor
		return fmt.Errorf("the source does not know leader epoch %d, of which records were copied; it may have been restored from a backup", epoch)
	case endOffset < v.end:
		return stopf("the source has lost records that were copied: its log has diverged at offset %d, and this one ends at %d"+copyAgain, endOffset, v.end)
	case found != epoch && !v.compacted: // a replica that has copied a compacted log lacks the epochs without remaining records
		return stopf("the source has lost records that were copied: it has none of leader epoch %d"+copyAgain, epoch)
	}
	return nil
}

// checkStart returns the state in which the copy can go on, given the source's log start offset.
func (v view) checkStart(sourceStart int64) (link.Partition, error) {
	s, position := v.state, v.position()
	switch {
	case sourceStart < 0 || sourceStart > source.MaxOffset:
		return s, stopf("the source's log starts at offset %d, but a mirror supports only those up to %d", sourceStart, int64(source.MaxOffset))
	case s.CompleteMs == 0 && !v.added: // the copy has not begun
		s.First = max(sourceStart, s.First)
	case sourceStart <= position:
		s.MaySkip = false // the partition had stopped for another reason
	case s.MaySkip || v.skipsDeleted || sourceStart <= s.InitialEnd && !v.added:
		s.First, s.Skipped, s.MaySkip = sourceStart, s.Skipped+sourceStart-position, false
	default:
		return s, stopf("the source has deleted the offsets %d to %d before they were copied; "+
			"if you can do without them, run `millrace mirror resume MIRROR --topics TOPIC --skip-deleted`", position, sourceStart-1)
	}
	return s, nil
}

const (
	// maxNewEpochs bounds the epochs that one step adds, and keptEpochs those that stay. A truncation seldom removes more.
	maxNewEpochs = 8
	keptEpochs   = 8
	// maxOpenTxns bounds the state of a partition that nothing can evict.
	maxOpenTxns = 10_000
)

// step is the next thing to do with the records of a response.
type step struct {
	batches, rest []byte         // to append now, and to examine afterwards
	state         link.Partition // must be stored before batches are appended
	end           int64          // the offset after batches
	timestampMs   int64          // their max timestamp
	delayed       bool           // they have delayed messages
}

var errDelayUnknown = errors.New("the source has delayed messages, but its queue.features have not been copied yet")

// examine selects the batches that continue the log. It returns an error only if that is none, so the batches before a bad
// one are kept.
func (v view) examine(records []byte, highWatermark int64) (step, error) {
	s := step{state: v.state, end: v.position()}
	epochs, room := v.epochs(), maxOpenTxns-v.openTxns
	had, size := len(epochs), 0
	for size < len(records) {
		b, err := v.nextBatch(records[size:], s.end, highWatermark)
		if err != nil && size == 0 {
			return s, err
		}
		if err == nil && b == nil {
			records = records[:size]
		}
		if b == nil {
			break
		}
		if b.NextOffset() <= s.end { // only the first batches, which a source may send although they were not asked for
			if size > 0 {
				break
			}
			records = records[len(b):]
			continue
		}
		next, err := addEpoch(epochs, b, max(b.BaseOffset(), v.end))
		if b.IsTransactional() && !b.IsControl() {
			room--
		}
		if err == nil && room < 0 {
			err = stopf("the source has more than %d open transactions in the partition", maxOpenTxns)
		}
		if err != nil && size == 0 {
			return s, err
		}
		if err != nil || len(next) > had+maxNewEpochs {
			break
		}
		if s.state.UnobservedMs == 0 && v.mayLackTombstones(b, s.end) {
			s.state.UnobservedMs = v.silence.sinceMs
		}
		epochs, size, s.end, s.timestampMs = next, size+len(b), b.NextOffset(), max(b.MaxTimestamp(), s.timestampMs)
		s.delayed = s.delayed || b.HasHidden()
	}
	s.batches, s.rest = records[:size], records[size:]
	// A source that has no batches has a position too, from which records must not be skipped.
	if s.state.CompleteMs == 0 && (size > 0 || highWatermark == s.end) {
		s.state.CompleteMs, s.state.InitialEnd = v.nowMs, highWatermark
	}
	if size > 0 && !slices.Equal(epochs, epochsBelow(v.state.Epochs, s.end)) {
		s.state.Epochs = epochs[max(had-keptEpochs, 0):]
	}
	return s, nil
}

// nextBatch returns the first of some records' batches, or nil if it is incomplete or not committed. The log needs offset next.
func (v view) nextBatch(records []byte, next, highWatermark int64) (batch.Batch, error) {
	const magicPosition = 16
	if len(records) > magicPosition && records[magicPosition] < 2 {
		return nil, stopf("offset %d is in message format v%d, from before Kafka 0.11; delete the old records on the source, "+
			"or copy the topic with a consumer", next, records[magicPosition])
	}
	b, _, err := batch.Next(records)
	if errors.Is(err, batch.ErrShort) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("the source has sent a malformed batch for offset %d: %w", next, err)
	}
	err = b.ValidateStored()
	if err == nil && !v.fromMillrace && (b.HasHidden() || b.ProducerID() == batch.BrokerProducerID) {
		err = errors.New("it has a mark that only a Millrace broker may set")
	}
	if err == nil && b.HasHidden() && !isWhole(b) { // such a topic is never compacted, and its index is small only without gaps
		err = errors.New("it has gaps between delayed messages")
	}
	switch {
	case err != nil && !b.ValidCRC():
		return nil, fmt.Errorf("the source has sent a corrupt batch for offset %d", next)
	case err != nil:
		return nil, stopf("the batch at offset %d cannot be stored: %v", b.BaseOffset(), err)
	case b.NextOffset() > highWatermark:
		return nil, nil
	case b.NextOffset() <= next:
		return b, nil
	case b.HasHidden() && !v.delayed:
		return nil, errDelayUnknown
	}
	if err := v.checkContinues(b, next); err != nil {
		return nil, err
	}
	return b, nil
}

// checkContinues returns an error unless b, which ends above next, may follow the offsets below next.
func (v view) checkContinues(b batch.Batch, next int64) error {
	atStart := next == v.state.First && b.BaseOffset() >= v.end // the source's log may start inside a batch
	if b.BaseOffset() < next && !atStart && (b.Count() > 0 || b.HasProducer()) {
		return stopf("the source has lost records that were copied: its batch at offset %d overlaps them"+copyAgain, b.BaseOffset())
	}
	// Compaction removes a tombstone or a marker delete.retention.ms after the records that it concerns, of which the log may
	// have some. Without a gap it has removed nothing. The topic need not be compacted any more.
	switch {
	case !hasGap(b, next) || v.start >= v.end:
	case v.nowMs-v.completeMs >= v.state.DeleteRetentionMs:
		return stopf("the copy was behind for longer than delete.retention.ms (%d), so it may lack tombstones and markers from offset %d on; "+
			"raise that config on the source, and delete the topic here to have it copied again", v.state.DeleteRetentionMs, next)
	case !v.retentionRead:
		return errRetentionUnread
	}
	return nil
}

// mayLackTombstones is for a batch that checkContinues has accepted, which relies on the source's configs as they were seen.
func (v view) mayLackTombstones(b batch.Batch, next int64) bool {
	return hasGap(b, next) && next < v.silence.end && v.start < v.end && !v.skipsDeleted
}

// hasGap reports whether offsets are missing between next and the end of b.
func hasGap(b batch.Batch, next int64) bool { return b.BaseOffset() > next || !isWhole(b) }

// isWhole reports whether a batch has a record at each of its offsets.
func isWhole(b batch.Batch) bool { return b.Count() > b.LastOffsetDelta() }

// originalCRC returns the CRC with which a batch was written, or 0 if compaction has changed the batch.
func originalCRC(b batch.Batch) uint32 {
	if !isWhole(b) || b.HasDeleteHorizon() {
		return 0
	}
	return b.CRC()
}

// offsetsToCompare returns from where the log's batches must equal the source's. Leader epochs do not show every divergence: a
// source that was restored from a backup uses them again. The lower offsets are for when compaction has changed the last batches.
func (v view) offsetsToCompare(sourceStart int64) (offsets []int64) {
	first := max(v.start, v.state.First, sourceStart)
	for back, at := int64(1), v.end; at > first; back *= 16 {
		at = max(v.end-back, first)
		offsets = append(offsets, at)
	}
	return offsets
}

// checkSame compares a batch of the log with one of the source. Compaction removes batches and records, but keeps the offsets of
// a batch.
func checkSame(ours, theirs batch.Batch) (conclusive bool, _ error) {
	switch {
	case theirs.BaseOffset() > ours.LastOffset() || ours.BaseOffset() > theirs.LastOffset() || theirs.Count() == 0 || ours.Count() == 0:
		return false, nil
	case theirs.BaseOffset() != ours.BaseOffset() || theirs.LastOffset() != ours.LastOffset():
	case originalCRC(ours) == 0 || originalCRC(theirs) == 0:
		return false, nil
	case ours.CRC() == theirs.CRC():
		return true, nil
	}
	return true, stopf("the source has lost records that were copied: it has others at offset %d, as after a restore from a backup"+copyAgain, ours.LastOffset())
}

// addEpoch returns the epochs that include b's. It does not modify the elements of its argument.
func addEpoch(epochs []mirrors.Epoch, b batch.Batch, start int64) ([]mirrors.Epoch, error) {
	epoch, last := b.LeaderEpoch(), int32(-1)
	if len(epochs) > 0 {
		last = epochs[len(epochs)-1].Epoch
	}
	switch {
	case epoch > last:
		return append(epochs, mirrors.Epoch{Epoch: epoch, Start: start, CRC: originalCRC(b)}), nil
	case epoch < last && epoch >= 0 && b.Count() > 0:
		return nil, stopf("the source has lost records that were copied: its leader epoch falls from %d to %d at offset %d"+copyAgain, last, epoch, start)
	}
	return epochs, nil
}

// ownLog is what a failback knows of the local log.
type ownLog struct {
	end        int64
	epoch      int32                      // of the present leader
	endOfEpoch func(int32) (int32, int64) // segment.Log.EndOffsetForEpoch
	crcAt      func(offset int64) uint32  // term.crcAt
}

func (l ownLog) differs(offset int64, crc uint32) bool {
	own := l.crcAt(offset)
	return crc != 0 && own != 0 && own != crc
}

// cutOffset returns the offset from which a failback must remove the local records. h is where the other cluster stopped copying
// them. Where a log that was restored from a backup has parted is unknown, so none of it is kept.
func cutOffset(h *mirrors.Promotion, l ownLog) int64 {
	common := min(h.End, l.end)
	for _, copied := range slices.Backward(h.Epochs) {
		found, epochEnd := l.endOfEpoch(copied.Epoch)
		switch {
		case found < 0: // the log is empty
			return common
		case found != copied.Epoch || epochEnd <= copied.Start || l.differs(copied.Start, copied.CRC):
			common = min(common, copied.Start) // this log has lost that epoch, as after a power failure with durability=async
		case min(common, epochEnd) == h.End && l.differs(h.End-1, h.LastCRC), copied.Epoch == l.epoch && l.end < h.End:
			return 0 // a log that has lost records in any other way has a new epoch
		default:
			return min(common, epochEnd)
		}
	}
	if len(h.Epochs) == 0 && (common < h.End || !l.differs(h.End-1, h.LastCRC)) {
		return common
	}
	return 0
}
