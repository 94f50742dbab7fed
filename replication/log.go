package replication

import (
	"fmt"
	"sync/atomic"

	"millrace/replication/isr"
	"millrace/segment"
)

// partitionLog is the partition's log in one log dir. While a replica moves to another log dir (Swap), the partition has two.
// So onDurable, onFailed and onCorrupt check that their log is the current one.
type partitionLog struct {
	Log *segment.Log // not embedded: every importer would compile a wrapper for each of its methods
	// reportedOffset is the highest offset that the log has passed to its callback OnDurable. The records below it count as
	// written. With durability=async, it can be ahead of what is on disk. A truncation lowers it.
	reportedOffset atomic.Int64
}

// openLog opens the partition's log in dir, but does not make it the current one.
func (p *Partition) openLog(dir *segment.Dir, cfg segment.LogConfig) (*partitionLog, error) {
	l := &partitionLog{}
	log, err := dir.OpenLog(p.Topic, p.Index, segment.LogOptions{
		TopicID:   p.TopicID,
		Config:    cfg,
		OnDurable: func(offset int64) { p.onDurable(l, offset) },
		OnFailed:  func(error) { p.onFailed(l) },
		OnCorrupt: func() { p.onCorrupt(l) },

		OnRetention: p.logAdvanced, // tells the followers the new log start offset
	})
	if err != nil {
		return nil, fmt.Errorf("open partition %s: %w", p, err)
	}
	l.Log = log
	return l, nil
}

// appendState tells the log's OnDurable callback whether an append is in progress. The callback must tell the isr.Replica
// that the log has advanced. That needs the partition's lock, which an append holds. OnDurable has two callers, and neither
// may take the lock during an append:
//
//   - With durability=async, the append itself calls OnDurable, and would deadlock.
//   - The log dir's writer calls OnDurable after a flush, and would have to wait for the append.
//
// So during an append the callback only notes that it was called, and the append tells the replica when it ends.
type appendState struct{ state atomic.Uint32 }

// The values of appendState.state.
const (
	notAppending = iota
	appending
	reportDeferred // still appending, and OnDurable has been called
)

func (s *appendState) begin() { s.state.Store(appending) }

// end ends an append. It reports whether OnDurable was called meanwhile, in which case the appender must tell the replica.
func (s *appendState) end() bool { return s.state.Swap(notAppending) == reportDeferred }

// deferReport is called by OnDurable. It reports whether an append is in progress, which will then tell the replica.
func (s *appendState) deferReport() bool {
	// The log dir's writer and the appender may both call OnDurable during one append. CompareAndSwap fails for the second
	// caller, which then finds the state reportDeferred, so that its report is deferred too.
	return s.state.CompareAndSwap(appending, reportDeferred) || s.state.Load() == reportDeferred
}

// onDurable raises l.reportedOffset to offset, and tells the replica unless an append in progress will do so.
func (p *Partition) onDurable(l *partitionLog, offset int64) {
	// Calls may be concurrent and out of order, so l.reportedOffset becomes the maximum of their offsets.
	for seen := l.reportedOffset.Load(); offset > seen; seen = l.reportedOffset.Load() {
		if l.reportedOffset.CompareAndSwap(seen, offset) {
			break
		}
	}
	if deferred := p.appending.deferReport(); deferred {
		return // the append in progress tells the replica when it ends
	}
	if p.log.Load() == l {
		p.logAdvanced()
	}
}

func (p *Partition) onFailed(l *partitionLog) {
	p.mu.Lock()
	defer p.unlock() // releases p.mu, and then runs the callbacks that were queued under it
	if p.log.Load() == l {
		p.stopIfLogFailed()
	}
}

// stopIfLogFailed stops the replica if the current log has failed. p.mu must be held.
func (p *Partition) stopIfLogFailed() {
	if err := p.Log().Err(); err != nil && p.life == running {
		p.stop(logFailed, err)
	}
}

// currentLog is the isr.Log of a partition: the replica's read-only view of whichever log is current, also after a Swap.
type currentLog struct{ p *Partition }

func (c currentLog) LogStartOffset() int64             { return c.p.Log().LogStartOffset() }
func (c currentLog) LogEndOffset() int64               { return c.p.Log().LogEndOffset() }
func (c currentLog) LeaderEpoch() int32                { return c.p.Log().LeaderEpoch() }
func (c currentLog) EpochForOffset(offset int64) int32 { return c.p.Log().EpochForOffset(offset) }
func (c currentLog) DurableOffset() int64              { return c.p.Log().DurableOffset() }
func (c currentLog) NeedsFlush() bool                  { return c.p.Log().NeedsFlush() }

func (c currentLog) Disk() isr.Disk {
	log := c.p.Log()
	return isr.Disk{Slow: log.Dir().Slow(), NearlyFull: log.NeedsHeadroom()}
}

// DurableStartOffset returns a log start offset that a crash will not lower. While a new log start offset is being written
// (followLogStart), that is the previous one, which p.unsyncedStart holds. The replica calls DurableStartOffset under p.mu,
// which guards unsyncedStart.
func (c currentLog) DurableStartOffset() int64 {
	if c.p.unsyncedStart != nil {
		return min(c.p.unsyncedStart.durableOffset, c.LogStartOffset())
	}
	return c.LogStartOffset()
}

// AsyncOffset returns the offset below which records count as stored with durability=async. It is limited to the log end
// offset, because a late call of OnDurable can report records that a truncation has removed.
func (c currentLog) AsyncOffset() int64 {
	l := c.p.log.Load()
	return min(max(l.reportedOffset.Load(), l.Log.DurableOffset()), l.Log.LogEndOffset())
}

func (c currentLog) EndOffsetForEpoch(epoch int32) (int32, int64) {
	return c.p.Log().EndOffsetForEpoch(epoch)
}
