package segment

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"millrace/segment/epoch"
	"millrace/segment/producer"
	"millrace/segment/slab"
)

// Log is the log of one partition. All methods may be called from any goroutine.
type Log struct {
	// Immutable.
	logID
	files logFiles
	opts  LogOptions

	// Written under mu; read without it. Invariant: start <= end and durable <= end (see checkOffsets).
	start   atomic.Int64 // first offset that may be read
	durable atomic.Int64 // one past the last offset known to be on disk
	end     atomic.Int64 // one past the last appended offset

	// The following fields are also read without mu.
	highWatermark atomic.Int64 // set without mu by the log's owner, usually package replication; at first noHighWatermark
	unstable      unstableTxn  // where the first unstable transaction begins
	integrity     integrity    // which records are lost or corrupt
	// truncations counts the calls of Truncate and Restart that began to remove records. A reader that sees it change
	// may have mixed old positions with new files, and starts over. Written under mu.
	truncations atomic.Int64
	failed      atomic.Bool // LogOptions.OnFailed was called
	replicated  atomic.Bool // the log has other replicas; see SetReplicated
	tookHidden  atomic.Bool // a batch with records that consumers must not see was appended; see TookHidden
	endQueued   atomic.Bool // the log is queued in Dir.ends, which will write its durable offset to disk

	// An append stores the next two offsets before it stores end, so both already cover every batch that a reader can see.

	// flushEnd is the end offset of the last batch that must be on disk to be acknowledged, or 0; see NeedsFlush.
	flushEnd atomic.Int64
	// plainFrom is the end offset of the last batch that a fetch must treat specially; see PlainFrom. Such a batch is either
	// empty, or a reset marker, which follows batches that were mirrored from another cluster.
	plainFrom atomic.Int64

	// mu guards all fields below, unless a field says otherwise.
	mu      sync.Mutex
	changed sync.Cond // broadcast when an operation that others may wait for ends; uses mu

	lifecycle  lifecycle
	truncation truncationState
	swapping   bool // retention, compaction or a repair has the exclusive right to remove or change sealed segments

	directory  partitionDirectory
	cfg        LogConfig
	segments   segmentList
	tail       tail // the memory buffers (slabs) that hold the newest bytes
	producers  *producer.State
	epochs     epoch.Cache
	fileOp     fileOpState     // the work on the last segment's files that appends wait for
	checkpoint checkpointState // the recovery point, and the progress towards the next one
	recovery   recoveryState   // whether the result of recovery is on disk yet
	trim       trimState       // the state of AdvanceStartOffset, which deletes records on request

	// Each of these does one job for the log. The package documentation lists most of them under "Structure".
	write      committer     // the log's side of the commit pipeline
	roller     roller        // starts new segments
	epochFile  epochFile     // maintains leader-epoch-checkpoint
	aborts     abortIndex    // finds the aborted transactions
	retention  retention     // keeps records from being deleted while they are needed
	limit      appendLimiter // measures the log for its AppendLimit
	compaction Compaction    // the operations of package compact
}

// Topic and Partition identify the log.
func (l *Log) Topic() string    { return l.topic }
func (l *Log) Partition() int32 { return l.partition }

// LogStartOffset returns the first offset that may be read.
func (l *Log) LogStartOffset() int64 { return l.start.Load() }

// LogEndOffset returns one past the last appended offset.
func (l *Log) LogEndOffset() int64 { return l.end.Load() }

// DurableOffset returns one past the last offset that is known to be on disk, whatever the durability of the topic.
func (l *Log) DurableOffset() int64 { return l.durable.Load() }

// NeedsFlush reports whether the log may hold a batch that is not on disk yet, but must be before it is acknowledged, such as a
// transaction marker (see countsOnlyOnDisk). It does not block.
func (l *Log) NeedsFlush() bool { return min(l.flushEnd.Load(), l.end.Load()) > l.durable.Load() }

// Size returns the total size of all segments in bytes.
func (l *Log) Size() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.segments.size()
}

// SetConfig changes the configuration. The change applies from the next append. New retention limits are checked
// within a second, unless the log dir has retention disabled.
func (l *Log) SetConfig(c LogConfig) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.RetentionMs != l.cfg.RetentionMs || c.RetentionBytes != l.cfg.RetentionBytes || c.DeleteByRetention != l.cfg.DeleteByRetention {
		l.dir.housekeeping.rechecks.add(l, time.Now())
	}
	l.cfg = c
	// The broker itself writes to some logs: dead letters, or copies of a queue's delayed messages. If this log is now one
	// of them, producers must leave free disk space for those writes.
	l.dir.keepHeadroom(&c)
	l.producers.SetExpiration(c.ProducerExpirationMs)
}

// LargestProducerID returns the largest producer ID that the log knows, or -1.
func (l *Log) LargestProducerID() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.LargestID()
}

// Producers describes the active producers, least recently active first.
func (l *Log) Producers() []ProducerInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.Producers()
}

// ProducersBelow returns a snapshot of the producer state that results from the records below offset. Pass it to
// RestartWith of a log that is to begin at offset. offset must not be above the last stable offset.
func (l *Log) ProducersBelow(offset int64) []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.Below(offset).AppendSnapshot(nil)
}

// newLog opens a log in the state that recovery has found.
func newLog(files logFiles, o LogOptions, r *recoveredLog) *Log {
	l := &Log{
		logID: files.logID, files: files, opts: o, cfg: o.Config,
		directory: r.directory, segments: r.segments, epochs: r.epochs, producers: r.producers,
		checkpoint: r.checkpoint, recovery: r.pending,
	}
	l.changed.L = &l.mu
	l.start.Store(r.start)
	l.durable.Store(r.end)
	l.end.Store(r.end)
	l.plainFrom.Store(r.plainFrom)
	l.highWatermark.Store(noHighWatermark)
	// A transaction is unstable until the high watermark has passed its marker. Recovery has already dropped those that
	// ended below the stored high watermark. Passing 0 keeps all others unstable until the owner sets the high watermark.
	l.publishUnstable(0)
	l.integrity.damagedOffset.Store(r.damagedAt)
	l.integrity.mayBeCorrupt.Store(r.segments.firstCorruptOffset(r.start) != notDamaged)
	// A log that the broker cannot work without is urgent: it may exceed the memory budget.
	l.tail = tail{pool: l.dir.pool, blockBytes: l.dir.align, nextClass: slab.Small, urgent: files.priority.UsesReserve()}
	l.epochFile = epochFile{log: l, epochFileStatus: r.epochFile}
	// No truncation has invalidated a compaction pass yet, and no offset limits retention.
	const noLimit = math.MaxInt64
	l.compaction = Compaction{log: l, gapsBelow: r.gapsBelow, validBelow: noLimit}
	l.retention = retention{log: l, limitOffset: noLimit}
	l.write.log = l
	l.roller.log = l
	l.aborts.log = l
	l.limit.log = l
	l.integrity.log = l
	l.aborts.abortsEnd.Store(abortsUnknown) // until a reader has looked, aborted transactions may be anywhere
	l.roller.drawJitter(&l.cfg)
	return l
}

// fail calls LogOptions.OnFailed, at most once.
func (l *Log) fail(err error) {
	if !l.failed.Swap(true) && l.opts.OnFailed != nil {
		l.opts.OnFailed(err)
	}
}

// Dir returns the log dir that holds the log.
func (l *Log) Dir() *Dir { return l.dir }

// Err returns why the log can no longer be written, or nil. The only reason is an offline log dir.
func (l *Log) Err() error { return l.dir.offline() }
