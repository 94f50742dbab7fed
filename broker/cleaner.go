package broker

import (
	"millrace/broker/http"
	"millrace/segment/compact"
)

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
