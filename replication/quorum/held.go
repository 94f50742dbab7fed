package quorum

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"
)

// A node that has no other member cannot start without writing, and cannot free space before it has started. So if its
// disk is full, it may hold writes in memory and report them to the Core as stored. They reach the disk later, in order.
// A crash before that undoes them, which no other node can notice. The caller of Open must ensure that nothing durable
// relies on them.

// maxHeldWrites bounds the memory of held writes. Further ones wait for space.
const maxHeldWrites = 1000

// errHeld ends the wait of a write that may be held.
var errHeld = errors.New("the write is held in memory")

// heldWrites are the writes that were reported to the Core as stored, but are only in memory.
type heldWrites struct {
	changed func(held bool) // see Options.OnHeld; nil: nothing is held
	alone   func() bool
	writes  []Write // owned by the goroutine that writes

	forbidden atomic.Bool                   // see Node.ForbidHolding
	stored    atomic.Pointer[chan struct{}] // closed when writes becomes empty; nil while writes is empty
}

// allows reports whether writes may be held.
func (h *heldWrites) allows(writes []Write) bool {
	return h.changed != nil && h.alone() && !h.forbidden.Load() && len(writes) <= maxHeldWrites && !slices.ContainsFunc(writes, mustBeStored)
}

// mustBeStored reports whether w must wait for space and may not be held.
func mustBeStored(w Write) bool {
	switch w.kind {
	case writeState, writeCommit, writeOwnSnapshot:
		return w.state.excluded != 0
	case writeBatch:
		_, changesMembers := changeInBatch(w.batch)
		return changesMembers
	}
	return true
}

// set replaces the held writes. The former ones that are not in writes must be durable by now.
func (h *heldWrites) set(writes []Write) {
	h.writes = writes
	switch stored := h.stored.Load(); {
	case stored == nil && len(writes) > 0:
		h.changed(true)
		h.stored.Store(new(make(chan struct{})))
	case stored != nil && len(writes) == 0:
		h.changed(false)
		h.stored.Store(nil)
		close(*stored)
	}
}

// retry returns a channel that says when to write the held writes again. It is nil if there are none.
func (h *heldWrites) retry() <-chan time.Time {
	if len(h.writes) == 0 {
		return nil
	}
	return time.After(retryInterval)
}

// Held returns nil if all committed batches are durable, and otherwise a channel that is closed once they are. See
// Options.OnHeld.
func (n *Node) Held() <-chan struct{} {
	stored := n.disk.held.stored.Load()
	if stored == nil {
		return nil
	}
	return *stored
}

// ForbidHolding makes all writes wait for space until the returned function is called. Calls must not overlap.
func (n *Node) ForbidHolding() (allow func()) {
	n.disk.held.forbidden.Store(true)
	return func() { n.disk.held.forbidden.Store(false) }
}
