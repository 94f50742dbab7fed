package broker

import (
	"time"

	"millrace/broker/config"
	"millrace/broker/http"
	"millrace/segment"
	"millrace/segment/compact"
)

// startCleaner starts log compaction, unless it is disabled. Interrupted replica moves must be resumed first, because
// they exclude the logs that they copy from compaction.
func (b *Broker) startCleaner() {
	if !b.config.CleanerEnable {
		return
	}
	b.cleaner = compact.Start(compact.Options{
		Logs: func() (logs []*segment.Log) {
			for _, d := range b.dirs {
				logs = append(logs, d.Logs()...)
			}
			return logs
		},
		Bound: func(l *segment.Log) int64 {
			p := b.replicas.Partition(l.Topic(), l.Partition())
			if p == nil || p.Log() != l {
				return 0 // the log is being opened, moved or deleted
			}
			if !b.mayDelete() {
				return 0
			}
			return p.LastStableOffset() // in any role: only committed records are safe from truncation
		},
		KeepsTombstones: func(l *segment.Log) bool {
			p := b.replicas.Partition(l.Topic(), l.Partition())
			if p == nil {
				return true
			}
			s := p.State()
			return len(s.ISR) < len(s.Replicas)
		},
		Config: func() compact.Config {
			c := cleanerConfig(b.meta.Image().Config)
			c.DedupeBufferBytes = min(c.DedupeBufferBytes, b.memory.Dedupe)
			return c
		},
		Now:         time.Now,
		ClusterTime: b.clock.Now,
		ExpiryMs:    b.expiryMs,
		Logger:      b.log,
	})
}

// cleanerConfig extracts the compaction settings that can change at run time.
func cleanerConfig(c *config.Broker) compact.Config {
	return compact.Config{
		Threads:           int(c.CleanerThreads),
		DedupeBufferBytes: c.CleanerDedupeBytes,
		LoadFactor:        min(max(c.CleanerLoadFactor, 0.01), 1),
		IOBufferBytes:     int(c.CleanerIOBufferBytes),
		MaxBytesPerSecond: c.CleanerBytesPerSecond,
		BackoffMs:         c.CleanerBackoffMs,
	}
}

// cleanerMetrics returns the compaction metrics. They are zero if compaction is disabled.
func (b *Broker) cleanerMetrics() []http.Metric {
	read := func() compact.Stats {
		if b.cleaner == nil {
			return compact.Stats{}
		}
		return b.cleaner.Stats()
	}
	row := func(name, help string, kind http.Kind, f func(compact.Stats) int64) http.Metric {
		return http.Value("log_cleaner_"+name, help, kind, func() int64 { return f(read()) })
	}
	return []http.Metric{
		row("runs_total", "Compaction runs, each over one partition.", http.Counter, func(s compact.Stats) int64 { return s.Runs }),
		row("failures_total", "Compaction runs that failed and marked their partition uncleanable.", http.Counter, func(s compact.Stats) int64 { return s.Failures }),
		row("no_space_total", "Compaction runs aborted because the disk was full.", http.Counter, func(s compact.Stats) int64 { return s.NoSpace }),
		row("read_bytes_total", "Bytes of batches read by compaction.", http.Counter, func(s compact.Stats) int64 { return s.ReadBytes }),
		row("written_bytes_total", "Bytes of batches written by compaction.", http.Counter, func(s compact.Stats) int64 { return s.WrittenBytes }),
		row("active", "Partitions being compacted.", http.Gauge, func(s compact.Stats) int64 { return int64(s.Active) }),
		row("uncleanable_partitions", "Partitions whose last compaction failed. They are retried.", http.Gauge, func(s compact.Stats) int64 { return int64(s.Uncleanable) }),
		row("last_run_timestamp_seconds", "Unix time at which the last compaction run ended, or 0 if none has since startup.", http.Gauge, func(s compact.Stats) int64 {
			if s.LastRun.IsZero() {
				return 0
			}
			return s.LastRun.Unix()
		}),
		{
			Name: "log_cleaner_max_dirty_ratio", Help: "Highest fraction of not yet compacted bytes in any compacted partition.", Kind: http.Gauge,
			Read: func(emit func(float64, ...string)) { emit(read().MaxDirtyRatio) },
		},
	}
}
