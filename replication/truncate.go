package replication

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"millrace/replication/isr"
	"millrace/segment/vfs"
)

// maxProducerRequests bounds the connections on which a node asks leaders for their producers.
const maxProducerRequests = 16

// cut is a truncation or a restart of a log whose replica does not lead.
type cut struct {
	kind   isr.ActionKind // Truncate, Restart, or one of the discards
	offset int64
	cause  isr.MessageKind // the leader's answer that made the cut necessary, if any
	leader int32
	lost   int64 // the committed offsets that an unclean election has given up
	// ordered is set while isr.PartitionState.CutTo is.
	ordered bool
	// For a Restart: see segment.Log.RestartWith, and whether it is part of an isr.Restore, which reports it.
	producers []byte
	restores  bool
}

// startCut queues a truncation or restart. p.mu must be held.
func (p *Partition) startCut(a *isr.Action, e *event) {
	s := p.replica.State()
	c := cut{kind: a.Kind, offset: a.Offset, cause: e.cause, leader: s.Leader, lost: a.Lost, ordered: s.CutTo != nil}
	if a.Kind == isr.Restart && a.Offset > 0 {
		go p.restartAsFollower(c, s.LeaderEpoch)
		return
	}
	p.node.workers.submit(p.Log().Dir(), func() { p.logOperationDone(p.cutLog(c)) })
}

// restartAsFollower asks the leader for the producers of the deleted records, without which the replica could not recognize their
// retries. It occupies a worker only after the answer.
func (p *Partition) restartAsFollower(c cut, epoch isr.LeaderEpoch) {
	ctx, cancel := p.whileStatus(newStatus(isr.Follower, epoch))
	defer cancel()
	err := p.node.repairs.producerRequests.Acquire(ctx, 1)
	if err == nil {
		c.producers, err = p.askLeader(ctx, c.leader, c.offset, wantProducers)
		p.node.repairs.producerRequests.Release(1)
	}
	if err != nil {
		if ctx.Err() == nil {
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

// makeRoomForProducers discards the old records if the leader's producer snapshot does not fit on the disk. The next attempt stores
// the snapshot. The replica must not be elected in between, so a member of the ISR or ELR first only asks to be removed from them.
func (p *Partition) makeRoomForProducers(c cut) {
	p.mu.Lock()
	eligible := p.replica.Eligible()
	p.mu.Unlock()
	if !eligible {
		c.producers = nil
		_ = p.cutLog(c)
		return
	}
	ctx, cancel := context.WithTimeout(p.node.repairs.ctx, time.Second) // this occupies a worker
	defer cancel()
	_ = p.giveUpEligibility(ctx)
}

func (p *Partition) cutLog(c cut) (err error) {
	p.changes.lock()
	defer p.changes.unlock()
	if p.Role() == isr.Stopped {
		return isr.ErrNotLeader
	}
	current := p.log.Load()
	log := current.Log
	start, end := log.LogStartOffset(), log.LogEndOffset()
	if c.kind == isr.Truncate && (c.lost > 0 || c.ordered) && log.MayBeCompactedFrom(c.offset) {
		c.kind, c.offset = isr.Restart, 0 // the rest of the log may lack the records that the removed ones had replaced
	}
	switch c.kind {
	case isr.Restart:
		err = log.RestartWith(c.offset, c.producers)
	case isr.DiscardDamaged, isr.DiscardCorrupt:
		log.MarkDamaged(c.offset)
		err = log.DiscardDamaged()
	default:
		err = log.Truncate(c.offset)
	}
	if now := log.LogEndOffset(); current.reported.Load() > now {
		current.reported.Store(now)
	}
	if c.kind == isr.Truncate && c.offset >= end && err == nil {
		return nil // no record was removed
	}
	p.changes.truncations.Add(1)
	if now := log.LogEndOffset(); p.purged.Load() > now { // other records will get the offsets from there on
		p.purged.Store(now)
	}
	if err == nil && !c.restores && (c.kind != isr.Restart || start < end || c.offset < start) {
		p.logCut(c, start, end)
	} else if err != nil && p.Role() != isr.Stopped {
		p.logFailure(slog.LevelWarn, "failed to truncate the log; retrying", err)
	}
	return err
}

// logCut logs the cut of a log that had the offsets from start to end.
func (p *Partition) logCut(c cut, start, end int64) {
	level, msg, reason := slog.LevelInfo, "truncated the log", "the log has diverged from the leader's"
	if c.kind == isr.Restart {
		msg = "discarded the log to continue at the leader's log start offset"
	}
	switch {
	case c.ordered:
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
	if c.lost > 0 && !c.ordered {
		level, args = slog.LevelError, append(args, "committed_offsets_removed", c.lost)
	}
	p.node.opts.Logger.Log(context.Background(), level, msg, args...)
}

// logConflict carries out isr.KeepCommitted. p.mu must be held.
func (p *Partition) logConflict(a *isr.Action) {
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

// UncleanEpoch returns the leader epoch that began with the latest unclean election, or 0. What was known about an offset in
// an earlier epoch may concern a record that is lost; see ReusedFrom.
func (p *Partition) UncleanEpoch() int32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return int32(p.replica.State().UncleanEpoch)
}

// ReusedFrom returns the first offset whose record, now or in future, the leader of an earlier epoch cannot have had. The result is at
// least the log start offset. ReusedFrom may wait for the remote store, and fails unless the replica leads in the epoch current.
func (p *Partition) ReusedFrom(earlier, current int32) (int64, error) {
	_, end, err := p.findEpochEnd(earlier)
	return max(end, p.LogStartOffset()), cmp.Or(err, p.CheckLeaderEpoch(current))
}

// acceptDamage clears the mark of a damaged log that has become the leader's. If that fails, the next start reports the
// log as damaged again.
func (p *Partition) acceptDamage() {
	offset, damaged := p.Log().FirstDamagedOffset()
	if damaged && !p.Log().Corrupt() {
		p.lostFrom.Store(&offset)
		p.node.corruptionLog.log(p.node.opts.Logger, slog.LevelError, "leading with a log that may have lost acknowledged records",
			"partition", p.String(), "from_offset", offset)
	}
	if err := p.Log().ClearDamage(); err != nil && p.Role() != isr.Stopped {
		p.logFailure(slog.LevelWarn, "failed to clear the mark of a damaged log", err)
	}
}

// LostFrom reports whether the replica has become the leader, since it was opened, with a log that may have lost records
// from the returned offset on. Records that are still in the log and unreadable make it Corrupt instead.
func (p *Partition) LostFrom() (offset int64, lost bool) {
	from := p.lostFrom.Load()
	if from == nil {
		return 0, false
	}
	return *from, true
}
