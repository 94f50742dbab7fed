package replication

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"millrace/net/wait"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// A follower sometimes discards records in order to copy them from the leader again. Its state machine, the isr.Replica,
// asks for that with one of three actions:
//
//   - DiscardDamaged: recovery has found that the log may lack records.
//   - DiscardCorrupt: the log has an unreadable range, which cannot be repaired with another replica's batches.
//   - DiscardCopy: the log is intact but compacted, and must be copied again from its start. If the follower went on
//     appending to it, it could end up with other keys than the leader's log.
//
// The follower may have the last good copy of the records, so it discards nothing until the leader has verified its own.

// startDiscard starts one of the three actions, and reports its end to the replica with logOperationDone. After an error
// the replica asks again. The action first waits for other brokers, on a goroutine of its own, and takes a worker only for
// the truncation itself. p.mu must be held.
func (p *Partition) startDiscard(kind isr.ActionKind) {
	s := p.replica.State()
	c := cut{kind: kind, leader: s.Leader} // the truncation to carry out; its offset is set below
	following := newStatus(isr.Follower, s.LeaderEpoch)
	go func() {
		ctx, cancel := p.contextWhileStatus(following)
		defer cancel()
		var err error
		c.offset, err = p.prepareDiscard(ctx, kind, s.Leader)
		// The leader's verification counts only if the replica still follows in the same leader epoch.
		if err == nil && p.loadStatus() != following {
			err = isr.ErrFencedLeaderEpoch
		}
		if err != nil {
			if ctx.Err() == nil { // a change of the role or a shutdown is not worth a warning
				p.logFailure(slog.LevelWarn, "keeping a damaged log until the leader has verified its own; retrying", err)
			}
			p.logOperationDone(err)
			return
		}
		p.node.workers.submit(p.Log().Dir(), func() {
			err := p.cutLog(c)
			if err == nil && kind != isr.DiscardCopy { // the statistic counts only repairs
				p.node.repairs.discardedLogs.Add(1)
			}
			p.logOperationDone(err)
		})
	}()
}

// prepareDiscard waits until it is safe to discard records, and returns the offset at or above which to discard them.
func (p *Partition) prepareDiscard(ctx context.Context, kind isr.ActionKind, leader int32) (int64, error) {
	log := p.Log()
	// DiscardDamaged discards from the first damaged offset, which is math.MaxInt64 if the log is not damaged. The other two
	// actions change offset below.
	offset, _ := log.FirstDamagedOffset()
	if kind == isr.DiscardCorrupt {
		ranges := log.CorruptRanges()
		if len(ranges) == 0 {
			return 0, errors.New("the log has no corrupt range any more")
		}
		offset = ranges[0].FromOffset
		// The replica is about to lack committed records, so the controller must first stop relying on it.
		if err := p.giveUpEligibility(ctx); err != nil {
			return 0, err
		}
	}
	if log.Config().Compact || kind == isr.DiscardCopy {
		// The follower may have a record whose tombstone is in the part to be discarded. If the leader has compacted that
		// tombstone away, the follower would never get it again, and would keep the record forever. So a compacted log is
		// discarded as a whole.
		offset = min(offset, log.LogStartOffset())
	}
	if end := log.LogEndOffset(); offset < end {
		// Have the leader verify its own copy of the records. The last argument of readReplica is nil, so the leader does not
		// send them. Its log may be shorter, which is no error: records beyond the leader's log were never committed.
		if _, err := p.readReplica(ctx, leader, offset, end, nil); err != nil {
			return 0, fmt.Errorf("broker %d: %w", leader, err)
		}
	}
	return offset, nil
}

// giveUpEligibility has the controller remove the replica from the ISR and from the eligible leader replicas (ELR), if
// another replica is in sync. It returns when the metadata shows the controller's decision.
func (p *Partition) giveUpEligibility(ctx context.Context) error {
	// Damaged together with Repairable is how a corrupt log is reported.
	return p.node.opts.ReportFaults(ctx, []election.ReplicaFault{{Partition: p.ID(), Damaged: true, Repairable: true}})
}

// contextWhileStatus returns a context that ends when the replica's role or leader epoch differs from s, or the node is closed.
func (p *Partition) contextWhileStatus(s status) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(p.node.repairs.ctx)
	changed := make(signal, 1)
	p.Watch(changed)
	go func() {
		defer cancel()
		defer p.Unwatch(changed)
		for ctx.Err() == nil && p.loadStatus() == s {
			wait.Receive(ctx.Done(), changed)
		}
	}()
	return ctx, cancel
}

// DistrustLog marks the whole log as damaged, so that the replica copies it again once it follows a leader. It must be
// called before the first Update.
func (p *Partition) DistrustLog() {
	p.Log().MarkDamaged(0) // from the first offset on
	p.mu.Lock()
	defer p.mu.Unlock()
	p.replica.MarkDamaged()
}
