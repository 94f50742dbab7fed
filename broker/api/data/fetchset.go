package data

import (
	"slices"
	"sync"

	"millrace/net/wire"
	"millrace/replication"
)

// fetchSet holds the partitions of a session, or of one fetch without a session. It belongs to the fetch in progress.
//
// Invariant: every entry is in entries, is in changed, or is idle with its trigger armed.
type fetchSet struct {
	byKey     map[partitionKey]*fetchEntry
	entries   []*fetchEntry // the active entries, which each pass reads; in a full fetch, all
	taken     []*fetchEntry // the last result of takeChanged
	lastOrder uint64

	mu      sync.Mutex    // taken under the locks of partitions
	changed []*fetchEntry // their triggers have fired
	parked  replication.Watcher
}

// request adds or updates an entry. As in Kafka, the last mention of a partition replaces the earlier ones, so that a parked
// fetch cannot cost more than the partitions that exist.
func (s *fetchSet) request(k partitionKey, p *wire.FetchPartition) {
	e := s.byKey[k]
	if e == nil {
		if n := len(s.entries); n < cap(s.entries) {
			e = s.entries[:n+1][n] // left by reset, or nil
		}
		if e == nil {
			e = new(fetchEntry)
		}
		e.set, e.key = s, k
		e.sent = sentState{highWatermark: -1, logStart: -1}
		s.byKey[k] = e
		s.moveToBack(e)
	}
	e.fetch = fetchPosition{p.FetchOffset, p.MaxBytes, p.CurrentLeaderEpoch, p.LastFetchedEpoch}
	s.activate(e)
}

// forget removes an entry. The caller removes all forgotten entries from the lists in one pass.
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
	e.order = s.lastOrder
}

// Triggered implements replication.TriggerTarget.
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
	clear(s.taken)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken, s.changed = s.changed, s.taken[:0]
	for _, e := range s.taken {
		e.changed = false
		s.activate(e)
	}
	return s.taken
}

// setParked sets the fetch that a change wakes, or nil. It reports whether there are changes already.
func (s *fetchSet) setParked(w replication.Watcher) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.parked = w
	return len(s.changed) > 0
}

// watch puts the entry on the list of changes as soon as its partition differs from what was last read. If it differs
// already, the fetch is not woken: see awaitChange.
func (e *fetchEntry) watch() {
	if e.partition != nil && !e.trigger.Arm(e.partition, e.seenChanges, e) {
		e.Triggered()
	}
}

// deactivateIdle stops reading the entries that have nothing to report until their partitions or the session's conditions
// change. It must follow a complete pass. An entry with records stays active, whatever has kept them out of a response.
func (op *fetchOp) deactivateIdle() {
	op.entries = slices.DeleteFunc(op.entries, func(e *fetchEntry) bool {
		if e.mustReport() || e.fetch.fetchOffset < op.bound(e) || e.search.skippedBy > 0 || e.awaitsFollower {
			return false
		}
		e.watch()
		e.active = false
		e.forgetResult()
		return true
	})
}

// reset empties a set whose entries are all active, and keeps their memory for request.
func (s *fetchSet) reset() {
	for _, e := range s.entries {
		e.trigger.Disarm()
		*e = fetchEntry{}
	}
	clear(s.byKey)
	s.entries, s.changed = s.entries[:0], s.changed[:0]
}
