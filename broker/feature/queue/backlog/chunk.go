package backlog

import (
	"math"
	"slices"
	"sync/atomic"
	"unsafe"
)

// A chunk ends at either limit, so that it is quick to read again.
const maxChunkRuns, maxChunkWork = 1024, 1 << 20

// run is a sequence of deliverable records in one batch that expire at the same time.
type run struct {
	first     int64
	timeMs    int64 // of the first record
	expiresMs int64 // the last time at which they are deliverable
	records   int32
	bytes     int32
	level     int8
}

func (r *run) end() int64 { return r.first + int64(r.records) }

// within returns the part of r in [from, to).
func (r *run) within(from, to int64) Result {
	from, to = max(from, r.first), min(to, r.end())
	if from >= to {
		return Result{}
	}
	bytesBelow := func(offset int64) int64 { return int64(r.bytes) * (offset - r.first) / int64(r.records) }
	return Result{Records: to - from, Bytes: bytesBelow(to) - bytesBelow(from), First: from, FirstTimeMs: r.timeMs}
}

// chunk describes the offsets in [from, to).
type chunk struct {
	from, to int64
	work     int64 // the cost of reading the chunk again, in bytes
	small    bool  // the chunk is far below maxChunkRuns and maxChunkWork

	// totals has the deliverable records by level, for the times after expiredMs and up to expiresMs. Levels beyond its
	// length have none.
	totals               []Result
	expiredMs, expiresMs int64
	lastExpiresMs        int64 // no record is deliverable after this time

	detailed bool // runs has not been dropped
	runs     []run

	usedMs, runsUsedMs atomic.Int64
}

// newChunk returns a chunk that owns runs.
func newChunk(from, to, work int64, runs []run, nowMs int64) *chunk {
	c := &chunk{from: from, to: to, work: work, small: work < maxChunkWork/4 && len(runs) < maxChunkRuns/4, detailed: true, runs: runs}
	c.expiredMs, c.expiresMs, c.lastExpiresMs = math.MinInt64, math.MaxInt64, math.MinInt64
	for i := range runs {
		r := &runs[i]
		c.lastExpiresMs = max(c.lastExpiresMs, r.expiresMs)
		for len(c.totals) <= int(r.level) {
			c.totals = append(c.totals, Result{})
		}
		if r.expiresMs < nowMs {
			c.expiredMs = max(c.expiredMs, r.expiresMs)
			c.totals[r.level].Expired += r.within(from, to).Records
			continue
		}
		c.expiresMs = min(c.expiresMs, r.expiresMs)
		c.totals[r.level].Add(r.within(from, to))
	}
	c.usedMs.Store(nowMs)
	return c
}

func (c *chunk) totalsHold(nowMs int64) bool { return c.expiredMs < nowMs && nowMs <= c.expiresMs }

func (c *chunk) total(levels Levels) (sum Result) {
	for level, t := range c.totals {
		if levels.has(int8(level)) {
			sum.Add(t)
		}
	}
	return sum
}

// joined returns one chunk for c and its successor, or nil if they must stay apart.
func (c *chunk) joined(next *chunk, nowMs int64) *chunk {
	if c.to != next.from || !c.detailed || !next.detailed || len(c.runs)+len(next.runs) > maxChunkRuns || c.work+next.work > maxChunkWork {
		return nil
	}
	both := newChunk(c.from, next.to, c.work+next.work, slices.Concat(c.runs, next.runs), nowMs)
	both.runsUsedMs.Store(max(c.runsUsedMs.Load(), next.runsUsedMs.Load()))
	return both
}

func (c *chunk) withoutRuns() *chunk {
	bare := &chunk{
		from: c.from, to: c.to, work: c.work, small: c.small,
		totals: c.totals, expiredMs: c.expiredMs, expiresMs: c.expiresMs, lastExpiresMs: c.lastExpiresMs,
	}
	bare.usedMs.Store(c.usedMs.Load())
	return bare
}

func (c *chunk) memoryBytes() int64 {
	return int64(unsafe.Sizeof(*c)+unsafe.Sizeof(c)) + int64(cap(c.totals))*int64(unsafe.Sizeof(Result{})) + int64(cap(c.runs))*int64(unsafe.Sizeof(run{}))
}
