package data

import (
	"slices"
	"sync"

	"millrace/net/wire"
	"millrace/replication"
)

// fetchSet holds the partitions of a fetch session (KIP-227), or of one fetch without a session, with one fetchEntry for
// each. It belongs to the fetch in progress, except for the fields under mu.
//
// Its purpose is that a fetch reads only the partitions that may have something to report, which are the active entries.
// An idle entry has armed a replication.Trigger, which fires once, at the next change of the partition. That puts the
// entry in fetchSet.changed and wakes the parked fetch, if any. The fetch then makes the entry active again.
//
// An incremental fetch uses the set in this order:
//
//  1. request and forget apply the partitions that the client has named.
//  2. takeChanged activates the entries that have changed, and the fetch reads all active entries.
//  3. If there is too little data, the fetch parks: deactivateIdle and watch arm the triggers, and setParked says which fetch
//     they wake. After a wake-up the fetch continues at step 2.
//  4. When the fetch responds, it calls deactivateIdle again. Triggers stay armed between fetches, so changed collects the
//     partitions that the session's next fetch must read.
//
// Invariant: every entry is in entries, is in changed, or is idle with its trigger armed.
type fetchSet struct {
	byKey     map[partitionKey]*fetchEntry
	entries   []*fetchEntry // the active entries; in a full fetch, all entries are active
	lastTaken []*fetchEntry // the slice that takeChanged returned last
	lastOrder uint64        // the highest fetchEntry.readOrder so far

	mu      sync.Mutex    // guards the two fields below; locked while a partition's lock is held
	changed []*fetchEntry // the entries whose triggers have fired
	// parked is the fetch that waits for a change, or nil.
	parked replication.Watcher
}

// request adds or updates an entry, and makes it active. If a request names a partition several times, the last mention
// counts, as in Kafka. Repeating a partition thus adds no entry.
func (s *fetchSet) request(k partitionKey, p *wire.FetchPartition) {
	e := s.byKey[k]
	if e == nil {
		if n := len(s.entries); n < cap(s.entries) {
			// reset leaves zeroed entries in the array, beyond the length of the slice. Reuse the next one, which may be nil.
			e = s.entries[:n+1][n]
		}
		if e == nil {
			e = new(fetchEntry)
		}
		e.set, e.key = s, k
		e.lastSent = sentState{highWatermark: -1, logStart: -1} // the client has been told nothing yet
		s.byKey[k] = e
		s.moveToBack(e)
	}
	e.fetch = fetchPosition{p.FetchOffset, p.MaxBytes, p.CurrentLeaderEpoch, p.LastFetchedEpoch}
	s.activate(e)
}

// forget removes an entry from byKey and marks it as forgotten. The caller must then call takeChanged and remove the
// marked entries from s.entries, which it can do for all of them at once.
func (s *fetchSet) forget(k partitionKey) {
	if e := s.byKey[k]; e != nil {
		e.trigger.Disarm()
		e.forgotten = true
		delete(s.byKey, k)
	}
}

func (s *fetchSet) activate(e *fetchEntry) {
	if !e.active {
		e.active = true
		s.entries = append(s.entries, e)
	}
}

// moveToBack makes an entry the last that incremental fetches read.
func (s *fetchSet) moveToBack(e *fetchEntry) {
	s.lastOrder++
	e.readOrder = s.lastOrder
}

// Triggered implements replication.TriggerTarget. It runs under the partition's lock, and adds e to the changed entries.
// It returns the parked fetch for the caller to wake, or nil if there is none to wake.
func (e *fetchEntry) Triggered() replication.Watcher {
	s := e.set
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.changed {
		return nil
	}
	e.changed = true
	s.changed = append(s.changed, e)
	if len(s.changed) > 1 {
		return nil // the first changed entry has woken the fetch
	}
	return s.parked
}

// takeChanged activates the entries whose triggers have fired, and returns them. The result is valid until the next call.
func (s *fetchSet) takeChanged() []*fetchEntry {
	clear(s.lastTaken) // the two slices swap their arrays below, so drop the references of the previous result
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastTaken, s.changed = s.changed, s.lastTaken[:0]
	for _, e := range s.lastTaken {
		e.changed = false
		s.activate(e)
	}
	return s.lastTaken
}

// setParked sets the fetch that a change wakes, or nil. It reports whether there are changes already.
func (s *fetchSet) setParked(w replication.Watcher) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.parked = w
	return len(s.changed) > 0
}

// watch arranges that the entry is put in fetchSet.changed as soon as its partition differs from what was last read.
func (e *fetchEntry) watch() {
	if e.partition == nil {
		return
	}
	if armed := e.trigger.Arm(e.partition, e.seenChanges, e); !armed {
		// The partition differs already. List the entry now, without waking a fetch. A fetch that parks finds the change
		// through setParked.
		e.Triggered()
	}
}

// deactivateIdle deactivates the entries that have nothing to report. They are not read again until their partitions or
// the session's fetchConditions, such as the metadata version, change. The fetch must have read all active entries before this
// call. op.entries is fetchSet.entries, because fetchOp embeds the set.
func (op *fetchOp) deactivateIdle() {
	op.entries = slices.DeleteFunc(op.entries, func(e *fetchEntry) bool {
		if op.staysActive(e) {
			return false
		}
		e.watch()
		e.active = false
		e.forgetResult()
		return true
	})
}

// staysActive reports whether the next fetch of the session must read e again, even if its trigger does not fire.
func (op *fetchOp) staysActive(e *fetchEntry) bool {
	switch {
	case e.mustReport(): // the response has to include it
		return true
	case e.fetch.fetchOffset < op.visibleEnd(e): // it has records, whatever has kept them out of the response
		return true
	case e.search.skippedOffsets > 0: // its fetch offset was raised past deleted records, which holds only for this fetch
		return true
	}
	return e.awaitsFollower // a follower near the client may become the preferred replica, which fires no trigger
}

// reset empties a set whose entries are all active. The zeroed entries stay in the capacity of s.entries, where the
// method request finds and reuses them.
func (s *fetchSet) reset() {
	for _, e := range s.entries {
		e.trigger.Disarm()
		*e = fetchEntry{}
	}
	clear(s.byKey)
	s.entries, s.changed = s.entries[:0], s.changed[:0]
}
