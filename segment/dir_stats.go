package segment

import (
	"sync/atomic"
	"time"

	"millrace/net/wait"
	"millrace/segment/slab"
)

// firstLatencyBound is the bound of the first bucket of Dir.WriteLatency.
const firstLatencyBound = 16 * time.Microsecond

// DirStats holds a log dir's gauges, and its counters since it was opened.
type DirStats struct {
	IdleCloses      atomic.Int64 // times that an idle log closed its files
	AppendedBatches atomic.Int64
	AppendedBytes   atomic.Int64
	Writes          atomic.Int64 // write operations; AppendedBatches/Writes measures group commit
	WrittenBytes    atomic.Int64 // including rewrites of partial blocks
	Flushes         atomic.Int64 // durable writes
	InFlight        atomic.Int64 // writes in flight
	SegmentsCreated atomic.Int64
	SegmentRolls    atomic.Int64
	SegmentsDeleted atomic.Int64
	NoSpace         atomic.Int64 // allocations refused by a full disk
	OverLimit       atomic.Int64 // batches refused because of an AppendLimit
	Stalls          atomic.Int64 // times that the log dir became stalled
	SlabReadBytes   atomic.Int64 // read from memory
	FileReadBytes   atomic.Int64 // returned as file ranges
	CorruptReads    atomic.Int64 // reads that met a corrupt range
	CorruptRanges   atomic.Int64 // corrupt ranges found by recovery and scrubbing
	RecoveredBytes  atomic.Int64 // read by recovery
	ReplayedBytes   atomic.Int64 // replayed from the commit journal at startup
	JournalWrites   atomic.Int64 // commit groups written to the journal
	JournalLogs     atomic.Int64 // logs in those groups, summed
	JournalBytes    atomic.Int64 // size of those groups with padding, excluding zero-filling
	DirectCommits   atomic.Int64 // commits written directly to a segment
	Writebacks      atomic.Int64 // non-durable writes of committed data to segments
	WritebackBytes  atomic.Int64
	Checkpoints     atomic.Int64
	ScrubbedBytes   atomic.Int64 // bytes of sealed segments whose CRCs were checked
	ScrubPasses     atomic.Int64 // completed passes over all sealed segments
	ScrubPassEndMs  atomic.Int64 // when the last pass ended, in ms since the epoch; 0 if none has

	latency     wait.HistogramCounters
	lastNoSpace atomic.Pointer[time.Time] // see Dir.Full
	spaceSince  atomic.Pointer[time.Time] // lastNoSpace, if space was seen since then
}

// Stats returns the statistics, which keep changing. The caller must only read them.
func (d *Dir) Stats() *DirStats { return &d.stats }

// SlabStats returns a snapshot of the slab pool.
func (d *Dir) SlabStats() slab.Stats { return d.pool.Stats() }

// WriteLatency returns the durations of the writes so far.
func (d *Dir) WriteLatency() wait.Histogram {
	h := wait.Histogram{FirstBound: firstLatencyBound}
	d.stats.latency.AddTo(&h)
	return h
}

// QueuedLogs returns the number of logs that are waiting for the writer.
func (d *Dir) QueuedLogs() int64 {
	d.writer.mu.Lock()
	defer d.writer.mu.Unlock()
	return int64(len(d.writer.pending))
}
