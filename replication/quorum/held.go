package quorum

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"
)

// A node that is the only member of its quorum must write metadata in order to start, and can free disk space only once it runs.
// So if its disk is full, it may hold writes: it keeps them in memory and reports them as stored to the Core, the Raft state
// machine. They reach the disk later, in order. A crash before that undoes them, which no other node can notice. The caller of
// Open must ensure that nothing durable relies on them.

// maxHeldWrites bounds the memory of held writes. Further ones wait for space.
const maxHeldWrites = 1000

// errHeld is what storage.retry returns, instead of waiting for space, for a write that may be held.
var errHeld = errors.New("the write is held in memory")

// heldWrites are the writes that were reported to the Core as stored, but are only in memory.
type heldWrites struct {
	onHeld  func(held bool) // Options.OnHeld; nil if no write may ever be held
	isAlone func() bool     // reports whether the node has no other member or contact
	writes  []Write         // owned by the goroutine that writes

	forbidden  atomic.Bool                   // see Node.ForbidHolding
	allDurable atomic.Pointer[chan struct{}] // nil while nothing is held; the channel is closed when all held writes are durable
}

// allows reports whether writes may be held.
func (h *heldWrites) allows(writes []Write) bool {
	enabled := h.onHeld != nil && h.isAlone() && !h.forbidden.Load()
	return enabled && len(writes) <= maxHeldWrites && !slices.ContainsFunc(writes, mustWaitForSpace)
}

// mustWaitForSpace reports whether w must wait for space instead of being held. Batches, updates of the state file and the node's
// own snapshots may be held, with two exceptions: a batch with a membership change, and a state that excludes the node from
// ever using its log again.
func mustWaitForSpace(w Write) bool {
	switch w.kind {
	case writeState, writeCommit, writeOwnSnapshot:
		return w.state.excluded != notExcluded
	case writeBatch:
		_, changesMembers := changeInBatch(w.batch)
		return changesMembers
	}
	return true
}

// set replaces the held writes. Any write that was held before and is not in writes must be durable by now. When holding
// begins or ends, set calls onHeld and updates the channel that Node.Held returns.
func (h *heldWrites) set(writes []Write) {
	h.writes = writes
	allDurable := h.allDurable.Load()
	wasHolding := allDurable != nil
	switch {
	case !wasHolding && len(writes) > 0: // holding begins
		h.onHeld(true)
		h.allDurable.Store(new(make(chan struct{})))
	case wasHolding && len(writes) == 0: // holding ends
		h.onHeld(false)
		h.allDurable.Store(nil)
		close(*allDurable)
	}
}

// retryTimer returns a channel that fires when it is time to write the held writes again. It is nil if there are none.
func (h *heldWrites) retryTimer() <-chan time.Time {
	if len(h.writes) == 0 {
		return nil
	}
	return time.After(retryInterval)
}

// Held returns nil if all committed batches are durable, and otherwise a channel that is closed once they are. See
// Options.OnHeld.
func (n *Node) Held() <-chan struct{} {
	allDurable := n.storage.held.allDurable.Load()
	if allDurable == nil {
		return nil
	}
	return *allDurable
}

// ForbidHolding makes all writes wait for space until the returned function is called. It is for a caller whose proposal
// must be durable before it is applied. Calls must not overlap.
func (n *Node) ForbidHolding() (allow func()) {
	n.storage.held.forbidden.Store(true)
	return func() { n.storage.held.forbidden.Store(false) }
}
