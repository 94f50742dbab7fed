package compact

import (
	"errors"

	"millrace/segment"
)

// lane says on which threads a log is compacted. A segment of highly compressed batches can take hours, during which no
// other log would get the thread. So such logs are compacted one at a time, on a thread of their own.
type lane uint8

const (
	usualLane lane = iota // the Config.Threads threads
	slowLane
)

const (
	// A log moves to the slow lane when the records that a pass has processed take more than
	// usualRatio*storedBytes + maxExpansionBytes bytes, where storedBytes is what the pass has read from disk.
	usualRatio        = 100
	maxExpansionBytes = 256 << 20
	// recordCost is added to the size of each record. The fixed work for one record takes about as long as processing that many bytes.
	recordCost = 64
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
	var running [slowLane + 1]int
	for _, in := range c.running {
		running[in]++
	}
	anySlow := false
	for _, m := range c.histories {
		anySlow = anySlow || m.lane == slowLane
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
	if m := c.histories[l]; m != nil {
		return m.lane
	}
	return usualLane
}
