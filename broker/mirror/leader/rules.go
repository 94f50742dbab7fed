package leader

import (
	"errors"
	"fmt"
	"slices"

	"millrace/broker/extension/mirrors"
	"millrace/broker/mirror/link"
	"millrace/broker/mirror/source"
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
	openTxns     int
	fromMillrace bool
	skipsDeleted bool

	// From the topic's configs.
	compacted, delayed bool
	deleteRetentionMs  int64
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
	case s.CompleteMs == 0: // the copy has not begun
		s.First = max(sourceStart, s.First)
	case sourceStart <= position:
	case s.MaySkip || v.skipsDeleted:
		s.First, s.Skipped, s.MaySkip = sourceStart, s.Skipped+sourceStart-position, false
	default:
		return s, stopf("the source has deleted the offsets %d to %d before they were copied; "+
			"go on without them with `millrace mirror resume --skip-deleted`, and raise the source's retention", position, sourceStart-1)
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
		epochs, size, s.end, s.timestampMs = next, size+len(b), b.NextOffset(), max(b.MaxTimestamp(), s.timestampMs)
	}
	s.batches, s.rest = records[:size], records[size:]
	// A source that has no batches has a position too, from which records must not be skipped.
	if s.state.CompleteMs == 0 && (size > 0 || highWatermark == s.end) {
		s.state.CompleteMs = v.nowMs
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
	// have some. Without a gap it has removed nothing.
	hasGap := b.BaseOffset() > next || b.Count() <= b.LastOffsetDelta()
	if hasGap && v.compacted && v.start < v.end && v.nowMs-v.completeMs >= v.deleteRetentionMs {
		return stopf("the copy was behind for longer than delete.retention.ms (%d), so it may lack tombstones and markers from offset %d on; "+
			"raise that config on the source, and delete the topic here to have it copied again", v.deleteRetentionMs, next)
	}
	return nil
}

// addEpoch returns the epochs that include b's. It does not modify the elements of its argument.
func addEpoch(epochs []mirrors.Epoch, b batch.Batch, start int64) ([]mirrors.Epoch, error) {
	epoch, last := b.LeaderEpoch(), int32(-1)
	if len(epochs) > 0 {
		last = epochs[len(epochs)-1].Epoch
	}
	switch {
	case epoch > last:
		return append(epochs, mirrors.Epoch{Epoch: epoch, Start: start}), nil
	case epoch < last && epoch >= 0 && b.Count() > 0:
		return nil, stopf("the source has lost records that were copied: its leader epoch falls from %d to %d at offset %d"+copyAgain, last, epoch, start)
	}
	return epochs, nil
}

// cutOffset returns the offset from which a failback must remove the local records, which end at end. h is where the other
// cluster stopped copying them. endOfEpoch is segment.Log.EndOffsetForEpoch.
func cutOffset(h *mirrors.Promotion, end int64, endOfEpoch func(int32) (int32, int64)) int64 {
	common := min(h.End, end)
	if len(h.Epochs) == 0 {
		return common
	}
	for _, copied := range slices.Backward(h.Epochs) {
		found, epochEnd := endOfEpoch(copied.Epoch)
		if found < 0 { // the log is empty
			return common
		}
		if found == copied.Epoch && epochEnd > copied.Start {
			return min(common, epochEnd)
		}
		common = min(common, copied.Start) // this log has lost that epoch, as after a power failure with durability=async
	}
	return 0
}
