package replication

// Purge drops the records below offset from a queue, which is a topic that share groups consume. It is AdvanceLogStart for
// records that are dropped on purpose, even if a group has not consumed them. Unlike DeleteRecords, it therefore ignores
// the log's holds, which mark records that are still needed.
func (p *Partition) Purge(offset int64, epoch int32) error {
	start := p.LogStartOffset()
	p.NotePurge(offset) // first, so that a reader of the new log start offset also sees the purge
	if err := p.AdvanceLogStart(offset, epoch); err != nil || offset <= start {
		return err
	}
	p.node.opts.Logger.Info("records purged on request", "partition", p.String(), "from", start, "below", offset)
	p.Wake() // notifies the watchers
	return nil
}

// NotePurge records that the records below offset count as purged, as soon as the log start offset has passed them.
// Share groups can then tell a purge from a deletion by retention. The offset is kept only in memory.
func (p *Partition) NotePurge(offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.purged.Store(max(p.purged.Load(), offset))
}

// PurgedBelow returns the offset below which the records are known to be purged. It is at most the log start offset, and
// takes no lock.
func (p *Partition) PurgedBelow() int64 {
	if purged := p.purged.Load(); purged > 0 {
		return min(p.LogStartOffset(), purged)
	}
	return 0
}
