package segment

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"

	"millrace/index"
	"millrace/segment/producer"
)

// An aborted transaction belongs to the segment that holds its abort marker. An append only records it in memory. The
// segment's .txnindex is replaced atomically before the recovery point passes the marker: when the segment is sealed,
// at a checkpoint, and at close. Recovery therefore trusts the entries below the recovery point and rebuilds the
// others. An index that does not match its checksum file is rebuilt when it is loaded (log_txn_rebuild.go). So is a
// missing one, if the producer state shows that the segment may hold an abort marker.

// abortIndex finds and stores the aborted transactions of one log, and owns the segmentAborts of its segments.
type abortIndex struct {
	log     *Log
	end     atomic.Int64 // an offset after the last abort marker, or abortsUnknown
	writeMu sync.Mutex   // serializes writes of transaction indexes; taken before Log.mu
	loadMu  sync.Mutex   // lets one reader load or rebuild an index while the others wait; taken before segment.openMu
	// replacements counts the segments that compaction has replaced. Written under Log.mu.
	replacements atomic.Int64
	cached       bool // a rolled segment may have entries in memory for readers; guarded by Log.mu
}

// abortsUnknown is abortIndex.end until a reader has looked: there may be aborted transactions anywhere.
const abortsUnknown = math.MaxInt64

// segmentAborts is the aborted transactions of one segment. Guarded by Log.mu.
type segmentAborts struct {
	// txns is complete while the segment takes appends, or dirty or cached is set. Otherwise only the file counts.
	// Entries never change, so a copy of the slice may be read without the lock.
	txns   index.Txns
	dirty  bool  // the file on disk may differ from txns
	cached bool  // txns was read from the file of the rolled segment
	usedMs int64 // when a reader last needed the cached entries
}

// add records an aborted transaction. producers is the state just after its marker.
func (a *segmentAborts) add(t producer.CompletedTxn, producers *producer.State) {
	stable, open := producers.FirstOpenOffset()
	if !open {
		stable = t.LastOffset + 1
	}
	a.txns = append(a.txns, AbortedTxn{
		ProducerID: t.ProducerID, FirstOffset: t.FirstOffset, LastOffset: t.LastOffset, LastStableOffset: stable,
	})
	a.dirty = true
}

// record records a transaction whose abort marker was just appended to seg. Log.mu must be held.
func (x *abortIndex) record(seg *segment, t producer.CompletedTxn) {
	seg.aborts.add(t, x.log.producers)
	x.end.Store(t.LastOffset + 1)
}

// write makes the aborted transactions recorded so far durable, and frees the memory of those in rolled
// segments. After an error they stay in memory, and the next call tries again. No lock may be held.
func (x *abortIndex) write() error {
	l := x.log
	x.writeMu.Lock()
	defer x.writeMu.Unlock()
	type write struct {
		seg  *segment
		txns index.Txns
	}
	var writes []write
	l.mu.Lock()
	for _, s := range l.segments {
		if s.aborts.dirty && !l.lifecycle.closed() && l.dir.offline() == nil {
			writes = append(writes, write{s, s.aborts.txns})
		}
		s.evictAborts()
	}
	l.mu.Unlock()
	for _, w := range writes {
		if err := l.files.writeTxnIndex(w.seg.path, w.txns); err != nil {
			return err
		}
		l.mu.Lock()
		w.seg.aborts.dirty = len(w.seg.aborts.txns) > len(w.txns)
		w.seg.evictAborts()
		l.mu.Unlock()
	}
	return nil
}

func (s *segment) abortsInMemory() bool { return !s.rolled() || s.aborts.dirty || s.aborts.cached }

func (s *segment) evictAborts() {
	if !s.abortsInMemory() {
		s.aborts.txns = nil
	}
}

// abortsIdleMs is how long the entries of a rolled segment stay in memory after a reader has last needed them.
const abortsIdleMs = 30_000

