package replication

import "context"

// Offsets is a consistent view of a partition's offsets: LogStart <= LastStable <= HighWatermark <= LogEnd.
type Offsets struct {
	LogStart, LastStable, HighWatermark, LogEnd int64
}

// Offsets returns the partition's offsets. It takes no lock.
func (p *Partition) Offsets() Offsets {
	// On a leader the offsets only increase, so reading them from lowest to highest preserves their order. On a follower
	// a truncation or restart may come in between.
	localStart := p.Log().LogStartOffset()
	start := p.logStart(localStart) // differs from localStart only with tiered storage
	highWatermark := p.highWatermark.Load()
	end := p.LogEndOffset()

	// Clamp the offsets, so that they are in order even after a truncation. Only committed records are deleted, so both
	// start offsets are lower bounds for the high watermark and the last stable offset.
	lowerBound := min(max(start, localStart), end)
	start = min(start, end)
	highWatermark = min(max(highWatermark, lowerBound), end)
	lastStable := max(min(highWatermark, p.Log().FirstUnstableOffset()), lowerBound)
	return Offsets{LogStart: start, LastStable: lastStable, HighWatermark: highWatermark, LogEnd: end}
}

// LogStartOffset returns the first offset that may be read. With tiered storage, it can be below the start of the local
// log.
func (p *Partition) LogStartOffset() int64 { return p.logStart(p.Log().LogStartOffset()) }

// LastStableOffset returns the offset after the last record that a read_committed consumer may see.
func (p *Partition) LastStableOffset() int64 { return p.Offsets().LastStable }

// HighWatermark returns the offset after the last record that a consumer may see.
func (p *Partition) HighWatermark() int64 {
	// The stored value can be behind the log start offset for a moment, as when a follower has just discarded its log
	// to continue at a higher offset.
	return max(p.Log().LogStartOffset(), p.highWatermark.Load())
}

// LogEndOffset returns the offset after the last appended record.
func (p *Partition) LogEndOffset() int64 { return p.Log().LogEndOffset() }

// LatestOffset returns the high watermark for ListOffsets, or an error of CheckLeaderEpoch. clientEpoch is the leader epoch
// that the client knows, or negative. LatestOffset returns isr.ErrOffsetNotAvailable as long as an earlier leader may have
// announced a higher high watermark (KIP-207).
func (p *Partition) LatestOffset(clientEpoch int32) (int64, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, err := p.replica.LatestOffset(leaderEpoch(clientEpoch)); err != nil {
		return -1, p.errorForClient(err)
	}
	return p.HighWatermark(), nil
}

// LogEndOffsetInEpoch returns the log end offset, or isr.ErrNotLeader unless the replica leads in the given epoch. A
// coordinator reads the log up to that offset and then calls AwaitHighWatermark. If that succeeds, the records that the
// coordinator has read are committed.
func (p *Partition) LogEndOffsetInEpoch(epoch int32) (int64, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.checkLeads(epoch); err != nil {
		return -1, err
	}
	return p.LogEndOffset(), nil
}

// AwaitHighWatermark waits until the high watermark has reached offset. It returns isr.ErrNotLeader as soon as the
// replica does not lead in the given epoch, and the context's error if the context ends first.
func (p *Partition) AwaitHighWatermark(ctx context.Context, epoch int32, offset int64) error {
	return p.awaitAsLeader(ctx, epoch, func() bool { return p.HighWatermark() >= offset })
}
