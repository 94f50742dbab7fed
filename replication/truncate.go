package replication

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"millrace/replication/isr"
	"millrace/segment/vfs"
)

// This file removes records from a log at its replica's request, mostly on a follower whose log does not match the
// leader's. It also has the methods that tell other packages about records that were, or may have been, lost.

// maxProducerRequests bounds the connections on which a node asks leaders for their producer state.
const maxProducerRequests = 16

// cut is a removal of records from a log whose replica does not lead. There are five kinds:
//   - Truncate removes the records from offset on.
//   - Restart discards all records, and makes the log begin at offset.
//   - DiscardDamaged and DiscardCorrupt truncate the log where records may be missing or cannot be read, so that the follower
//     copies them again.
//   - DiscardCopy removes all records of a compacted log that must be copied again from its start.
//
// The replica's requests for the first two go to startCut, and those for the other three to startDiscard (discard.go). Both
// have cutLog carry out the cut on a worker, a goroutine of the node that may wait for a disk.
type cut struct {
	kind        isr.ActionKind
	offset      int64
	cause       isr.MessageKind // the leader's answer that made the cut necessary, if any; only for the log message
	leader      int32           // the broker that leads
	lostOffsets int64           // the number of committed offsets that an unclean election has given up
	// forFailback is set during a failback, in which a topic goes back to mirroring a topic of another cluster. An operator
	// has then given up the end of the log, committed or not; see isr.PartitionState.CutTo.
	forFailback bool

	// Only for a Restart.
	producers  []byte // the leader's producer state; see segment.Log.RestartWith
	forRestore bool   // the restart is part of a restore from tiered storage, which writes its own log message
}

// startCut starts a truncation or restart in the background. Its end is reported to the replica with logOperationDone, and
// after an error the replica asks again. p.mu must be held.
func (p *Partition) startCut(a *isr.Action, e *event) {
	s := p.replica.State()
	c := cut{kind: a.Kind, offset: a.Offset, cause: e.cause, leader: s.Leader, lostOffsets: a.Lost, forFailback: s.CutTo != nil}
	// A log that restarts above offset 0 needs the producer state of the records before it.
	if a.Kind == isr.Restart && a.Offset > 0 {
		go p.restartAsFollower(c, s.LeaderEpoch)
		return
	}
	p.node.workers.submit(p.Log().Dir(), func() { p.logOperationDone(p.cutLog(c)) })
}

// restartAsFollower restarts a follower's log at c.offset. It first asks the leader for the producer state below that
// offset, without which the replica could not recognize the retries of those producers. It runs on its own
// goroutine, so that none of the node's workers waits for the answer.
func (p *Partition) restartAsFollower(c cut, epoch isr.LeaderEpoch) {
	ctx, cancel := p.contextWhileStatus(newStatus(isr.Follower, epoch)) // ends when the role or the leader epoch changes
	defer cancel()
	err := p.node.repairs.producerRequestSlots.Acquire(ctx, 1)
	if err == nil {
		c.producers, err = p.askLeader(ctx, c.leader, c.offset, wantProducers)
		p.node.repairs.producerRequestSlots.Release(1)
	}
	if err != nil {
		if ctx.Err() == nil { // a change of the role or a shutdown is not worth a warning
			p.logFailure(slog.LevelWarn, "failed to begin the log at the leader's log start offset; retrying", err)
		}
		p.logOperationDone(err)
		return
	}
	p.node.workers.submit(p.Log().Dir(), func() {
		err := p.cutLog(c)
		if vfs.IsNoSpace(err) {
			p.makeRoomForProducers(c)
		}
		p.logOperationDone(err)
	})
}

// makeRoomForProducers is called when a restart has failed because the leader's producer state does not fit on the disk.
// It frees space by restarting the log without that state, so that the replica's next attempt can store it.
//
// The replica must not be elected while it lacks the state. So if it is eligible, as a member of the ISR or the ELR, this
// call only asks the controller to remove it, and a later call frees the space. Errors are ignored, because the restart is
// retried anyway.
func (p *Partition) makeRoomForProducers(c cut) {
	p.mu.Lock()
	eligible := p.replica.Eligible()
	p.mu.Unlock()
	if !eligible {
		c.producers = nil
		_ = p.cutLog(c)
		return
	}
	ctx, cancel := context.WithTimeout(p.node.repairs.ctx, time.Second) // short, because the wait occupies a worker
	defer cancel()
	_ = p.giveUpEligibility(ctx)
}

