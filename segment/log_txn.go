package segment

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"

	"millrace/index"
	"millrace/segment/producer"
)

// A read_committed consumer gets, with its batches, a list of the aborted transactions that overlap them, so that it can
// drop their records. This file keeps those transactions and answers the query (Log.Aborted).
//
// An aborted transaction belongs to the segment that holds its abort marker. An append only records it in memory. The
// segment's transaction index, the .txnindex file, is replaced atomically before the recovery point passes the marker:
// when the segment is sealed, at a checkpoint, and at close. Recovery therefore trusts the entries below the recovery
// point and rebuilds the others.
//
// A segment is rolled once a newer segment exists. The entries of a rolled segment leave memory once they are written, and
// are loaded again when a reader needs them. The load rebuilds the index from the log (log_txn_rebuild.go) in two cases:
//
//   - The index does not match its checksum file.
//   - The index is missing, although the producer state shows that the segment may hold an abort marker.

// abortIndex finds and stores the aborted transactions of one log, and owns the segmentAborts of its segments.
type abortIndex struct {
	log       *Log
	abortsEnd atomic.Int64 // no abort marker is at or above this offset, so later reads skip the search
	writeMu   sync.Mutex   // serializes writes of transaction indexes; taken before Log.mu
	loadMu    sync.Mutex   // lets one reader load or rebuild an index while the others wait; taken before segment.openMu
	// replacements counts the segments that compaction has replaced. Written under Log.mu.
	replacements atomic.Int64
	anyCached    bool // some segment may have cached entries for evictUnused to free; guarded by Log.mu
}

// abortsUnknown is the value of abortIndex.abortsEnd until findAbortsEnd has searched the indexes or an abort marker is
// appended. It means that there may be aborted transactions anywhere.
const abortsUnknown = math.MaxInt64

// segmentAborts is the aborted transactions of one segment. Guarded by Log.mu.
type segmentAborts struct {
	// txns has all entries of the segment if segment.abortsInMemory is true. Otherwise they must be read from the file.
	// Entries never change, so a copy of the slice may be read without the lock.
	txns       index.Txns
	dirty      bool  // the file on disk may differ from txns
	cached     bool  // the segment is rolled, and txns is complete and kept in memory for readers
	lastUsedMs int64 // when a reader last needed the cached entries
}

// add records an aborted transaction. producers is the state just after its marker.
func (a *segmentAborts) add(t producer.CompletedTxn, producers *producer.State) {
	// As in Kafka, each entry has the last stable offset after its marker. That lets a search stop early.
	lastStableOffset, anyOpen := producers.FirstOpenOffset()
	if !anyOpen {
		lastStableOffset = t.LastOffset + 1
	}
	a.txns = append(a.txns, AbortedTxn{
		ProducerID: t.ProducerID, FirstOffset: t.FirstOffset, LastOffset: t.LastOffset, LastStableOffset: lastStableOffset,
	})
	a.dirty = true
}

// record records a transaction whose abort marker was just appended to seg. Log.mu must be held.
func (x *abortIndex) record(seg *segment, t producer.CompletedTxn) {
	seg.aborts.add(t, x.log.producers)
	x.abortsEnd.Store(t.LastOffset + 1)
}

// write makes the aborted transactions recorded so far durable, and frees the memory of those in rolled
// segments. After an error they stay in memory, and the next call tries again. No lock may be held.
func (x *abortIndex) write() error {
	l := x.log
	x.writeMu.Lock()
	defer x.writeMu.Unlock()
	type indexWrite struct {
		seg  *segment
		txns index.Txns
	}
	// Collect the changed indexes under Log.mu, and then write them without it.
	var writes []indexWrite
	l.mu.Lock()
	for _, s := range l.segments {
		if s.aborts.dirty && !l.lifecycle.closed() && l.dir.offline() == nil {
			writes = append(writes, indexWrite{s, s.aborts.txns})
		}
		s.evictAborts()
	}
	l.mu.Unlock()
	for _, w := range writes {
		if err := l.files.writeTxnIndex(w.seg.path, w.txns); err != nil {
			return err
		}
		l.mu.Lock()
		// The segment stays dirty if more transactions were aborted during the write.
		w.seg.aborts.dirty = len(w.seg.aborts.txns) > len(w.txns)
		w.seg.evictAborts()
		l.mu.Unlock()
	}
	return nil
}

// abortsInMemory reports whether s.aborts.txns has all aborted transactions of the segment. Log.mu must be held.
func (s *segment) abortsInMemory() bool { return !s.rolled() || s.aborts.dirty || s.aborts.cached }

// evictAborts frees the entries of a rolled segment, unless they still have to be written or are cached for readers.
func (s *segment) evictAborts() {
	if !s.abortsInMemory() {
		s.aborts.txns = nil
	}
}

// abortsIdleMs is how long the entries of a rolled segment stay in memory after a reader has last needed them.
const abortsIdleMs = 30_000

// evictUnused frees the cached entries that are no longer being read. Log.mu must be held.
func (x *abortIndex) evictUnused(nowMs int64) {
	if !x.anyCached {
		return
	}
	x.anyCached = false
	for _, s := range x.log.segments {
		switch a := &s.aborts; {
		case !a.cached || len(a.txns) == 0:
			// Nothing to free. An empty list stays cached, which saves reading the file again.
		case elapsedMs(&a.lastUsedMs, nowMs) > abortsIdleMs:
			a.cached = false
			s.evictAborts()
		default:
			x.anyCached = true // still in use, so the next call must look again
		}
	}
}

