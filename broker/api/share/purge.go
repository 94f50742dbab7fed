package share

import (
	"context"

	"millrace/broker/feature/queue/mark"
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

// findPurge notes a purge if the log begins with its mark. Another leader or an earlier process may have made that purge. After
// a read error the purged records are reported as deleted, which only causes a false warning. findPurge waits for the disk.
func (s *Service) findPurge(ctx context.Context, replica *replication.Partition) {
	start := replica.LogStartOffset()
	t := s.opts.Image().TopicByID(replica.TopicID)
	if t == nil || !t.Config.DelayUsed || replica.PurgedBelow() == start || start < replica.Log().LogStartOffset() {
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
