package replication

// Purge drops the records below offset from a queue, which is a topic that share groups consume. The replica must lead in the
// given epoch, as for AdvanceLogStart. The records are dropped on purpose, even if a group has not consumed them. Unlike
// DeleteRecords, Purge therefore ignores the log's holds, which mark records that are still needed.
func (p *Partition) Purge(offset int64, epoch int32) error {
	oldStart := p.LogStartOffset()
	p.NotePurge(offset) // first, so that a reader of the new log start offset also sees the purge
	if err := p.AdvanceLogStart(offset, epoch); err != nil {
		return err
	}
	if offset <= oldStart {
		return nil // the records were gone already
	}
	p.node.opts.Logger.Info("records purged on request", "partition", p.String(), "from", oldStart, "below", offset)
	p.Wake() // notifies the watchers
	return nil
}

// NotePurge remembers the offset of a purge, but deletes nothing. The records below that offset count as purged once the log
// start offset has passed them. Share groups can then tell a purge from a deletion by retention. The offset is kept only in
// memory.
func (p *Partition) NotePurge(offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.purgeOffset.Store(max(p.purgeOffset.Load(), offset))
}

// PurgedBelow returns the offset below which the records are known to be purged, which is at most the log start offset.
// PurgedBelow takes no lock.
func (p *Partition) PurgedBelow() int64 {
	if purged := p.purgeOffset.Load(); purged > 0 {
		return min(p.LogStartOffset(), purged)
	}
	return 0
}
