package segment

import (
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"millrace/index"
)

// abortState is what a log knows about its aborted transactions.
type abortState struct {
	end      atomic.Int64 // an offset at or after the end of the last aborted transaction, or abortsUnknown
	indexErr error        // why an aborted transaction is in no index; guarded by Log.mu
}

// abortsUnknown is Log.abortedTo before a reader has asked: there may be aborted transactions anywhere.
const abortsUnknown = math.MaxInt64

// Aborted appends the aborted transactions of which a read of maxBytes from offset on may meet records, and perhaps some
// behind it. It comes before that read: a segment that is compacted or deleted in between takes its transactions along. With
// block false it answers ErrWouldBlock if files must be looked at; behind the last of them that is not so.
func (l *Log) Aborted(dst []AbortedTxn, offset int64, maxBytes int, block bool) ([]AbortedTxn, error) {
	if offset >= l.aborts.end.Load() {
		return dst, nil
	}
	if !block {
		return dst, ErrWouldBlock
	}
	l.mu.Lock()
	segments := append([]*segment(nil), l.segments...)
	first, upTo := l.segmentIndex(offset), l.end.Load()
	for i, rest := first+1, int64(max(maxBytes, 1)); i < len(segments); i++ {
		if rest <= 0 {
			upTo = segments[i].baseOffset
			break
		}
		if segments[i].size > headerSize { // a read skips a segment that holds only padding
			rest -= segments[i].size
		}
	}
	l.mu.Unlock()
	if l.aborts.end.Load() == abortsUnknown {
		found, err := endOfAborted(segments)
		if err != nil {
			return dst, err
		}
		l.aborts.end.CompareAndSwap(abortsUnknown, found) // unless one was appended meanwhile
	}
	return collectAborted(dst, segments[min(first, len(segments)):], offset, upTo)
}

// endOfAborted is the offset behind the last aborted transaction, 0 if there is none.
func endOfAborted(segments []*segment) (int64, error) {
	for _, seg := range slices.Backward(segments) {
		if x, err := index.OpenTxn(seg.path+txnSuffix, seg.baseOffset); err != nil {
			return 0, err
		} else if x.Entries() > 0 {
			return x.LastOffset() + 1, nil
		}
	}
	return 0, nil
}

// collectAborted appends the aborted transactions with records from offset up to upTo. segments begin with the one that
// holds offset: a transaction is in the index of the segment with its marker.
func collectAborted(dst []AbortedTxn, segments []*segment, offset, upTo int64) ([]AbortedTxn, error) {
	for _, seg := range segments {
		x, err := index.OpenTxn(seg.path+txnSuffix, seg.baseOffset)
		if err != nil {
			return dst, err
		}
		var complete bool
		if dst, complete, err = x.Collect(dst, offset, upTo); err != nil || complete {
			return dst, err
		}
	}
	return dst, nil
}

// abortedTxn enters an aborted transaction into the segment's transaction index.
func (l *Log) abortedTxn(seg *segment, producerID, first, last int64) {
	x, err := index.OpenTxn(seg.path+txnSuffix, seg.baseOffset)
	if err == nil {
		stable := l.end.Load()
		if open, ok := l.producers.FirstUnstableOffset(); ok {
			stable = open
		}
		err = x.Append(index.AbortedTxn{ProducerID: producerID, FirstOffset: first, LastOffset: last, LastStableOffset: stable})
	}
	l.aborts.end.Store(last + 1)
	if err != nil {
		l.aborts.indexErr = fmt.Errorf("aborted transaction not entered in %s: %w", seg.path+txnSuffix, err)
		l.dir.log.Error("aborted transaction not entered in the transaction index", "file", seg.path+txnSuffix, "err", err)
	}
}
