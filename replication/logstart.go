package replication

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"millrace/net/wait"
	"millrace/replication/isr"
	"millrace/segment"
)

// DeleteRecords advances the leader's log start offset to offset, or to the high watermark if offset is -1. It stops at
// the first record that a hold keeps. (A hold marks records that its owner still needs; see segment.Log.Held.) It returns
// the new log start offset once that is durable on this broker. See AwaitLowWatermark for the followers.
func (p *Partition) DeleteRecords(offset int64) (int64, error) {
	const anyEpoch = -1
	if offset == -1 {
		offset = p.HighWatermark()
	}
	if offset > p.HighWatermark() {
		// The high watermark of a replica that does not lead may be behind, so an error about the role takes precedence.
		return -1, cmp.Or(p.CheckLeaderEpoch(anyEpoch), segment.ErrOffsetOutOfRange)
	}
	const allHolds = ""
	firstHeldOffset, _ := p.Log().Held(allHolds)
	offset = min(offset, firstHeldOffset)
	oldStart := p.LogStartOffset()
	if err := p.AdvanceLogStart(offset, anyEpoch); err != nil {
		return -1, err
	}
	if offset > oldStart {
		p.node.opts.Logger.Info("records deleted on request", "partition", p.String(), "below", offset)
	}
	return p.LogStartOffset(), nil
}

// AdvanceLogStart durably raises the log start offset to offset, which must not be above the high watermark. The replica
// must lead in the given epoch, or in any epoch if that is -1.
//
// A crash could lose the producer state of records that are deleted before they are flushed. AdvanceLogStart therefore
// waits up to a second for their flush, which a full disk can block. If the second passes, it deletes only the flushed
// records and returns context.DeadlineExceeded.
func (p *Partition) AdvanceLogStart(offset int64, epoch int32) error {
	// An offset above the high watermark ends the wait at once. advanceLocalStart refuses such an offset.
	flushedOrOutOfRange := func() bool { return offset <= p.Log().DurableOffset() || offset > p.HighWatermark() }
	const flushTimeout, pollInterval = time.Second, time.Millisecond
	if !wait.ForTrue(flushTimeout, pollInterval, flushedOrOutOfRange) {
		flushed := min(offset, p.Log().DurableOffset())
		err := p.AdvanceLogStart(flushed, epoch) // this call has no flush to wait for
		return cmp.Or(err, fmt.Errorf("flush the records of %s before %d: %w", p, offset, context.DeadlineExceeded))
	}
	// With tiered storage, the log start offset is in the metadata, and must be raised there first. Without tiered
	// storage, commitTieredLogStart does nothing.
	if err := p.commitTieredLogStart(offset, epoch); err != nil {
		return err
	}
	if err := p.advanceLocalStart(offset, epoch); err != nil {
		return err
	}
	return p.commitTieredLogStart(offset, epoch) // tiered storage may have been turned on meanwhile
}

// advanceLocalStart durably raises the start offset of the local log, and tells the replica's state machine, which
// informs the followers.
func (p *Partition) advanceLocalStart(offset int64, epoch int32) error {
	p.changes.startMu.Lock()
	defer p.changes.startMu.Unlock()
	if err := p.CheckLeaderEpoch(epoch); err != nil {
		return err
	}
	if offset < 0 || offset > p.HighWatermark() {
		return segment.ErrOffsetOutOfRange
	}
	if err := p.Log().AdvanceStartOffset(offset); err != nil {
		return fmt.Errorf("delete records of %s before %d: %w", p, offset, err)
	}
	p.logAdvanced()
	return nil
}

// KeptFrom returns the lowest offset that the leader keeps for a follower that is catching up, or math.MaxInt64 if there is
// no such follower. Automatic deletion, for example by retention, must not remove the records at or above that offset. A
// user's DeleteRecords may remove them. Records are no longer kept for a follower that has lagged for twice
// replica.lag.time.max.ms. KeptFrom takes no lock.
func (p *Partition) KeptFrom() int64 { return p.keptFrom.Load() }

// AwaitLowWatermark waits until the low watermark, which is the least log start offset in the ISR, has reached offset,
// and returns it. It returns isr.ErrNotLeader as soon as the replica does not lead, and the context's error if the
// context ends first.
func (p *Partition) AwaitLowWatermark(ctx context.Context, offset int64) (low int64, err error) {
	p.addLowWatermarkWaiters(1)
	defer p.addLowWatermarkWaiters(-1)
	var followers []isr.FollowerStatus
	err = p.awaitAsLeader(ctx, p.LeaderEpoch(), func() bool {
		low = p.Log().LogStartOffset()
		const anyTime = 0 // the time affects only FollowerStatus.Lag, which is not used here
		followers = p.replica.Followers(followers[:0], anyTime)
		for _, f := range followers {
			if f.InSync {
				low = min(low, f.LogStartOffset)
			}
		}
		return low >= offset
	})
	if err != nil {
		return -1, err
	}
	// low covers only the local logs. With tiered storage, the partition can begin at a lower offset, in the remote store.
	return min(low, p.LogStartOffset()), nil
}

// addLowWatermarkWaiters adds delta to the number of AwaitLowWatermark calls in progress. While that number is positive, every
// event wakes the goroutines that watch the partition. A follower's report of its log start offset would not wake them otherwise.
func (p *Partition) addLowWatermarkWaiters(delta int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiters.awaitingFollowers += delta
}

// logStartRetryDelay is the pause after a log start offset could not be written.
const logStartRetryDelay = time.Second

// logStartSync is the state of a follower whose log start offset is higher in memory than on disk.
type logStartSync struct {
	durableOffset int64 // the log start offset that is on disk so far
}

// followLogStart raises the log start offset in memory, and writes it in the background. p.mu must be held.
//
// Its main caller is a follower that adopts its leader's offset. The leader acknowledges DeleteRecords once its followers
// have reported the new offset, and no crash may undo that. Until the write has ended, the follower therefore reports the
// earlier offset, which p.unsyncedStart holds.
func (p *Partition) followLogStart(offset int64) {
	oldStart := p.Log().LogStartOffset()
	if err := p.Log().AdvanceStartOffsetAsFollower(offset); err != nil {
		p.waiters.callLater(func() { p.logFailure(slog.LevelWarn, "failed to adopt the leader's log start offset", err) })
		return
	}
	if p.unsyncedStart == nil { // otherwise a write is under way, and syncLogStart will notice the higher offset
		p.unsyncedStart = &logStartSync{durableOffset: oldStart}
		p.queueStartSync()
	}
}

func (p *Partition) queueStartSync() { p.node.workers.submit(p.Log().Dir(), p.syncLogStart) }

// syncLogStart runs on a worker. It writes the log start offset, and queues itself again if that has failed or the offset
// has risen meanwhile.
func (p *Partition) syncLogStart() {
	durable, err := p.Log().SyncStartOffset()
	p.mu.Lock()
	defer p.unlock() // releases p.mu, and then runs the callbacks that were queued under it
	switch {
	case p.life != running:
		p.unsyncedStart = nil
	case err != nil: // the log dir reports the error itself
		time.AfterFunc(logStartRetryDelay, p.queueStartSync)
	case durable < p.Log().LogStartOffset():
		p.unsyncedStart.durableOffset = durable
		p.queueStartSync()
	default:
		p.unsyncedStart = nil
	}
	// Tell the replica's state machine, so that a follower reports the offset that is durable now.
	e := p.newEvent()
	p.act(e, p.replica.LogAdvanced(e.actions, e.now))
}