// evictUnused frees the cached entries that are no longer being read. Log.mu must be held.
func (x *abortIndex) evictUnused(nowMs int64) {
	if !x.cached {
		return
	}
	x.cached = false
	for _, s := range x.log.segments {
		switch a := &s.aborts; {
		case !a.cached || len(a.txns) == 0: // an empty list takes no memory, and saves reading the file again
		case elapsedMs(&a.usedMs, nowMs) > abortsIdleMs:
			a.cached = false
			s.evictAborts()
		default:
			x.cached = true
		}
	}
}

// Aborted appends to dst the aborted transactions that overlap the offsets in [from, upTo). If block is false and a file
// would have to be read, it returns ErrWouldBlock. If the outcome of one of the transactions is lost, it returns
// ErrCorrupt. After an error it returns dst unchanged.
func (l *Log) Aborted(dst []AbortedTxn, from, upTo int64, block bool) ([]AbortedTxn, error) {
	if found, err := l.aborts.hasAbortsFrom(from, block); !found {
		return dst, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	found := dst
	now := l.dir.nowMs()
	for complete := false; !complete; {
		if err := l.readable(block); err != nil {
			return dst, err
		}
		if len(l.segments) == 0 || from >= min(l.aborts.end.Load(), l.segments.last().nextOffset) {
			break
		}
		i := l.segments.index(from)
		seg := l.segments[i]
		if !seg.abortsInMemory() {
			if err := l.aborts.cache(seg, block); err != nil {
				return dst, err
			}
			continue
		}
		seg.aborts.usedMs = now
		found, complete = seg.aborts.txns.Collect(found, from, upTo)
		if i == len(l.segments)-1 {
			break
		}
		from = l.segments[i+1].baseOffset
	}
	for _, t := range found[len(dst):] {
		if t.LastStableOffset == undecided {
			return dst, &undecidedError{l.path, t}
		}
	}
	return found, nil
}

// cache reads the transaction index of a rolled segment into memory, unless the log changes meanwhile. Log.mu
// must be held, and is released meanwhile.
func (x *abortIndex) cache(seg *segment, block bool) error {
	l := x.log
	if !block {
		return ErrWouldBlock
	}
	l.mu.Unlock()
	x.loadMu.Lock()
	defer x.loadMu.Unlock()
	l.mu.Lock()
	if seg.dropped || seg.abortsInMemory() || l.truncating() {
		return nil
	}
	truncations := l.truncations.Load()
	l.mu.Unlock()
	txns, err := x.load(seg)
	l.integrity.checkFilesAfter(err)
	l.mu.Lock()
	if seg.dropped || seg.abortsInMemory() || errors.Is(err, errReplaced) || l.truncations.Load() != truncations {
		return nil
	}
	if err == nil {
		seg.aborts = segmentAborts{txns: txns, cached: true, usedMs: l.dir.nowMs()}
		x.cached = true
	}
	return err
}

// forgetCached has the indexes of rolled segments loaded again. One that was rebuilt around a corrupt range may be
// incomplete. Log.mu must be held.
func (x *abortIndex) forgetCached() {
	for _, s := range x.log.segments {
		s.aborts.cached = false
		s.evictAborts()
	}
	x.end.Store(abortsUnknown)
}

// hasAbortsFrom reports whether the log may have an abort marker at or after offset.
func (x *abortIndex) hasAbortsFrom(offset int64, block bool) (bool, error) {
	if x.end.Load() == abortsUnknown {
		if err := x.findEnd(block); err != nil {
			return false, err
		}
	}
	return offset < x.end.Load(), nil
}

// findEnd sets abortIndex.end, unless an append has done so meanwhile.
func (x *abortIndex) findEnd(block bool) error {
	l := x.log
	l.mu.Lock()
	defer l.mu.Unlock()
	var end int64
	for below := int64(math.MaxInt64); end == 0; {
		if err := l.readable(block); err != nil {
			return err
		}
		if len(l.segments) == 0 || below <= l.segments[0].baseOffset {
			break
		}
		if seg := l.segments.at(below - 1); seg.abortsInMemory() {
			end, below = seg.aborts.txns.EndOffset(), seg.baseOffset
		} else if err := x.cache(seg, block); err != nil {
			return err
		}
	}
	x.end.CompareAndSwap(abortsUnknown, end)
	return nil
}
