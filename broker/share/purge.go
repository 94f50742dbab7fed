package share

import (
	"context"

	"millrace/broker/queue/mark"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
)

// skipPurged finishes the records that have been purged, even those that a member holds, and reports whether there were any.
// It must come before anything else that could finish them. partition.mu must be held.
func (p *partition) skipPurged() bool {
	below := p.replica.PurgedBelow()
	return below > 0 && p.phase == active && p.windows.Purge(below)
}

// findPurge finds out whether the log starts where it does because of a purge, which another leader or an earlier run may have
// made. After an error the records count as deleted, which is only a false alarm. It waits for the disk.
func (s *Service) findPurge(ctx context.Context, replica *replication.Partition) {
	start := replica.LogStartOffset()
	t := s.opts.Image().TopicByID(replica.TopicID)
	if t == nil || !t.Config.DelayUsed || replica.PurgedBelow() == start {
		return
	}
	slot := s.opts.Slots.ForNode(ctx)
	defer slot.Release()
	_ = replica.Batches(segment.BatchOptions{Offset: start, UpTo: replica.LogEndOffset(), MaxBytes: 1, Slot: &slot}, func(b batch.Batch) error {
		if mark.IsPurge(b) {
			replica.NotePurge(b.BaseOffset())
		}
		return nil
	})
}
