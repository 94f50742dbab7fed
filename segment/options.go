package segment

import (
	"cmp"
	"log/slog"
	"runtime"
	"time"

	"millrace/segment/batch"
	"millrace/segment/producer"
	"millrace/segment/slab"
	"millrace/segment/space"
)

// Durability says when an appended batch counts as written.
type Durability int8

const (
	Flush      Durability = iota // on disk (default)
	Replicated                   // written like Flush; replication may acknowledge a batch before that, from memory
	Async                        // written like Flush, but acknowledged from the leader's memory
)

// DirOptions configures one log dir. A zero value selects the default that the field's comment gives.
//
// Several options tune the write path. An append copies its batch into a slab, a pooled memory buffer. The log dir's writer
// then makes the new bytes of many logs durable together, as a commit group. It writes them either to their segment files or to
// the journal, a write-ahead log that all logs share. A checkpoint flushes the segment files, so that the journal can be reused.
type DirOptions struct {
	Path      string
	NodeID    int32
	ClusterID string
	Logger    *slog.Logger

	// Engine is how writes are submitted: "ring" (io_uring), "pwritev2", or "auto" to probe for io_uring.
	Engine string
	// IO is "direct" (O_DIRECT), "buffered" (through the page cache), or "auto" to probe the file system.
	IO string
	// Commit is where a log's new bytes are made durable: "direct" (in their segment file), "journal" (in the log dir's
	// journal), or "auto" to choose by their size. Default: "auto".
	Commit string

	SlabBytes    int64 // memory for write buffers and the hot tail, the newest data of each log; default 256 MiB
	JournalBytes int64 // size of the largest journal file; default 128 MiB, less on a small file system
	// CheckpointBytes is how many bytes may be appended to one log before a checkpoint is due. The limit for all logs
	// together is at least twice as high. Default: 64 MiB.
	CheckpointBytes int64
	// CopierBytes is the size at or above which a separate goroutine copies a commit group into the journal's buffer, so
	// that the writer can go on meanwhile. Default: the writer copies every group itself.
	CopierBytes int
	// Cache keeps data that has left the hot tail. The log dirs of a node share it. Default: no cache.
	Cache *slab.Cache

	EmergencyReserve bool // keep .reserve-emergency, a second reserve of disk space; see package space
	// SideFilePrefixes lists the name prefixes of side files, which are files that other packages keep in a partition
	// directory (Log.SideFiles), such as the delay index of a queue. Names that begin with an offset need not be listed. The
	// list matters if the partition directory is a symbolic link: only files with known names are then deleted with the log.
	SideFilePrefixes []string

	Device *Device // the log dir's file system, as Devices returns it; default: one that no other log dir shares

	Dirs            int // number of log dirs that share the process's limit of open files; default 1
	MaxOpenLogs     int // logs whose active segment may be open at once; default: derived from the limit of open files
	RecoveryThreads int // logs with much to read that are recovered at once; default: the number of CPUs
	// NewSlot returns a batch.Slot, which bounds the memory that the node uses to copy and decompress stored batches for
	// its own purposes. Default: batch.Unlimited.
	NewSlot func() batch.Slot

	RetentionCheckInterval time.Duration // negative disables retention; default 5 minutes
	StallTimeout           time.Duration // time without a completed operation after which the dir is stalled; default 5 s
	// ScrubInterval is the time between the starts of two scrub passes, which reread the segments to find corruption.
	// Default: 7 days.
	ScrubInterval time.Duration
	// ScrubBytesPerSecond is the read rate of a scrub pass. Default: there are no passes, and only the segments that are
	// suspected of corruption are scrubbed.
	ScrubBytesPerSecond int64
	// HighWatermarkCheckpointInterval is how often changed high watermarks are written, to within a second. Default: 5 s.
	HighWatermarkCheckpointInterval time.Duration

	// The next four functions let a broker correct for a wall clock that is wrong, which could otherwise delete records early.
	Now      func() time.Time // default time.Now
	ExpiryMs func() int64     // the clock by which records and producers expire; default Now
	// AgeMs returns the age of the timestamp ms by the clock of ExpiryMs. A timestamp in the future has a negative age.
	// Default: ExpiryMs() - ms.
	AgeMs func(ms int64) int64
	// FileTimeMs converts a file's modification time to the clock of Now. Default: no conversion.
	FileTimeMs func(time.Time) int64

	ProducerBudget *producer.Budget // limits the producers that all log dirs of a node remember; default: no limit
	// MaxSegments is a soft limit on the segments of the log dir. Once it is reached, logs postpone rolling small segments;
	// see log_roll_limit.go. Default: no limit.
	MaxSegments int64
	// RetentionScope says which retention limits apply to a log at the moment. For example, a follower leaves deletion by age
	// to its leader, and a broker that has lost the controller suspends retention. It is called with no lock held.
	// Default: always RetentionBySizeAndAge.
	RetentionScope func(*Log) RetentionScope

	// OnOffline, if set, is called once when the log dir goes offline, after every log's OnFailed. It may be called on
	// any goroutine.
	OnOffline func(error)

	Disk Disk // for tests; default: the real file system
}

