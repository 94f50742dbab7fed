package share

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/broker/api/share/sharestate"
	"millrace/broker/api/share/window"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/net/wait"
	"millrace/replication/election"
)

// The bounds of Service.searches.
const maxSearches, maxSearchesPerUser = 6, 2

// load starts to read the partition's state. The read also fences the writes of earlier leaders.
func (p *partition) load() {
	p.ofCopy.Store(p.replica.Log().Config().Refusal.RefusesAll())
	p.replica.Watch(p)
	context.AfterFunc(p.life, func() { p.replica.Unwatch(p) })
	p.Advanced(p.replica) // the leadership may have ended before the watch began
	p.readStored(p.recreate)
}

// readStored calls ifMissing if the coordinator has no state.
func (p *partition) readStored(ifMissing func()) {
	p.s.readState(p.key.Group, p.replica, p.leaderEpoch, func(state sharestate.State, refusal *kerr.Error) {
		switch refusal {
		case nil:
			go p.restore(state) // it may wait for the disk
		case kerr.InvalidRequest:
			ifMissing()
		default:
			p.storeFailed("read", refusal)
		}
	})
}

// recreate replaces state that the share coordinator has lost. The group would otherwise never receive a record again, because its own
// coordinator creates state only once.
func (p *partition) recreate() {
	fail := func() { p.storeFailed("read", kerr.InvalidRequest) }
	p.s.opts.Recreate(p.key.Group, p.replica, func(err error) {
		if err != nil {
			fail()
			return
		}
		p.s.opts.Logger.Warn("the state of a share group was lost; it starts again at the log start offset",
			"group", coordinator.TruncateForLog(p.key.Group), "partition", p.replica)
		p.readStored(fail)
	})
}

// restore gives the partition its windows.
func (p *partition) restore(state sharestate.State) {
	var w *window.Set
	var stored []window.Update
	if state.StartOffset >= 0 {
		im := p.s.opts.Image()
		t := im.TopicByID(p.id.Topic)
		cfg := &im.GroupConfig(p.key.Group).Share
		stored = storedWindows(state, t != nil && p.s.byPriority(t, cfg), cfg.DeliveryCountLimit)
		w = window.RestoreSet(stored)
		if w.Start() < p.replica.LogStartOffset() {
			p.s.opts.Filter.FindPurge(p.life, p.replica)
		}
	} else if start, err := p.initialOffset(); err == nil {
		w = window.NewSet(start)
	} else {
		p.close(err)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.phase == closed {
		return
	}
	p.windows, p.store.stateEpoch, p.store.start = w, state.StateEpoch, state.StartOffset
	p.outcomes = newOutcomeState(state.Outcomes, w.End())
	p.configure()
	if p.phase == closed {
		return
	}
	// A new start offset is stored before any record is delivered. Otherwise the next leader could choose a later one.
	if !w.Changed() {
		p.activate()
	}
	p.s.counters.loads.Add(1)
	p.s.opts.Logger.Debug("loaded share partition", "group", p.key.Group, "partition", p.replica,
		"start_offset", w.Start(), "state_epoch", state.StateEpoch, "leader_epoch", p.leaderEpoch)
	p.queueDeadLetters(archiving(stored))
	p.startPendingWork()
}

// activate ends the loading or the verification. partition.mu must be held.
func (p *partition) activate() {
	p.phase, p.store.confirmed = active, time.Now()
	close(p.ready)
}

// awaitReady waits until the partition is neither loading nor verifying, or until the deadline. It reports whether the
// partition has become active.
func (p *partition) awaitReady(deadline time.Time) bool {
	p.mu.Lock()
	ready := p.ready
	p.mu.Unlock()
	select {
	case <-ready:
	case <-p.life.Done():
	case <-time.After(time.Until(deadline)):
	}
	return wait.IsClosed(ready)
}

// initialOffset returns where a group begins that has no start offset yet.
func (p *partition) initialOffset() (int64, error) {
	im := p.s.opts.Image()
	// A topic that keeps its records for the group would otherwise delete its backlog unread.
	if im.TopicByID(p.id.Topic).KeepsFor(p.key.Group) {
		return p.replica.LogStartOffset(), nil
	}
	since, latest := im.GroupConfig(p.key.Group).Share.OffsetReset.Since(p.s.opts.Now())
	if !latest && since.IsZero() {
		return p.replica.LogStartOffset(), nil
	}
	end, err := p.replica.LatestOffset(p.leaderEpoch)
	if err != nil || latest {
		return end, err
	}
	err = p.s.searches.Acquire(p.life, p.user, 1)
	if err != nil {
		return 0, err
	}
	defer p.s.searches.Release(p.user, 1)
	found, err := p.replica.TimeSearch(p.replica.Log().Dir().NewSlot()).OffsetForTimestamp(max(since.UnixMilli(), 0))
	if err != nil || found.Offset < 0 {
		return end, err
	}
	return min(found.Offset, end), nil
}

// verify closes the partition if its stored state has been replaced, because the group's offsets were altered or the
// group was deleted. That happens only to a group without members, but the session of a dead member can keep the
// partition loaded. A write would be fenced, but a window that has reached the end of the log writes nothing.
func (p *partition) verify() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.phase != active {
		return
	}
	p.phase, p.ready = verifying, make(chan struct{})
	least := p.store.start
	p.s.opts.Store.Read(p.key, p.leaderEpoch, func(state sharestate.State, refusal *kerr.Error) {
		if refusal != nil {
			p.storeFailed("read", refusal)
			return
		}
		replaced := false
		p.update(func(w *window.Set) {
			// A group that is created again can reach the same state epoch.
			replaced = state.StateEpoch != p.store.stateEpoch || state.StartOffset < least || state.StartOffset > w.Start()
			if !replaced {
				p.activate()
			}
		})
		if replaced {
			p.storeFailed("read", kerr.FencedStateEpoch)
		}
	})
}

// invalidate keeps the partition from delivering until the coordinator has shown that its window is still that of the stored state.
func (p *partition) invalidate() {
	p.mu.Lock()
	if p.phase != active { // the read in flight may have preceded the change
		p.closeLocked(kerr.NotLeaderForPartition)
	}
	p.mu.Unlock()
	p.verify()
}

// resumer is the user that is charged for the partitions that FromCoordinator loads. No client can have this name.
var resumer = fair.User{Name: "pending dead letters"}

// FromCoordinator handles a ShareFetch between brokers, which acquires nothing. Its topics are the share partitions that have
// archiving records; loading them starts their dead letters. Its forgotten topics are those whose stored state was replaced.
func (s *Service) FromCoordinator(_ server.Client, req *kmsg.ShareFetchRequest, reply func(*kmsg.ShareFetchResponse)) {
	defer reply(req.ResponseKind().(*kmsg.ShareFetchResponse))
	if req.GroupID == nil {
		return
	}
	for _, t := range req.ForgottenTopicsData {
		for _, index := range t.Partitions {
			if p := s.loaded(*req.GroupID, election.PartitionID{Topic: t.TopicID, Index: index}); p != nil {
				p.invalidate()
			}
		}
	}
	x := &session{group: *req.GroupID, user: resumer, sessionless: true}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			_, _ = s.find(x, election.PartitionID{Topic: t.TopicID, Index: p.Partition}, true) // the coordinator asks again
		}
	}
}
