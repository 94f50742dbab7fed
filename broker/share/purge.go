package share

import (
	"millrace/broker/queue/mark"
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
func (p *partition) findPurge() {
	start := p.replica.LogStartOffset()
	t := p.s.opts.Image().TopicByID(p.id.Topic)
	if t == nil || !t.Config.DelayUsed || p.replica.PurgedBelow() == start {
		return
	}
	slot := p.s.opts.Slots.ForNode(p.life)
	defer slot.Release()
	_ = p.replica.Batches(segment.BatchOptions{Offset: start, UpTo: p.replica.LogEndOffset(), MaxBytes: 1, Slot: &slot}, func(b batch.Batch) error {
		if mark.IsPurge(b) {
			p.replica.NotePurge(b.BaseOffset())
		}
		return nil
	})
}
