package compact

import (
	"time"
)

// Stats is a snapshot of the cleaner's counters since it started. A pass is one compaction of one log.
type Stats struct {
	Runs          int64 // successful passes
	Failures      int64 // passes that failed and made their log uncleanable
	NoSpace       int64 // passes ended by a lack of disk space or file descriptors
	ReadBytes     int64
	WrittenBytes  int64
	MaxDirtyRatio float64   // highest dirty ratio of any log at the last check
	LastRun       time.Time // end of the last successful pass; zero if there was none
	Active        int       // running passes
	Uncleanable   int       // logs whose last pass failed
}

// Stats returns the current counters. They are read one by one, not atomically.
func (c *Cleaner) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.stats
	s.ReadBytes, s.WrittenBytes = c.readBytes.Load(), c.writtenBytes.Load()
	s.Active = len(c.running)
	for _, h := range c.histories {
		if h.lastFailure != nil {
			s.Uncleanable++
		}
	}
	return s
}
