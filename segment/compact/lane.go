package compact

import (
	"errors"

	"millrace/segment"
)

// lane says on which threads a log is compacted. A segment of highly compressed batches can take hours, during which no
// other log would get the thread. So such logs are compacted one at a time, on a thread of their own.
type lane uint8

const (
	usualLane lane = iota
	slowLane
)

const (
	// A log moves to the slow lane when the records of a pass exceed usualRatio times their stored size by maxExpansionBytes.
	usualRatio        = 100
	maxExpansionBytes = 256 << 20
	// recordCost is added to the size of each record. The fixed work for one record takes about as long as processing that many bytes.
	recordCost = 64
	// slowDedupeBytes bounds the offset map of the slow lane, which is in addition to Config.DedupeBufferBytes.
	slowDedupeBytes = 16 << 20
)

var errExpands = errors.New("the log expands too much for the usual threads")

// freeLanes reports for each lane whether it has a free thread and may have work.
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

func (c *Cleaner) laneOf(l *segment.Log) lane {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m := c.histories[l]; m != nil {
		return m.lane
	}
	return usualLane
}
