package segment

import (
	"sync/atomic"
	"time"

	"millrace/segment/commit"
	"millrace/segment/slab"
)

// DirStats holds a log dir's gauges, and its counters since it was opened.
type DirStats struct {
	commit.Stats // the writer's counters; AppendedBatches divided by Writes shows the effect of group commit

	IdleCloses       atomic.Int64 // times that an idle log closed its files
	AppendedBatches  atomic.Int64
	AppendedBytes    atomic.Int64
	CompactableBytes atomic.Int64 // the part of AppendedBytes that went to compacted logs
	SegmentsCreated  atomic.Int64
	SegmentRolls     atomic.Int64
	SegmentsDeleted  atomic.Int64
	NoSpace          atomic.Int64 // allocations refused by a full disk
	OverLimit        atomic.Int64 // batches refused because of an AppendLimit (queue.max.bytes)
	Stalls           atomic.Int64 // times that the log dir became stalled
	SlabReadBytes    atomic.Int64 // read from slabs, the buffers that hold the recent bytes of logs
	FileReadBytes    atomic.Int64 // not in memory, and so returned as ranges of files
	CorruptReads     atomic.Int64 // reads that met a corrupt range
	CorruptRanges    atomic.Int64 // corrupt ranges found by recovery and scrubbing
	RecoveredBytes   atomic.Int64 // read by recovery
	ReplayedBytes    atomic.Int64 // replayed from the commit journal at startup
	DirectCommits    atomic.Int64 // commits written directly to a segment
	Writebacks       atomic.Int64 // non-durable writes of committed data to segments
	WritebackBytes   atomic.Int64
	Checkpoints      atomic.Int64
	ScrubbedBytes    atomic.Int64 // bytes of sealed segments whose CRCs were checked
	ScrubPasses      atomic.Int64 // completed passes over all sealed segments
	ScrubPassEndMs   atomic.Int64 // when the last pass ended, in ms since the epoch; 0 if none has

	// lastNoSpace is when a log was last refused for lack of space, or nil; see Dir.Full.
	lastNoSpace atomic.Pointer[time.Time]
	// spaceSeenAfter is the same pointer as lastNoSpace if the disk has been seen to have ample space since that refusal; see
	// Dir.HasSpaceAgain.
	spaceSeenAfter atomic.Pointer[time.Time]
}

// Stats returns the statistics, which keep changing. The caller must only read them.
func (d *Dir) Stats() *DirStats { return &d.stats }

// SlabStats returns a snapshot of the slab pool.
func (d *Dir) SlabStats() slab.Stats { return d.pool.Stats() }

// QueuedLogs returns the number of logs that are waiting for the writer.
func (d *Dir) QueuedLogs() int64 { return int64(d.writer.Pending()) }
