package replication

import (
	"context"
	"log/slog"

	"millrace/replication/isr"
)

// cut is a truncation or a restart of a follower's log.
type cut struct {
	kind      isr.ActionKind // Truncate or Restart
	offset    int64
	cause     isr.MessageKind // the leader's answer, or 0 if only an unused leader epoch is removed
	leader    int32
	committed int64 // the follower's high watermark before the answer
}

// startCut queues a truncation or restart. p.mu must be held.
func (p *Partition) startCut(c cut) {
	p.node.workers.submit(p.Log().Dir(), func() { p.logOperationDone(p.cutLog(c)) })
}

func (p *Partition) cutLog(c cut) (err error) {
	p.changes.lock()
	defer p.changes.unlock()
	if p.Role() == isr.Stopped {
		return isr.ErrNotLeader
	}
	log := p.log.Load()
	start, end := log.LogStartOffset(), log.LogEndOffset()
	if c.kind == isr.Restart {
		err = log.Restart(c.offset)
	} else {
		err = log.Truncate(c.offset)
	}
	log.reported.Store(0)
	if c.kind == isr.Truncate && c.offset >= end && err == nil {
		return nil // no record was removed
	}
	p.changes.truncations.Add(1)
	if err == nil {
		p.logCut(c, start, end)
	} else if p.Role() != isr.Stopped {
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
	if c.cause == isr.OutOfRange {
		reason = "the log is outside the leader's range of offsets"
	}
	args := []any{
		"partition", p.String(), "offset", c.offset, "old_log_start_offset", start, "old_log_end_offset", end,
		"leader", c.leader, "reason", reason,
	}
	// Committed records below the leader's log start offset were deleted on purpose.
	if lost := c.committed - max(c.offset, start); lost > 0 {
		level, args = slog.LevelWarn, append(args, "committed_offsets_removed", lost)
	}
	p.node.opts.Logger.Log(context.Background(), level, msg, args...)
}
