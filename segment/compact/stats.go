package compact

import (
	"math"
	"sync/atomic"
	"time"
)

// stats are the counters behind Stats.
type stats struct {
	runs, failures, noSpace atomic.Int64
	read, written           atomic.Int64
	lastRun                 atomic.Int64  // seconds since 1970
	dirtiest                atomic.Uint64 // bits of a float64
}

// Stats is a snapshot of the cleaner's counters since it started.
type Stats struct {
	Runs          int64 // successful passes
	Failures      int64 // passes that failed and made their log uncleanable
	NoSpace       int64 // passes ended by a full disk
	ReadBytes     int64
	WrittenBytes  int64
	MaxDirtyRatio float64   // highest dirty ratio of any log at the last check
	LastRun       time.Time // end of the last successful pass; zero if there was none
	Active        int       // running passes
	Uncleanable   int       // logs whose last pass failed
}

// Stats returns the current counters. They are read one by one, not atomically.
func (c *Cleaner) Stats() Stats {
	s := Stats{
		Runs: c.stats.runs.Load(), Failures: c.stats.failures.Load(), NoSpace: c.stats.noSpace.Load(),
		ReadBytes: c.stats.read.Load(), WrittenBytes: c.stats.written.Load(),
		MaxDirtyRatio: math.Float64frombits(c.stats.dirtiest.Load()),
	}
	if at := c.stats.lastRun.Load(); at > 0 {
		s.LastRun = time.Unix(at, 0)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.Active = len(c.running)
	for _, m := range c.histories {
		if m.failed != nil {
			s.Uncleanable++
		}
	}
	return s
}
