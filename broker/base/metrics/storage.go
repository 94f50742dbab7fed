package metrics

import (
	"millrace/segment"
	"millrace/segment/compact"
)

// Storage returns the metrics that are labelled by log dir. lost has the paths of those that could not be opened.
func Storage(dirs []*segment.Dir, lost []string) []Metric {
	row := func(name, help string, kind Kind, f func(*segment.Dir) int64) Metric {
		return Metric{Name: "log_" + name, Help: help, Kind: kind, Labels: []string{"dir"}, Read: func(emit func(float64, ...string)) {
			for _, d := range dirs {
				emit(float64(f(d)), d.Path())
			}
		}}
	}
	return []Metric{
		{Name: "log_dir_offline", Help: "1 if the log dir is offline, otherwise 0.", Kind: Gauge, Labels: []string{"dir"}, Read: func(emit func(float64, ...string)) {
			for _, d := range dirs {
				emit(float64(OneIf(d.Err() != nil)), d.Path())
			}
			for _, path := range lost {
				emit(1, path)
			}
		}},
		row("dir_stalled", "1 while the log dir's disk completes none of its pending operations, otherwise 0.", Gauge,
			func(d *segment.Dir) int64 { return OneIf(d.Stalled()) }),
		row("dir_stalls_total", "Times that the log dir became stalled.", Counter, func(d *segment.Dir) int64 { return d.Stats().Stalls.Load() }),
		row("dir_usable_bytes", "Free space of the log dir's file system.", Gauge, func(d *segment.Dir) int64 {
			_, usable := d.Usage()
			return usable
		}),
		row("dir_size_bytes", "Size of the log dir's file system.", Gauge, func(d *segment.Dir) int64 {
			size, _ := d.Usage()
			return size
		}),
		{Name: "log_write_duration_seconds", Help: "Latency of disk writes.", Labels: []string{"dir"}, ReadHistogram: func(emit func(Histogram, ...string)) {
			for _, d := range dirs {
				emit(NewHistogram(d.Stats().WriteLatency()), d.Path())
			}
		}},
		row("appended_batches_total", "Batches appended.", Counter, func(d *segment.Dir) int64 { return d.Stats().AppendedBatches.Load() }),
		row("appended_bytes_total", "Bytes appended.", Counter, func(d *segment.Dir) int64 { return d.Stats().AppendedBytes.Load() }),
		row("writes_total", "Disk writes.", Counter, func(d *segment.Dir) int64 { return d.Stats().Writes.Load() }),
		row("written_bytes_total", "Bytes written to disk, including rewrites of partial blocks.", Counter, func(d *segment.Dir) int64 { return d.Stats().WrittenBytes.Load() }),
		row("flushes_total", "Disk writes that were durable on completion.", Counter, func(d *segment.Dir) int64 { return d.Stats().Flushes.Load() }),
		row("queued_logs", "Logs waiting for the log dir's writer.", Gauge, func(d *segment.Dir) int64 { return d.QueuedLogs() }),
		{
			Name: "log_writer_busy_seconds_total", Kind: Counter, Labels: []string{"dir"},
			Help: "Time in which the log dir's writer was not asleep. At a rate near 1, the node needs more log dirs.",
			Read: func(emit func(float64, ...string)) {
				for _, d := range dirs {
					emit(float64(d.Stats().BusyNs.Load())/1e9, d.Path())
				}
			},
		},
		row("writes_in_flight", "Disk writes in progress.", Gauge, func(d *segment.Dir) int64 { return d.Stats().InFlight.Load() }),
		row("segment_rolls_total", "Segments created.", Counter, func(d *segment.Dir) int64 { return d.Stats().SegmentRolls.Load() }),
		row("segments_deleted_total", "Segments deleted.", Counter, func(d *segment.Dir) int64 { return d.Stats().SegmentsDeleted.Load() }),
		row("no_space_total", "Space allocations that failed because the disk was full.", Counter, func(d *segment.Dir) int64 { return d.Stats().NoSpace.Load() }),
		row("slab_read_bytes_total", "Bytes read from slabs and their cache, for consumers, followers and the broker itself.", Counter, func(d *segment.Dir) int64 { return d.Stats().SlabReadBytes.Load() }),
		row("file_read_bytes_total", "Bytes read as ranges of files, whether or not the page cache had them. A fetch that has to wait for the disk counts a range at each attempt.", Counter, func(d *segment.Dir) int64 { return d.Stats().FileReadBytes.Load() }),
		row("journal_writes_total", "Group commits written to the journal (the write-ahead log).", Counter, func(d *segment.Dir) int64 { return d.Stats().JournalWrites.Load() }),
		row("journal_logs_total", "Logs included in journal writes, summed over all writes.", Counter, func(d *segment.Dir) int64 { return d.Stats().JournalLogs.Load() }),
		row("journal_bytes_total", "Bytes written to the journal.", Counter, func(d *segment.Dir) int64 { return d.Stats().JournalBytes.Load() }),
		row("direct_commits_total", "Commits written directly to a segment, bypassing the journal.", Counter, func(d *segment.Dir) int64 { return d.Stats().DirectCommits.Load() }),
		row("writebacks_total", "Background writes of journaled data to segments.", Counter, func(d *segment.Dir) int64 { return d.Stats().Writebacks.Load() }),
		row("writeback_bytes_total", "Bytes of background writes to segments.", Counter, func(d *segment.Dir) int64 { return d.Stats().WritebackBytes.Load() }),
		row("journal_read_bytes_total", "Deprecated: always 0.", Counter, func(*segment.Dir) int64 { return 0 }),
		row("checkpoints_total", "Checkpoints of the log dir.", Counter, func(d *segment.Dir) int64 { return d.Stats().Checkpoints.Load() }),
		row("replayed_bytes_total", "Bytes replayed from the journal at startup.", Counter, func(d *segment.Dir) int64 { return d.Stats().ReplayedBytes.Load() }),
		row("recovered_bytes_total", "Bytes read by log recovery at startup.", Counter, func(d *segment.Dir) int64 { return d.Stats().RecoveredBytes.Load() }),
		row("corrupt_reads_total", "Reads that encountered corrupt data.", Counter, func(d *segment.Dir) int64 { return d.Stats().CorruptReads.Load() }),
		row("corrupt_ranges_total", "Corrupt ranges found by recovery and scrubbing.", Counter, func(d *segment.Dir) int64 { return d.Stats().CorruptRanges.Load() }),
		row("scrubbed_bytes_total", "Bytes of closed segments verified by scrubbing.", Counter, func(d *segment.Dir) int64 { return d.Stats().ScrubbedBytes.Load() }),
		row("scrub_passes_total", "Completed scrub passes over all closed segments.", Counter, func(d *segment.Dir) int64 { return d.Stats().ScrubPasses.Load() }),
		row("scrub_last_pass_timestamp_seconds", "Unix time at which the last scrub pass completed, or 0 if none has.", Gauge, func(d *segment.Dir) int64 { return d.Stats().ScrubPassEndMs.Load() / 1000 }),
		row("slab_mapped_bytes", "Bytes of memory mapped for slabs, the buffers that hold the log tails.", Gauge, func(d *segment.Dir) int64 { return d.SlabStats().Mapped }),
		row("slab_used_bytes", "Bytes of slab memory in use.", Gauge, func(d *segment.Dir) int64 { return d.SlabStats().InUse }),
		row("cache_bytes", "Bytes of memory that keep records for consumers that are behind.", Gauge, func(d *segment.Dir) int64 { return d.SlabStats().Cached }),
		row("cache_read_bytes_total", "Bytes read from that cache.", Counter, func(d *segment.Dir) int64 { return d.SlabStats().CacheRead }),
		row("cache_limit_bytes", "The size to which that cache may grow now. It falls when memory is short. The log dirs share the cache, so all report the same value.", Gauge, func(d *segment.Dir) int64 { return d.SlabStats().CacheLimit }),
		row("slab_refused_total", "Appends delayed or refused for lack of slab memory.", Counter, func(d *segment.Dir) int64 { return d.SlabStats().Refused }),
	}
}

