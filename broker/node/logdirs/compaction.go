package logdirs

import (
	"time"

	"millrace/broker/base/config"
	"millrace/segment"
	"millrace/segment/compact"
)

// StartCleaner starts log compaction, or returns nil if it is disabled. Interrupted replica moves must be resumed first, because
// they exclude the logs that they copy from compaction. holdsTombstones, if not nil, reports whether all logs must keep their tombstones.
func (s *Dirs) StartCleaner(holdsTombstones func() bool) *compact.Cleaner {
	if !s.config.CleanerEnable {
		return nil
	}
	return compact.Start(compact.Options{
		Logs: func() (logs []*segment.Log) {
			for _, d := range s.Opened {
				logs = append(logs, d.Logs()...)
			}
			return logs
		},
		LastStableOffset: func(l *segment.Log) int64 {
			p := s.replicas.Partition(l.Topic(), l.Partition())
			if p == nil || p.Log() != l {
				return 0 // the log is being opened, moved or deleted
			}
			if t := p.Tier(); !s.MayDelete() || t != nil && (t.Restoring || t.Serves && t.Start < t.End) { // no tombstone reaches the store
				return 0
			}
			return p.LastStableOffset() // in any role: only committed records are safe from truncation
		},
		KeepsTombstones: func(l *segment.Log) bool {
			p := s.replicas.Partition(l.Topic(), l.Partition())
			if p == nil {
				return true
			}
			replicas := p.State()
			return len(replicas.ISR) < len(replicas.Replicas) || holdsTombstones != nil && holdsTombstones()
		},
		AppendedBytes: func() (sum int64) {
			for _, d := range s.Opened {
				sum += d.Stats().CompactableBytes.Load()
			}
			return sum
		},
		Config:      func() compact.Config { return cleanerConfig(s.store.Image().Config) },
		Now:         time.Now,
		ClusterTime: s.opts.Clock.Now,
		ExpiryMs:    s.ExpiryMs,
		Logger:      s.log,
	})
}

// cleanerConfig extracts the compaction settings that can change at run time.
func cleanerConfig(c *config.Broker) compact.Config {
	return compact.Config{
		Threads:           int(c.CleanerThreads),
		DedupeBufferBytes: c.CleanerDedupeBytes,
		LoadFactor:        c.CleanerLoadFactor,
		IOBufferBytes:     int(c.CleanerIOBufferBytes),
		MaxBytesPerSecond: c.CleanerBytesPerSecond,
		BackoffMs:         c.CleanerBackoffMs,
	}
}
