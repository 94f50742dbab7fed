package segment

import (
	"sync/atomic"
	"time"

	"millrace/net/latency"
	"millrace/segment/slab"
)

// firstLatencyBound is the bound of the first bucket of DirStats.WriteLatency.
const firstLatencyBound = 16 * time.Microsecond

// dirStats are the counters behind DirStats.
type dirStats struct {
	appendedBatches, appendedBytes           atomic.Int64
	writes, writtenBytes, flushes            atomic.Int64
	inFlight                                 atomic.Int64
	segmentsCreated, rolls, idleCloses       atomic.Int64
	lastNoSpace                              atomic.Pointer[time.Time] // see Dir.Full
	spaceSince                               atomic.Pointer[time.Time] // lastNoSpace, if space was seen since then
	segmentsDeleted, noSpace, overLimit      atomic.Int64
	slabReadBytes, fileReadBytes             atomic.Int64
	corruptReads, corruptRanges              atomic.Int64
	recoveredBytes, replayedBytes            atomic.Int64
	journalWrites, journalLogs, journalBytes atomic.Int64
	directCommits                            atomic.Int64
	writebacks, writebackBytes, checkpoints  atomic.Int64
	scrubbedBytes, scrubPasses               atomic.Int64
	scrubPassEndMs                           atomic.Int64
	stalls                                   atomic.Int64
	latency                                  latency.Counters
}

// DirStats is a snapshot of a log dir's gauges, and of its counters since it was opened.
type DirStats struct {
	Logs            int
	OpenLogs        int   // logs whose active segment is open
	IdleCloses      int64 // times that an idle log closed its files
	AppendedBatches int64
	AppendedBytes   int64
	Writes          int64 // write operations; AppendedBatches/Writes measures group commit
	WrittenBytes    int64 // including rewrites of partial blocks
	Flushes         int64 // durable writes
	QueuedLogs      int64 // logs waiting for the writer now
	InFlight        int64 // writes in flight
	SegmentsCreated int64
	SegmentRolls    int64
	SegmentsDeleted int64
	NoSpace         int64 // allocations refused by a full disk
	OverLimit       int64 // batches refused because of an AppendLimit
	Stalls          int64 // times that the log dir became stalled
	SlabReadBytes   int64 // read from memory
	FileReadBytes   int64 // returned as file ranges
	CorruptReads    int64 // reads that met a corrupt range
	CorruptRanges   int64 // corrupt ranges found by recovery and scrubbing
	RecoveredBytes  int64 // read by recovery
	ReplayedBytes   int64 // replayed from the commit journal at startup
	JournalWrites   int64 // commit groups written to the journal
	JournalLogs     int64 // logs in those groups, summed
	JournalBytes    int64 // size of those groups with padding, excluding zero-filling
	DirectCommits   int64 // commits written directly to a segment
	Writebacks      int64 // non-durable writes of committed data to segments
	WritebackBytes  int64
	Checkpoints     int64
	ScrubbedBytes   int64 // bytes of sealed segments whose CRCs were checked
	ScrubPasses     int64 // completed passes over all sealed segments
	ScrubPassEndMs  int64 // when the last pass ended, in ms since the epoch; 0 if none has
	Slabs           slab.Stats
	WriteLatency    latency.Histogram
}

// Stats returns the current statistics. The fields are read one by one, so they need not be consistent with each other.
func (d *Dir) Stats() DirStats {
	s := &d.stats
	out := DirStats{
		AppendedBatches: s.appendedBatches.Load(),
		AppendedBytes:   s.appendedBytes.Load(),
		Writes:          s.writes.Load(),
		WrittenBytes:    s.writtenBytes.Load(),
		Flushes:         s.flushes.Load(),
		InFlight:        s.inFlight.Load(),
		SegmentsCreated: s.segmentsCreated.Load(),
		SegmentRolls:    s.rolls.Load(),
		SegmentsDeleted: s.segmentsDeleted.Load(),
		NoSpace:         s.noSpace.Load(),
		OverLimit:       s.overLimit.Load(),
		Stalls:          s.stalls.Load(),
		SlabReadBytes:   s.slabReadBytes.Load(),
		FileReadBytes:   s.fileReadBytes.Load(),
		CorruptReads:    s.corruptReads.Load(),
		CorruptRanges:   s.corruptRanges.Load(),
		RecoveredBytes:  s.recoveredBytes.Load(),
		ReplayedBytes:   s.replayedBytes.Load(),
		JournalWrites:   s.journalWrites.Load(),
		JournalLogs:     s.journalLogs.Load(),
		JournalBytes:    s.journalBytes.Load(),
		DirectCommits:   s.directCommits.Load(),
		Writebacks:      s.writebacks.Load(),
		WritebackBytes:  s.writebackBytes.Load(),
		Checkpoints:     s.checkpoints.Load(),
		ScrubbedBytes:   s.scrubbedBytes.Load(),
		ScrubPasses:     s.scrubPasses.Load(),
		ScrubPassEndMs:  s.scrubPassEndMs.Load(),
		Slabs:           d.pool.Stats(),
		WriteLatency:    latency.Histogram{FirstBound: firstLatencyBound},
	}
	s.latency.AddTo(&out.WriteLatency)
	d.writer.mu.Lock()
	out.QueuedLogs = int64(len(d.writer.pending))
	d.writer.mu.Unlock()
	out.OpenLogs, out.IdleCloses = len(d.openLogs.list()), s.idleCloses.Load()
	d.mu.Lock()
	out.Logs = len(d.logs)
	d.mu.Unlock()
	return out
}
