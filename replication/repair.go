package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/semaphore"

	"millrace/net/wait"
	"millrace/replication/isr"
	"millrace/segment"
)

// A corrupt log is repaired by patches: a goroutine fetches the batches of each unreadable range from another replica, and
// overwrites the range with them. After each attempt it reports one of three states to the replica's state machine:
//
//   - isr.Intact: the repair is over.
//   - isr.Patching: the goroutine will try again.
//   - isr.Unpatchable: no patch can succeed. A follower then discards its records and copies them from the leader again
//     (discard.go).

const (
	// maxPatchBytes and maxPatches bound the memory that a node uses for patches: the size of one, and how many run at a
	// time. A larger range is discarded and copied again.
	maxPatchBytes = 32 << 20
	maxPatches    = 2
)

// repairBackoff is the growing pause between two attempts to repair a log.
var repairBackoff = wait.Backoff{First: 50 * time.Millisecond, Max: 2 * time.Second}

// repairs holds the limits and the context that all repairs of a node share. It also limits two other kinds of
// background work: restores from tiered storage, and a follower's requests for the leader's producer state.
type repairs struct {
	ctx    context.Context // ends when the node is closed
	cancel context.CancelFunc

	patchSlots           *semaphore.Weighted // admits maxPatches patches at a time
	restoreSlots         *semaphore.Weighted // admits maxRestores restores at a time
	producerRequestSlots *semaphore.Weighted // admits maxProducerRequests requests at a time
	patchLimitBytes      int64               // the largest patch: maxPatchBytes, or less under a memory limit

	patchedRanges, discardedLogs atomic.Int64 // for Stats
}

// newRepairs returns repairs whose patches take at most memoryBytes together. If memoryBytes is 0, only maxPatchBytes limits
// them.
func newRepairs(memoryBytes int64) *repairs {
	r := &repairs{patchSlots: semaphore.NewWeighted(maxPatches), restoreSlots: semaphore.NewWeighted(maxRestores)}
	r.producerRequestSlots = semaphore.NewWeighted(maxProducerRequests)
	r.patchLimitBytes = min(cmp.Or(memoryBytes/maxPatches, maxPatchBytes), maxPatchBytes)
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r
}

// Corrupt reports whether a repair is under way, because the log has records that it cannot read. It takes no lock.
func (p *Partition) Corrupt() bool { return p.corrupt.Load() }

// onCorrupt is called by a log that has become corrupt. It ignores a log that is not the partition's current one, which
// can happen while a Swap replaces the log.
func (p *Partition) onCorrupt(l *partitionLog) {
	p.mu.Lock()
	defer p.unlock() // releases p.mu, and then runs the callbacks that were queued under it
	if p.log.Load() == l {
		p.startRepair()
	}
}

// startRepair starts the repair of a corrupt log, unless that is under way. p.mu must be held.
func (p *Partition) startRepair() {
	underWay := p.Corrupt()
	if underWay || !p.Log().Corrupt() {
		return
	}
	p.setCorruption(isr.Patching)
	if notify := p.node.opts.OnFault; notify != nil {
		p.waiters.callLater(notify)
	}
	go p.repair()
}

// setCorruption publishes the state of the repair, and tells the replica. p.mu must be held.
func (p *Partition) setCorruption(c isr.Corruption) {
	p.corrupt.Store(c != isr.Intact)
	e := p.newEvent()
	p.act(e, p.replica.SetCorruption(e.actions, e.now, c))
}

// repair runs until the log is intact, or the replica is closed. It polls, because many things can end the corruption
// or make a patch possible: a scrub, a truncation, retention, or a broker that returns.
func (p *Partition) repair() {
	lastLogged := "" // the text of the last error that was logged
	for attempt := 0; ; attempt++ {
		pause := repairBackoff.Delay(attempt)
		state, err := p.patchAll()
		// Log an error only when the pauses have reached their maximum, and not twice in a row.
		keepsFailing := err != nil && state == isr.Patching && pause == repairBackoff.Max
		if keepsFailing && err.Error() != lastLogged {
			lastLogged = err.Error()
			p.logFailure(slog.LevelError, "failed to repair a corrupt replica; retrying", err)
		}
		if over := p.endAttempt(state); over {
			return
		}
		if !wait.Sleep(p.node.repairs.ctx.Done(), pause) {
			return // the node is closed
		}
	}
}

