package replication

import "millrace/tools/invariant"

// Offsets is a consistent view of a partition's offsets: LogStart <= LastStable <= HighWatermark <= LogEnd.
type Offsets struct {
	LogStart, LastStable, HighWatermark, LogEnd int64
}

// Offsets returns the partition's offsets. It does not wait for the disk.
func (p *Partition) Offsets() Offsets {
	// The offsets only increase, so reading them from lowest to highest preserves their order without a lock.
	log := p.Log()
	o := Offsets{LogStart: log.LogStartOffset()}
	if o.LogStart > p.HighWatermark() {
		// Retention has deleted durable records before the writer reported them as durable.
		if invariant.Enabled {
			durable := log.DurableOffset()
			invariant.Check(o.LogStart <= durable, "%s-%d: log start offset %d passed durable offset %d", p.Topic, p.Index, o.LogStart, durable)
		}
		p.advanceHighWatermark(o.LogStart)
	}
	o.LastStable = p.LastStableOffset()
	o.HighWatermark = p.HighWatermark()
	o.LogEnd = p.LogEndOffset()
	if invariant.Enabled {
		invariant.Check(o.LogStart <= o.LastStable && o.LastStable <= o.HighWatermark && o.HighWatermark <= o.LogEnd,
			"%s-%d: offsets out of order: %+v", p.Topic, p.Index, o)
	}
	return o
}

// onDurable is called when the log's durable offset has advanced.
func (p *Partition) onDurable(offset int64) {
	p.advanceHighWatermark(offset)
	if invariant.Enabled && p.log.Load() != nil {
		p.Offsets()
	}
}

// LogStartOffset returns the first offset that may be read.
func (p *Partition) LogStartOffset() int64 { return p.Log().LogStartOffset() }

// LastStableOffset returns the offset after the last record that a read_committed consumer may see.
func (p *Partition) LastStableOffset() int64 { return p.highWatermark.Load() }

// HighWatermark returns the offset after the last record that a consumer may see.
func (p *Partition) HighWatermark() int64 { return p.highWatermark.Load() }

// LogEndOffset returns the offset after the last appended record.
func (p *Partition) LogEndOffset() int64 { return p.Log().LogEndOffset() }