func (o DirOptions) withDefaults() DirOptions {
	o.SlabBytes = cmp.Or(o.SlabBytes, defaultSlabBytes)
	o.CheckpointBytes = cmp.Or(o.CheckpointBytes, defaultCheckpointBytes)
	if o.Device == nil {
		o.Device = newDevice()
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.ExpiryMs == nil {
		o.ExpiryMs = func() int64 { return o.Now().UnixMilli() }
	}
	if o.AgeMs == nil {
		o.AgeMs = func(ms int64) int64 { return o.ExpiryMs() - ms }
	}
	if o.FileTimeMs == nil {
		o.FileTimeMs = time.Time.UnixMilli
	}
	if o.RetentionScope == nil {
		o.RetentionScope = func(*Log) RetentionScope { return RetentionBySizeAndAge }
	}
	o.Logger = LimitDiskFaults(cmp.Or(o.Logger, slog.Default()))
	o.RetentionCheckInterval = cmp.Or(o.RetentionCheckInterval, defaultRetentionCheckInterval)
	if o.HighWatermarkCheckpointInterval <= 0 {
		o.HighWatermarkCheckpointInterval = defaultHighWatermarkCheckpointInterval
	}
	if o.StallTimeout <= 0 {
		o.StallTimeout = defaultStallTimeout
	}
	if o.RecoveryThreads <= 0 {
		o.RecoveryThreads = runtime.NumCPU()
	}
	o.Commit = cmp.Or(o.Commit, commitAuto)
	if o.Disk == nil {
		o.Disk = RealDisk{}
	}
	return o
}

// LogConfig is the part of a topic's configuration that the log acts on. Most fields are Kafka's topic configs of a
// similar name, such as segment.bytes. The others serve three features of Millrace; see "Hooks" in the package documentation:
//   - A queue is a topic that deletes its records once they are consumed, and that may delay messages.
//   - A mirrored topic is a copy of a topic in another cluster.
//   - Tiering uploads segments to a remote store.
type LogConfig struct {
	SegmentBytes       int32
	SegmentMs          int64
	SegmentJitterMs    int64
	SegmentIndexBytes  int32
	IndexIntervalBytes int32
	RetentionMs        int64 // -1: no limit
	RetentionBytes     int64 // -1: no limit
	DeleteByRetention  bool  // cleanup.policy includes delete
	Compact            bool  // cleanup.policy includes compact; package compact uses the next five fields
	MinDirtyRatio      float64
	MinCompactionLagMs int64
	MaxCompactionLagMs int64
	DeleteRetentionMs  int64
	CompressionLevels  [5]int // by codec, for recompression; see batch.DefaultLevel
	FlushMessages      int64  // flush.messages: with Async, an append waits for the disk after so many records; 0: never
	FileDeleteDelayMs  int64
	Preallocate        bool           // allocate a segment's full size at once, instead of in steps
	SpacePriority      space.Priority // how much of the disk space reserve the log may use on a full disk
	// Before a queue can delete an old record, the broker may have to store it again: as a copy if its delivery is still
	// delayed, or as a dead letter in another topic if it could not be processed. CopiesRecords and DeadLetters mark the logs that
	// get those appends. The log dir then keeps headroom for them, which is disk space that producers must leave free.
	CopiesRecords        bool
	DeadLetters          bool
	Durability           Durability
	ProducerExpirationMs int64
	// Recreated is set if the topic replaces a deleted one of the same name. Producers that were running then continue
	// their sequences, so the first batch of an empty log need not have sequence 0.
	Recreated       bool
	AppendLimit     AppendLimit // the size at which a queue refuses appends: queue.max.bytes
	UnusedSideFiles string      // recovery removes files with this suffix, such as a queue's obsolete key indexes
	// Holds has the space-separated names of the log's holds. A hold is an offset at or above which retention keeps the records,
	// as a queue needs for messages that are still delayed. It begins at the log start offset; see Log.RaiseHold.
	Holds   string
	Refusal Refusal // set for mirrored topics and read-only topics
	// AwaitsLimit is set by tiering, so that no segment is deleted before it is uploaded. Retention then deletes nothing until
	// Log.LimitRetention has said how far it may go.
	AwaitsLimit bool
}

// Refusal makes a log refuse the appends of a leader, that is, the batches to which the log would assign offsets. Batches
// that a follower or a mirror copies have their offsets already, and are accepted. The zero value refuses nothing.
type Refusal struct {
	Err error // what a refused append returns
	// KeepsProducers is set for a read-only topic, so that its producers can finish: the log still takes transaction markers,
	// and recognizes the retries of stored batches. It is not set for a mirrored topic, whose producers write to another cluster.
	KeepsProducers bool
}

// RefusesAll reports whether the log takes only batches that have their offsets already, as in a mirrored topic.
func (r Refusal) RefusesAll() bool { return r.Err != nil && !r.KeepsProducers }

// LogOptions configures one log.
type LogOptions struct {
	TopicID [16]byte
	Config  LogConfig
	// background is set for a future log, the target of a move between log dirs. The I/O scheduler treats its commits as
	// background work.
	background bool
	// OnDurable reports that every record below offset counts as written. It is called after every advance of
	// DurableOffset, usually on the writer goroutine. For an Async log, whose records count as written before they are
	// on disk, it is also called by the appender.
	//
	// Calls may be concurrent, and may repeat an offset or arrive out of order. A call may even arrive after Truncate or
	// Restart has removed the records. An owner that uses Truncate or Restart must therefore read DurableOffset, and not
	// rely on the argument.
	// OnDurable must not block or append to the log.
	OnDurable func(offset int64)
	// OnFailed is called once, from any goroutine, when the log can no longer be written.
	OnFailed func(error)
	// OnCorrupt is called on a background goroutine when the open log becomes corrupt. It must not block. See Log.Corrupt.
	OnCorrupt func()
	// OnRetention is called with no lock held after retention has deleted segments, which may advance the log start
	// offset. It must not block.
	OnRetention func()
}

// AppendInfo is the result of an append.
type AppendInfo struct {
	BaseOffset     int64
	LastOffset     int64
	LogStartOffset int64
	AppendTimeMs   int64 // the batch's log append time, or -1; for a duplicate, that of the original
	Duplicate      bool  // an idempotent retry; nothing was appended
}

// Range is a part of the result of Read: either slab memory or a range of a file. The holder must call Ref.Release
// exactly once.
type Range struct {
	Mem []byte                 // nil for a file range
	Fd  int                    // the file of a file range, never 0
	Off int64                  // the position of a file range in its file
	Len int                    // in bytes, for both kinds
	Ref interface{ Release() } // keeps Mem or Fd valid
}

// TimestampOffset is the result of a lookup by time.
type TimestampOffset struct {
	Timestamp   int64 // -1: none
	Offset      int64 // -1: none
	LeaderEpoch int32
}

// ProducerInfo describes one active producer, as DescribeProducers reports it.
type ProducerInfo = producer.Info
