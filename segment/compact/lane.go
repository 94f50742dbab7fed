package compact

import (
	"errors"

	"millrace/segment"
)

// lane says on which threads a log is compacted. Compacting a segment of highly compressed batches can take hours, during
// which no other log would get the thread. So such logs are compacted one at a time, on a thread of their own.
type lane uint8

const (
	usualLane lane = iota // the regular compaction threads; Config.Threads is their number
	slowLane              // one extra thread, for highly compressed logs
)

const (
	// A log moves to the slow lane when, during one compaction pass over it,
	//
	//	decompressed bytes of the records > usualCompressionRatio * bytes read from disk + maxExpansionBytes
	usualCompressionRatio = 100
	maxExpansionBytes     = 256 << 20
	// recordCostBytes is added to the decompressed size of each record. The fixed work for one record takes about as long as
	// processing that many bytes.
	recordCostBytes = 64
	// slowDedupeBytes bounds the offset map of the slow lane, which is in addition to Config.DedupeBufferBytes.
	slowDedupeBytes = 16 << 20
)

// errExpands ends a pass in the usual lane whose log belongs in the slow lane.
var errExpands = errors.New("the log expands too much for the usual threads")

// freeLanes reports, indexed by lane, whether a pass may start there. The slow lane counts as free only if some log is
// assigned to it. It has one thread, or none while compaction is paused (cfg.Threads is 0).
func (c *Cleaner) freeLanes(cfg Config) [slowLane + 1]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	var running [slowLane + 1]int // the number of passes in each lane
	for _, passLane := range c.running {
		running[passLane]++
	}
	anySlow := false
	for _, logHistory := range c.histories {
		anySlow = anySlow || logHistory.lane == slowLane
	}
	return [...]bool{
		usualLane: running[usualLane] < cfg.Threads,
		slowLane:  anySlow && running[slowLane] < min(cfg.Threads, 1),
	}
}

// laneOf returns the lane in which the next pass over l runs.
func (c *Cleaner) laneOf(l *segment.Log) lane {
	c.mu.Lock()
	defer c.mu.Unlock()
	if logHistory := c.histories[l]; logHistory != nil {
		return logHistory.lane
	}
	return usualLane
}
