package replication

import (
	"fmt"
	"sync/atomic"

	"millrace/replication/isr"
	"millrace/segment"
)

// partitionLog is the partition's log in one log dir.
type partitionLog struct {
	Log      *segment.Log // not embedded: every importer would compile a wrapper for each of its methods
	reported atomic.Int64 // the highest offset passed to OnDurable; a truncation lowers it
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

// appendState lets the log's OnDurable callback leave its work to an append in progress. With durability=async, the log
// calls OnDurable from within the append, which already holds the partition's lock. Otherwise the log dir's writer
// calls it, and should not wait for that lock.
type appendState struct{ state atomic.Uint32 }

const (
	notAppending = iota
	appending
	reportDeferred // still appending, and OnDurable has been called
)

func (s *appendState) begin() { s.state.Store(appending) }

// end reports whether the appender must look at the log's offsets on behalf of OnDurable.
func (s *appendState) end() bool { return s.state.Swap(notAppending) == reportDeferred }

// deferReport reports whether an appender will look at the log's offsets after this call.
func (s *appendState) deferReport() bool {
	// The log dir's writer and the appender can both be here at once. CompareAndSwap fails for the second of them,
	// whose report is deferred too.
	return s.state.CompareAndSwap(appending, reportDeferred) || s.state.Load() == reportDeferred
}

// onDurable raises l.reported to offset, and tells the replica unless an append in progress will do so.
func (p *Partition) onDurable(l *partitionLog, offset int64) {
	for seen := l.reported.Load(); offset > seen && !l.reported.CompareAndSwap(seen, offset); {
		seen = l.reported.Load()
	}
	if !p.appending.deferReport() && p.log.Load() == l {
		p.logAdvanced()
	}
}

func (p *Partition) onFailed(l *partitionLog) {
	p.mu.Lock()
	defer p.unlock()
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

// currentLog is the isr.Log of a partition. It follows a Swap.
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

func (c currentLog) DurableStartOffset() int64 {
	if c.p.unsyncedStart != nil {
		return min(c.p.unsyncedStart.durable, c.LogStartOffset())
	}
	return c.LogStartOffset()
}

func (c currentLog) AsyncOffset() int64 {
	l := c.p.log.Load()
	return min(max(l.reported.Load(), l.Log.DurableOffset()), l.Log.LogEndOffset())
}

func (c currentLog) EndOffsetForEpoch(epoch int32) (int32, int64) {
	return c.p.Log().EndOffsetForEpoch(epoch)
}