// Cleaner returns the compaction metrics. They are zero if c is nil.
func Cleaner(c *compact.Cleaner) []Metric {
	read := func() compact.Stats {
		if c == nil {
			return compact.Stats{}
		}
		return c.Stats()
	}
	row := Fields("log_cleaner_", read)
	return []Metric{
		row("runs_total", "Compaction runs, each over one partition.", Counter, func(s compact.Stats) int64 { return s.Runs }),
		row("failures_total", "Compaction runs that failed and marked their partition uncleanable.", Counter, func(s compact.Stats) int64 { return s.Failures }),
		row("no_space_total", "Compaction runs aborted because the disk was full.", Counter, func(s compact.Stats) int64 { return s.NoSpace }),
		row("read_bytes_total", "Bytes of batches read by compaction.", Counter, func(s compact.Stats) int64 { return s.ReadBytes }),
		row("written_bytes_total", "Bytes of batches written by compaction.", Counter, func(s compact.Stats) int64 { return s.WrittenBytes }),
		row("active", "Partitions being compacted.", Gauge, func(s compact.Stats) int64 { return int64(s.Active) }),
		row("uncleanable_partitions", "Partitions whose last compaction failed. They are retried.", Gauge, func(s compact.Stats) int64 { return int64(s.Uncleanable) }),
		row("last_run_timestamp_seconds", "Unix time at which the last compaction run ended, or 0 if none has since startup.", Gauge, func(s compact.Stats) int64 {
			if s.LastRun.IsZero() {
				return 0
			}
			return s.LastRun.Unix()
		}),
		{
			Name: "log_cleaner_max_dirty_ratio", Help: "Highest fraction of not yet compacted bytes in any compacted partition.", Kind: Gauge,
			Read: func(emit func(float64, ...string)) { emit(read().MaxDirtyRatio) },
		},
	}
}

// QueueFull returns the metric of the batches that the logs have refused.
func QueueFull(dirs []*segment.Dir) Metric {
	return Value("queue_full_batches_total", "Produced batches that were refused because of queue.max.bytes.", Counter, func() (n int64) {
		for _, d := range dirs {
			n += d.Stats().OverLimit.Load()
		}
		return n
	})
}
