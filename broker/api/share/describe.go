package share

import (
	"context"
	"errors"
	"time"

	"millrace/broker/api/share/outcome"
	"millrace/broker/api/share/window"
	"millrace/replication"
	"millrace/replication/election"
)

// ErrNoState means that a group has not begun to consume a partition.
var ErrNoState = errors.New("the share group has no state for the partition")

// RecordStatus is the state of one record in one share group.
type RecordStatus struct {
	// State is undelivered, available, acquired, backoff, blocked, archiving or finished.
	State      string
	Deliveries int16     // 0 if the record is finished
	Until      time.Time // the end of the lock or the back-off
	Blocker    int64     // of a blocked record: the oldest offset with its key that it waits for
	Obstacle   error     // why the dead letters of an archiving record's partition wait, or nil
	// Outcome says how a finished record was finished, if Certainty is outcome.Known.
	Outcome   outcome.Range
	Certainty outcome.Certainty
}

var stateNames = [...]string{
	window.Available: "available", window.Acquired: "acquired", window.BackingOff: "backoff",
	window.Blocked: "blocked", window.Archiving: "archiving", window.Archived: "finished",
}

// Describe returns the state of the record at offset, which has the given priority. This broker must lead the partition.
// Describe asks the share coordinator unless the share partition is loaded.
func (s *Service) Describe(ctx context.Context, group string, replica *replication.Partition, offset int64, priority int) (RecordStatus, error) {
	var status RecordStatus
	p := s.loaded(group, replica.ID())
	if p != nil && p.update(func(w *window.Set) {
		p.bound() // finishes the records that have been deleted
		p.collectOutcomes()
		status = statusOf(w, p.outcomes.all, offset, priority, offset < replica.LogStartOffset())
		_, status.Obstacle = p.letters.waiting()
	}) {
		return status, nil
	}
	state, err := s.awaitState(ctx, group, replica, replica.LeaderEpoch())
	if err != nil {
		return status, err
	}
	w, logStart := window.RestoreSet(storedWindows(state, false, 0)), replica.LogStartOffset()
	outcomes := newOutcomeState(state.Outcomes, w.End()).all
	if w.Start() < logStart { // finish the deleted records, as the next load will
		s.opts.Filter.FindPurge(ctx, replica)
		w.Purge(replica.PurgedBelow())
		w.SkipBelow(logStart)
	}
	if j := w.TakeOutcomes(); j != nil {
		outcomes = outcomes.Merge(&j.History)
	}
	return statusOf(w, outcomes, offset, priority, offset < logStart), nil
}

// statusOf looks a record up. The priority of a deleted record is unknown, but only its own level can have delivered it.
func statusOf(w *window.Set, outcomes *outcome.History, offset int64, priority int, deleted bool) (status RecordStatus) {
	var state window.State
	state, status.Deliveries, status.Until = w.Lookup(offset, priority)
	for level := 0; deleted && state == window.Archived && level < window.Levels; level++ {
		state, status.Deliveries, status.Until = w.Lookup(offset, level)
	}
	status.State = stateNames[state]
	if state == window.Available && status.Deliveries == 0 {
		status.State = "undelivered"
	}
	if state == window.Blocked {
		status.Blocker = w.Blocker(offset)
	}
	if state == window.Archived {
		status.Outcome, status.Certainty = outcomes.Lookup(offset)
	}
	return status
}

func (s *Service) loaded(group string, id election.PartitionID) *partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.groups[group]; g != nil {
		return g.partitions[id]
	}
	return nil
}
