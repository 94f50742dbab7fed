package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"millrace/index"
	"millrace/segment/producer"
	"millrace/segment/vfs"
)

// An aborted transaction belongs to the segment that holds its abort marker. An append only records it in memory. The
// segment's .txnindex is replaced atomically before the recovery point passes the marker: when the segment is sealed,
// at a checkpoint, and at close. Recovery therefore trusts the entries below the recovery point and rebuilds the
// others.

// abortState is what a log as a whole knows about its aborted transactions.
type abortState struct {
	end     atomic.Int64 // an offset after the last abort marker, or abortsUnknown
	writeMu sync.Mutex   // serializes writes of transaction indexes; taken before Log.mu
}

// abortsUnknown is abortState.end until a reader has looked: there may be aborted transactions anywhere.
const abortsUnknown = math.MaxInt64

// segmentAborts is the aborted transactions of one segment. Guarded by Log.mu.
type segmentAborts struct {
	// txns is complete while the segment takes appends or dirty is set. Otherwise only the file counts. Entries never
	// change, so a copy of the slice may be read without the lock.
	txns  index.Txns
	dirty bool // the file on disk may differ from txns
}

// add records an aborted transaction. producers is the state just after its marker.
func (a *segmentAborts) add(t producer.CompletedTxn, producers *producer.State) {
	stable, open := producers.FirstUnstableOffset()
	if !open {
		stable = t.LastOffset + 1
	}
	a.txns = append(a.txns, AbortedTxn{
		ProducerID: t.ProducerID, FirstOffset: t.FirstOffset, LastOffset: t.LastOffset, LastStableOffset: stable,
	})
	a.dirty = true
}

// recordAbort records a transaction whose abort marker was just appended to seg. Log.mu must be held.
func (l *Log) recordAbort(seg *segment, t producer.CompletedTxn) {
	seg.aborts.add(t, l.producers)
	l.aborts.end.Store(t.LastOffset + 1)
}

// writeTxnIndexes makes the aborted transactions recorded so far durable, and frees the memory of those in rolled
// segments. After an error they stay in memory, and the next call tries again. No lock may be held.
func (l *Log) writeTxnIndexes() error {
	l.aborts.writeMu.Lock()
	defer l.aborts.writeMu.Unlock()
	type write struct {
		seg  *segment
		path string
		txns index.Txns
	}
	var writes []write
	l.mu.Lock()
	for _, s := range l.segments {
		if s.aborts.dirty && !l.lifecycle.closed() && l.dir.offline() == nil {
			writes = append(writes, write{s, s.path + txnSuffix, s.aborts.txns})
		}
		s.evictAborts()
	}
	l.mu.Unlock()
	for _, w := range writes {
		if err := l.dir.space.RetryWithReserve(func() error { return replaceTxnIndex(l.dir.disk, w.path, w.txns) }); err != nil {
			return fmt.Errorf("write transaction index %s: %w", w.path, err)
		}
		l.mu.Lock()
		w.seg.aborts.dirty = len(w.seg.aborts.txns) > len(w.txns)
		w.seg.evictAborts()
		l.mu.Unlock()
	}
	return nil
}

func replaceTxnIndex(disk Disk, path string, txns index.Txns) error {
	if len(txns) > 0 {
		return vfs.WriteAtomic(disk, path, txns.Encode())
	}
	if err := disk.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return vfs.SyncDir(disk, filepath.Dir(path))
}

func (s *segment) abortsInMemory() bool { return !s.rolled() || s.aborts.dirty }

func (s *segment) evictAborts() {
	if !s.abortsInMemory() {
		s.aborts.txns = nil
	}
}

// Aborted appends to dst the aborted transactions that a read of maxBytes from offset may meet, and perhaps some later
// ones. Call it before that read, because a segment that is compacted or deleted in between takes its transactions
// along. If block is false and a file would have to be read, it returns ErrWouldBlock.
func (l *Log) Aborted(dst []AbortedTxn, offset int64, maxBytes int, block bool) ([]AbortedTxn, error) {
	end := l.aborts.end.Load()
	if offset >= end {
		return dst, nil
	}
	if end == abortsUnknown {
		if !block {
			return dst, ErrWouldBlock
		}
		if err := l.findEndOfAborts(); err != nil {
			return dst, err
		}
	}
	l.mu.Lock()
	if err := l.readable(block); err != nil {
		l.mu.Unlock()
		return dst, err
	}
	first, upTo := l.segmentIndex(offset), l.end.Load()
	for i, rest := first+1, int64(max(maxBytes, 1)); i < len(l.segments); i++ {
		if rest <= 0 {
			upTo = l.segments[i].baseOffset
			break
		}
		if size := l.segments[i].size; size > headerSize { // a read skips a segment that holds only padding
			rest -= size
		}
	}
	sources := l.abortSources(first)
	l.mu.Unlock()
	return collectAborted(dst, sources, offset, upTo, block)
}

// findEndOfAborts sets abortState.end, unless an append has done so meanwhile.
func (l *Log) findEndOfAborts() error {
	l.mu.Lock()
	sources := l.abortSources(0)
	l.mu.Unlock()
	var end int64
	for _, s := range slices.Backward(sources) {
		txns, err := s.load(true)
		if err != nil {
			return err
		}
		if end = txns.EndOffset(); end > 0 {
			break
		}
	}
	l.aborts.end.CompareAndSwap(abortsUnknown, end)
	return nil
}

// abortSource says where to find the aborted transactions of a segment once Log.mu is released.
type abortSource struct {
	txns       index.Txns // if path is empty
	path       string     // of the segment's files, without suffix
	baseOffset int64
}

// abortSources returns the sources of segment first and all later ones. Log.mu must be held.
func (l *Log) abortSources(first int) []abortSource {
	segments := l.segments[min(first, len(l.segments)):]
	sources := make([]abortSource, len(segments))
	for i, s := range segments {
		if s.abortsInMemory() {
			sources[i] = abortSource{txns: s.aborts.txns}
		} else {
			sources[i] = abortSource{path: s.path, baseOffset: s.baseOffset}
		}
	}
	return sources
}

func (s abortSource) load(block bool) (index.Txns, error) {
	switch {
	case s.path == "":
		return s.txns, nil
	case !block:
		return nil, ErrWouldBlock
	}
	return index.ReadTxns(s.path+txnSuffix, s.baseOffset)
}

// collectAborted appends the aborted transactions that have records in [offset, upTo). The first source is that of the
// segment that holds offset. After an error it returns dst unchanged.
func collectAborted(dst []AbortedTxn, sources []abortSource, offset, upTo int64, block bool) ([]AbortedTxn, error) {
	found := dst
	for _, s := range sources {
		txns, err := s.load(block)
		if err != nil {
			return dst, err
		}
		var complete bool
		if found, complete = txns.Collect(found, offset, upTo); complete {
			break
		}
	}
	return found, nil
}