// cutLog truncates or restarts the log, and waits for the disk. p.mu must not be held.
func (p *Partition) cutLog(c cut) (err error) {
	p.changes.lock()
	defer p.changes.unlock()
	if p.Role() == isr.Stopped {
		return isr.ErrNotLeader
	}
	current := p.log.Load()
	log := current.Log
	start, end := log.LogStartOffset(), log.LogEndOffset()

	// 1. Cut the log.
	removesCommitted := c.lostOffsets > 0 || c.forFailback
	if c.kind == isr.Truncate && removesCommitted && log.MayBeCompactedFrom(c.offset) {
		// Compaction may have removed a key's older record in favor of one that is truncated now. The remaining log would
		// lack that key, so all of it is discarded.
		c.kind = isr.Restart
		c.offset = 0
	}
	switch c.kind {
	case isr.Restart:
		err = log.RestartWith(c.offset, c.producers)
	case isr.DiscardDamaged, isr.DiscardCorrupt:
		log.MarkDamaged(c.offset) // DiscardDamaged cuts at the first damaged offset
		err = log.DiscardDamaged()
	default: // Truncate and DiscardCopy
		err = log.Truncate(c.offset)
	}

	// 2. Correct the state that refers to the removed records. Do so even after an error, which may have left a partial cut.
	// The log has reported the records below current.reportedOffset as written, so that offset must not exceed the new end.
	if newEnd := log.LogEndOffset(); current.reportedOffset.Load() > newEnd {
		current.reportedOffset.Store(newEnd)
	}
	if c.kind == isr.Truncate && c.offset >= end && err == nil {
		return nil // no record was removed
	}
	p.changes.truncations.Add(1) // invalidates the copies of the log that are being made
	// A queue is a topic that deletes its consumed records. Its records below p.purgeOffset count as purged. New records will
	// reuse the removed offsets, and must not count as purged.
	if newEnd := log.LogEndOffset(); p.purgeOffset.Load() > newEnd {
		p.purgeOffset.Store(newEnd)
	}

	// 3. Write the log message.
	if err != nil {
		if p.Role() != isr.Stopped {
			p.logFailure(slog.LevelWarn, "failed to truncate the log; retrying", err)
		}
		return err
	}
	// Log the cut, unless it has only moved an empty log forward, or is part of a restore, which has its own message.
	wasEmpty := start >= end
	onlyAdvancesEmptyLog := c.kind == isr.Restart && wasEmpty && c.offset >= start
	if !onlyAdvancesEmptyLog && !c.forRestore {
		p.reportCut(c, start, end)
	}
	return nil
}

// reportCut writes the log message for a cut. start and end are the log's offsets before the cut. The message is an error if
// an unclean election has cost committed records.
func (p *Partition) reportCut(c cut, start, end int64) {
	level := slog.LevelInfo
	msg := "truncated the log"
	reason := "the log has diverged from the leader's"
	if c.kind == isr.Restart {
		msg = "discarded the log to continue at the leader's log start offset"
	}
	switch {
	case c.forFailback:
		reason = "an operator has given up the end of the log"
	case c.kind == isr.DiscardDamaged || c.kind == isr.DiscardCorrupt:
		reason = "the log is damaged"
	case c.kind == isr.DiscardCopy:
		reason = "the copy of a compacted partition must start again"
	case c.cause == isr.OutOfRange:
		reason = "the log is outside the leader's range of offsets"
	}
	offset := p.LogEndOffset()
	args := []any{
		"partition", p.String(), "offset", offset, "old_log_start_offset", start, "old_log_end_offset", end,
		"leader", c.leader, "reason", reason,
	}
	if c.lostOffsets > 0 && !c.forFailback {
		level = slog.LevelError
		args = append(args, "committed_offsets_removed", c.lostOffsets)
	}
	p.node.opts.Logger.Log(context.Background(), level, msg, args...)
}

// reportConflict carries out isr.KeepCommitted: it logs that the leader lacks committed records, which this follower keeps
// because no unclean election has given them up. p.mu must be held.
func (p *Partition) reportConflict(a *isr.Action) {
	args := []any{"partition", p.String(), "leader", p.replica.State().Leader, "offset", a.Offset, "committed_offsets", a.Lost}
	p.waiters.callLater(func() {
		p.node.conflictLog.log(p.node.opts.Logger, slog.LevelError,
			"the leader lacks committed records; this replica keeps them and stays out of sync", args...)
	})
}

// Conflicts reports whether the replica refuses to follow a leader that lacks committed records.
func (p *Partition) Conflicts() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.replica.Conflicts()
}

// UncleanEpoch returns the leader epoch that began with the latest unclean election, or 0. An offset that a group has
// stored in an earlier epoch may refer to a record that is lost; see ReusedFrom.
func (p *Partition) UncleanEpoch() int32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return int32(p.replica.State().UncleanEpoch)
}

// ReusedFrom returns the first offset that an unclean election may have given to another record since earlierEpoch. For
// example, if epoch 5 ends at offset 100 in this log, then what a group consumed from offset 100 on in epoch 5 is not what
// the log holds there now. A queue, which deletes the records that its group has consumed, moves the group back to that offset.
//
// The result is at least the log start offset. ReusedFrom may wait for the remote store, and fails unless the replica
// leads in currentEpoch.
func (p *Partition) ReusedFrom(earlierEpoch, currentEpoch int32) (int64, error) {
	_, end, err := p.findEpochEnd(earlierEpoch)
	offset := max(end, p.LogStartOffset())
	leaderErr := p.CheckLeaderEpoch(currentEpoch)
	return offset, cmp.Or(err, leaderErr)
}

// acceptDamage runs on a worker when a replica leads although its log is marked as damaged, which means that it may lack
// records. No better log exists then, so acceptDamage clears the mark. If that fails, the next start reports the log as
// damaged again.
func (p *Partition) acceptDamage() {
	offset, damaged := p.Log().FirstDamagedOffset()
	// Corrupt records can still be repaired from another replica, so they are not reported as lost.
	if damaged && !p.Log().Corrupt() {
		p.lostFrom.Store(&offset)
		p.node.corruptionLog.log(p.node.opts.Logger, slog.LevelError, "leading with a log that may have lost acknowledged records",
			"partition", p.String(), "from_offset", offset)
	}
	if err := p.Log().ClearDamage(); err != nil && p.Role() != isr.Stopped {
		p.logFailure(slog.LevelWarn, "failed to clear the mark of a damaged log", err)
	}
}

// LostFrom reports whether the replica has, since it was opened, become the leader with a log that may have lost records.
// offset is the first offset that may be lost. Records that are still in the log but cannot be read do not count as lost;
// see segment.Log.Corrupt.
func (p *Partition) LostFrom() (offset int64, lost bool) {
	from := p.lostFrom.Load()
	if from == nil {
		return 0, false
	}
	return *from, true
}
