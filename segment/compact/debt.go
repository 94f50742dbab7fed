package compact

import "math"

const (
	// debtPerThread is the number of bytes by which compaction falls behind before it gets one more thread.
	debtPerThread = 256 << 20
	// maxCatchUpThreads is the most threads that compaction uses to catch up. With as many, it takes enough of a saturated disk to slow
	// the producers down to its own speed.
	maxCatchUpThreads = 12
)

// debt measures how far compaction has fallen behind the producers since it last had nothing to do. Like RocksDB and Pebble, the
// cleaner compacts more logs at once as that debt grows.
//
// A large backlog alone is no debt, for example after compaction was turned on. It shrinks without more threads, which would only
// raise the latency of commits.
type debt struct {
	bytes            int64
	appended, mapped int64 // the totals at the last update
}

// update recomputes the debt from two totals: the bytes that were appended to compacted logs, and the dirty bytes that passes have
// read into their offset maps. wasIdle says that one of the configured threads has had no work since the last update.
func (d *debt) update(configured Config, appended, mapped int64, wasIdle bool) {
	d.bytes += (appended - d.appended) - (mapped - d.mapped)
	d.bytes = min(max(d.bytes, 0), maxCatchUpThreads*debtPerThread)
	d.appended, d.mapped = appended, mapped
	isLimited := configured.MaxBytesPerSecond > 0 && configured.MaxBytesPerSecond < math.MaxInt64
	if wasIdle || isLimited || configured.Threads == 0 { // an operator who slows compaction down gets no further threads
		d.bytes = 0
	}
}

// withThreads returns the configuration with the threads that the debt calls for, but with no more than there are logs for.
// The threads share the memory for offset maps.
func (d *debt) withThreads(configured Config, logs int) Config {
	cfg := configured
	if threads := min(cfg.Threads+int(d.bytes/debtPerThread), maxCatchUpThreads, logs); threads > cfg.Threads {
		cfg.IOBufferBytes = cfg.IOBufferBytes / cfg.Threads * threads // smaller writes would make each thread slower
		cfg.Threads = threads
	}
	return cfg
}
