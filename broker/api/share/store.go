package share

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/share/window"
)

// storeState is a share partition's progress in storing its window.
type storeState struct {
	stateEpoch int32
	start      int64     // the start offset that the coordinator has confirmed
	confirmed  time.Time // when a read or a write has last shown that the stored state is that of the window
	stopped    bool      // no further write may start; see MoveBack

	// These channels are closed when a write has succeeded. writing belongs to the write in flight. next belongs to the
	// write after it, and is nil unless a request waits for that.
	writing, next chan struct{}
}

// stored returns a channel that is closed when the window's present state is durable, or nil if it is already. The
// channel is never closed if the partition is closed first. partition.mu must be held.
func (p *partition) stored() <-chan struct{} {
	p.startWrite()
	if !p.windows.Changed() {
		return p.store.writing
	}
	if p.store.next == nil {
		p.store.next = make(chan struct{})
	}
	return p.store.next
}

// startWrite sends the window's changes to the coordinator, unless a write is in flight. partition.mu must be held.
func (p *partition) startWrite() {
	if p.store.writing != nil || p.store.stopped || !p.windows.Changed() {
		return
	}
	if p.store.writing, p.store.next = p.store.next, nil; p.store.writing == nil {
		p.store.writing = make(chan struct{})
	}
	updates := p.windows.TakeUpdates()
	state := stateChange(updates)
	state.StateEpoch, state.LeaderEpoch = p.store.stateEpoch, p.leaderEpoch
	state.Outcomes = p.takeOutcomes()
	p.s.counters.writes.Add(1)
	p.s.opts.Store.Write(p.key, state, func(refusal *kerr.Error) {
		if refusal != nil {
			p.storeFailed("write", refusal)
			return
		}
		p.update(func(*window.Set) { p.written(state.StartOffset, updates) })
	})
}

// written ends the write in flight. partition.mu must be held.
func (p *partition) written(start int64, updates []window.Update) {
	close(p.store.writing)
	p.store.writing, p.store.start, p.store.confirmed = nil, start, time.Now()
	p.windows.Written()
	if p.phase == loading {
		p.activate()
	}
	p.queueDeadLetters(archiving(updates))
	if p.s.opts.Stored != nil {
		p.s.opts.Stored(p.replica)
	}
}

// errStateFull is not POLICY_VIOLATION, because it also ends fetches, and clients do not expect that code from a fetch.
var errStateFull = &kerr.Error{
	Code: kerr.UnknownServerError.Code, Message: kerr.UnknownServerError.Message,
	Description: "the group's owner has used up its share of share.coordinator.state.max.bytes; records will be delivered again",
}

// errUninitialized means that the group has no state for the partition. Share consumers get it as Kafka sends it.
var errUninitialized = &kerr.Error{Code: kerr.UnknownServerError.Code, Message: kerr.UnknownServerError.Message, Description: ErrNoState.Error()}

// storeFailed closes the partition after the coordinator has refused an operation, or could not be reached.
func (p *partition) storeFailed(operation string, refusal *kerr.Error) {
	if p.err() != nil {
		return
	}
	cause, level := refusal, slog.LevelWarn
	switch refusal {
	case kerr.FencedLeaderEpoch, kerr.FencedStateEpoch:
		cause, level = kerr.NotLeaderForPartition, slog.LevelInfo
	case kerr.InvalidRequest: // the group has no state for the partition, which any client can cause
		cause, level = errUninitialized, slog.LevelDebug
	case kerr.PolicyViolation: // the coordinator logs it
		cause, level = errStateFull, slog.LevelDebug
	case kerr.CoordinatorNotAvailable, kerr.UnknownTopicOrPartition:
	default:
		cause = kerr.UnknownServerError
	}
	p.s.counters.storeFailures.Add(1)
	p.s.opts.Logger.Log(context.Background(), level, "closed share partition; its unacknowledged records will be delivered again",
		"group", p.key.Group, "partition", p.replica, "operation", operation, "err", refusal.Message)
	p.close(cause)
}