// Aborted appends to dst the aborted transactions that overlap the offsets in [from, upTo). If block is false and a file
// would have to be read, it returns ErrWouldBlock. It returns ErrCorrupt if the offsets overlap a transaction whose
// outcome is unknown, because its marker may be in a corrupt range. After an error it returns dst unchanged.
func (l *Log) Aborted(dst []AbortedTxn, from, upTo int64, block bool) ([]AbortedTxn, error) {
	mayHaveAborts, err := l.aborts.hasAbortsFrom(from, block)
	if err != nil || !mayHaveAborts {
		return dst, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	found := dst
	now := l.dir.nowMs()
	// A transaction may end in a later segment than the one with its records. So visit the segments from the one that
	// contains the first offset, until Collect reports that no later segment can have an overlapping transaction.
	for {
		if err := l.readable(block); err != nil {
			return dst, err
		}
		if len(l.segments) == 0 || from >= min(l.aborts.abortsEnd.Load(), l.segments.last().nextOffset) {
			break
		}
		i := l.segments.index(from)
		seg := l.segments[i]
		if !seg.abortsInMemory() {
			if err := l.aborts.loadIntoCache(seg, block); err != nil {
				return dst, err
			}
			continue // loadIntoCache has released Log.mu, so look the segment up again
		}
		seg.aborts.lastUsedMs = now
		var complete bool
		found, complete = seg.aborts.txns.Collect(found, from, upTo)
		if complete || i == len(l.segments)-1 {
			break
		}
		from = l.segments[i+1].baseOffset
	}
	for _, t := range found[len(dst):] {
		// An undecided entry stands for transactions with an unknown outcome (log_txn_rebuild.go).
		if t.LastStableOffset == undecided {
			return dst, &undecidedError{l.path, t}
		}
	}
	return found, nil
}

// loadIntoCache reads the transaction index of a rolled segment into memory. Log.mu must be held, and is released
// meanwhile. If the segment is removed, replaced or truncated in that time, loadIntoCache returns nil without having cached
// anything. The caller must therefore look the segment up again.
func (x *abortIndex) loadIntoCache(seg *segment, block bool) error {
	l := x.log
	if !block {
		return ErrWouldBlock
	}
	l.mu.Unlock()
	x.loadMu.Lock()
	defer x.loadMu.Unlock()
	l.mu.Lock()
	// Log.mu was released to take loadMu, which comes first in the lock order. Meanwhile another reader may have loaded
	// the index, or the log may have changed.
	if seg.dropped || seg.abortsInMemory() || l.truncating() {
		return nil
	}
	truncations := l.truncations.Load()
	l.mu.Unlock()
	txns, err := x.load(seg)
	l.integrity.checkFilesAfter(err) // marks the segments whose files cannot be opened
	l.mu.Lock()
	// Discard the result, even an error, if the segment has changed during the load.
	if seg.dropped || seg.abortsInMemory() || errors.Is(err, errReplaced) || l.truncations.Load() != truncations {
		return nil
	}
	if err == nil {
		seg.aborts = segmentAborts{txns: txns, cached: true, lastUsedMs: l.dir.nowMs()}
		x.anyCached = true
	}
	return err
}

// forgetCached drops the cached entries of rolled segments, so that readers load them again. It is called when a corrupt
// range has become readable, because an index that was rebuilt without that range may be incomplete. Log.mu must be held.
func (x *abortIndex) forgetCached() {
	for _, s := range x.log.segments {
		s.aborts.cached = false
		s.evictAborts()
	}
	x.abortsEnd.Store(abortsUnknown)
}

// hasAbortsFrom reports whether the log may have an abort marker at or after offset.
func (x *abortIndex) hasAbortsFrom(offset int64, block bool) (bool, error) {
	if x.abortsEnd.Load() == abortsUnknown {
		if err := x.findAbortsEnd(block); err != nil {
			return false, err
		}
	}
	return offset < x.abortsEnd.Load(), nil
}

// findAbortsEnd searches the segments, newest first, for the last abort marker. It sets abortIndex.abortsEnd to the offset
// after that marker, or to 0 if there is none. If an append has set abortIndex.abortsEnd meanwhile, that value stays.
func (x *abortIndex) findAbortsEnd(block bool) error {
	l := x.log
	l.mu.Lock()
	defer l.mu.Unlock()
	var end int64
	// The segments from searchedFrom on have no abort marker. The loop advances by offset instead of by index, because
	// loadIntoCache releases Log.mu.
	searchedFrom := int64(math.MaxInt64)
	for end == 0 {
		if err := l.readable(block); err != nil {
			return err
		}
		if len(l.segments) == 0 || searchedFrom <= l.segments[0].baseOffset {
			break
		}
		seg := l.segments.at(searchedFrom - 1)
		if !seg.abortsInMemory() {
			if err := x.loadIntoCache(seg, block); err != nil {
				return err
			}
			continue // look the segment up again
		}
		end = seg.aborts.txns.EndOffset() // 0 if the segment has no abort marker
		searchedFrom = seg.baseOffset
	}
	x.abortsEnd.CompareAndSwap(abortsUnknown, end)
	return nil
}
