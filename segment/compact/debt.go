package compact

import "math"

const (
	// debtBytesPerThread is the number of bytes by which compaction falls behind before it gets one more thread.
	debtBytesPerThread = 256 << 20
	// maxCatchUpThreads is the most threads that compaction uses to catch up. That many threads take enough of a
	// saturated disk to slow the producers down to the speed of compaction.
	maxCatchUpThreads = 12
)

// debt measures how far compaction has fallen behind the producers since it last had nothing to do. Like RocksDB and Pebble, the
// cleaner compacts more logs at once as that debt grows.
//
// A large backlog alone, such as the one after compaction was turned on, is no debt. Such a backlog shrinks without more
// threads, and more threads would only raise the latency of commits.
type debt struct {
	bytes int64 // the debt: how much more was appended than compaction has read

	lastAppendedBytes, lastMappedBytes int64 // the arguments of the last call of update
}

// update recomputes the debt from two running totals. appended is the bytes that were appended to compacted logs. mapped is the
// dirty bytes that compaction has read to build its offset maps.
// wasIdle says that one of the configured threads has had no work since the last update.
func (d *debt) update(configured Config, appended, mapped int64, wasIdle bool) {
	d.bytes += (appended - d.lastAppendedBytes) - (mapped - d.lastMappedBytes)
	d.bytes = min(max(d.bytes, 0), maxCatchUpThreads*debtBytesPerThread)
	d.lastAppendedBytes, d.lastMappedBytes = appended, mapped
	// The default of MaxBytesPerSecond is the largest float64. Any rate at or above math.MaxInt64 counts as no limit.
	isLimited := configured.MaxBytesPerSecond > 0 && configured.MaxBytesPerSecond < math.MaxInt64
	// With an idle thread, compaction is not behind. And an operator who limits or pauses compaction wants it slow.
	if wasIdle || isLimited || configured.Threads == 0 {
		d.bytes = 0
	}
}

// withThreads returns the configuration with the number of threads that the debt calls for. It adds no threads beyond
// busyLogs, the number of logs that are due or being compacted. The memory for write buffers grows with the threads, but
// the memory for offset maps does not.
func (d *debt) withThreads(configured Config, busyLogs int) Config {
	cfg := configured
	extraThreads := int(d.bytes / debtBytesPerThread)
	threads := min(cfg.Threads+extraThreads, maxCatchUpThreads, busyLogs)
	if threads > cfg.Threads {
		cfg.IOBufferBytes = cfg.IOBufferBytes / cfg.Threads * threads // smaller writes would make each thread slower
		cfg.Threads = threads
	}
	return cfg
}