// endAttempt tells the replica the outcome of an attempt, and reports whether the repair is over.
func (p *Partition) endAttempt(state isr.Corruption) (over bool) {
	p.mu.Lock()
	defer p.unlock()
	if !p.Log().Corrupt() {
		state = isr.Intact
	}
	p.setCorruption(state)
	return state == isr.Intact || p.life == closed
}

// patchAll tries to patch each corrupt range. state is what to tell the replica if the log is still corrupt afterwards.
// firstErr holds the errors of the first range that no replica could supply.
func (p *Partition) patchAll() (state isr.Corruption, firstErr error) {
	state = isr.Patching
	s := p.State()
	log := p.Log()
	if len(s.Replicas) < 2 { // there is no other replica to read from
		return state, nil
	}
	isFollower := s.Leader != isr.NoLeader && s.Leader != p.node.opts.ID
	if log.Damaged() && isFollower {
		// A damaged log was already corrupt when it was opened. Recovery has derived the log's state without the
		// corrupt batches, and a patch would not correct that state.
		return isr.Unpatchable, nil
	}
	// List the other replicas, each once. The leader and the ISR come first, because they are the most likely to answer.
	var sources []int32
	for _, id := range slices.Concat([]int32{s.Leader}, s.ISR, s.Replicas) {
		if id != isr.NoLeader && id != p.node.opts.ID && !slices.Contains(sources, id) {
			sources = append(sources, id)
		}
	}
	for _, r := range log.CorruptRanges() {
		unpatchable, err := p.patchFromAny(log, r, sources, s.Leader)
		if unpatchable {
			state = isr.Unpatchable
		}
		if firstErr == nil {
			firstErr = err
		}
	}
	return state, firstErr
}

// patchFromAny tries to patch r from each of the sources, until one succeeds. If all fail, it reports whether r is
// unpatchable, and returns their errors. Only the leader's error can make r unpatchable, because a follower that discards its
// records copies them from the leader.
func (p *Partition) patchFromAny(log *segment.Log, r segment.CorruptRange, sources []int32, leader int32) (bool, error) {
	var failures []error
	unpatchable := false
	for _, source := range sources {
		err := p.patch(log, r, source)
		if err == nil {
			return false, nil
		}
		failures = append(failures, fmt.Errorf("offsets %d to %d from broker %d: %w", r.FromOffset, r.ToOffset-1, source, err))
		if source == leader && cannotPatch(err) {
			unpatchable = true
		}
	}
	return unpatchable, errors.Join(failures...)
}

// cannotPatch reports whether another attempt with the same source would fail too. That includes EIO: a disk that
// refuses to overwrite the range may still accept the records in another place, after the log has discarded them.
func cannotPatch(err error) bool {
	return errors.Is(err, segment.ErrPatchMismatch) || errors.Is(err, syscall.EIO)
}

// patch overwrites one corrupt range with the batches of the broker source. The batches must fill the range exactly. If
// they do not, or if the range is too large to hold in memory, the error is segment.ErrPatchMismatch.
func (p *Partition) patch(log *segment.Log, r segment.CorruptRange, source int32) error {
	repairs := p.node.repairs
	size := r.To - r.From // in bytes; From and To are file positions
	if size > repairs.patchLimitBytes {
		return fmt.Errorf("%w: the range has %d bytes", segment.ErrPatchMismatch, size)
	}
	if err := repairs.patchSlots.Acquire(repairs.ctx, 1); err != nil {
		return err
	}
	defer repairs.patchSlots.Release(1)
	var batches []byte
	reachedOffset, err := p.readReplica(repairs.ctx, source, r.FromOffset, r.ToOffset, func(more []byte) error {
		batches = append(batches, more...)
		if int64(len(batches)) > size {
			return fmt.Errorf("%w: more than %d bytes", segment.ErrPatchMismatch, size)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if reachedOffset < r.ToOffset {
		return fmt.Errorf("its log ends at offset %d", reachedOffset)
	}
	if err := log.Patch(r, batches); err != nil {
		return err
	}
	repairs.patchedRanges.Add(1)
	p.node.corruptionLog.log(p.node.opts.Logger, slog.LevelInfo, "repaired a corrupt range from another replica",
		"partition", p.String(), "from_offset", r.FromOffset, "to_offset", r.ToOffset, "bytes", size, "source", source)
	return nil
}
