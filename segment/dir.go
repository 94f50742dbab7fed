package segment

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/batch"
	"millrace/segment/checkpointfile"
	"millrace/segment/commit"
	"millrace/segment/deleter"
	"millrace/segment/dirmeta"
	"millrace/segment/filecache"
	"millrace/segment/journal"
	"millrace/segment/slab"
	"millrace/segment/space"
	"millrace/segment/uring"
	"millrace/segment/vfs"
)

// This file opens a log dir (OpenDir) and the logs in it (OpenLog). Together they recover from a crash: OpenDir replays the
// journal into the segments, and OpenLog then checks the batches after the log's recovery point.
//
//   - The journal is a write-ahead log that all logs of the log dir share. Small appends become durable there, and are
//     copied to their segments later.
//   - A log's recovery point is the offset below which its segments are known to be on disk.
//   - A checkpoint flushes the segments, advances the recovery points, and frees the journal's files for reuse.
//   - The reserve is a preallocated file that is removed when the disk is full, to make room for important writes.

// blockSize is the alignment of the positions, lengths and memory of direct writes, in bytes.
const blockSize = slab.Align

func alignUp(n, to int64) int64 { return (n + to - 1) / to * to }

const (
	defaultSlabBytes              = 256 << 20
	defaultRetentionCheckInterval = 5 * time.Minute
	defaultOpenFiles              = 4096
	// maxConcurrentOpens is how many logs are opened at once. Opening mostly waits for the disk.
	maxConcurrentOpens = 16
)

type topicPartition struct {
	topic     string
	partition int32
}

// Dir is one log dir: its logs, and the writer, memory and background work that they share. All methods may be called
// from any goroutine.
type Dir struct {
	// Set by OpenDir.
	opts        DirOptions
	log         *slog.Logger
	disk        Disk
	lockFile    *os.File        // holds the flock
	root        *os.File        // the directory itself, to notice its removal
	linkedDisks vfs.FileSystems // other file systems that hold partition directories, through symbolic links
	directFlag  int             // O_DIRECT or 0
	align       int64           // alignment of writes: blockSize, or 1 with buffered I/O
	engineName  string          // see Engine
	ioName      string          // see IO
	wasClean    bool            // the last process shut down cleanly

	// From meta.properties.
	id          string // directory.id
	missingID   bool   // the log dir has partitions, but no stored directory.id; see MissingID
	metadataDir string // the log dir that holds the metadata log, if it is another one

	// The write path.
	pool                *slab.Pool // the memory for appended batches
	memoryWaiters       memoryWaiters
	writer              *commit.Pipeline
	journal             *journal.Journal
	preallocator        *journalPreallocator
	checkpointer        *checkpointer
	uncheckpointedBytes atomic.Int64 // bytes appended to all logs since the last checkpoint

	// Files and disk space.
	space              *space.Manager
	files              *filecache.Cache // the files that are open for reading
	openLogs           openLogs         // the logs whose active segment has open files
	segmentCreator     segmentCreator
	deleter            *deleter.Deleter
	lastTempFileNumber atomic.Int64 // makes the names of new segment files unique until they get their final ones
	segmentCount       segmentCount
	// fileWorker creates, names, extends and seals segments, and writes their producer snapshots. The order of its normal
	// jobs ensures that a recovery point never passes an unsealed segment or an unwritten snapshot. Truncations and
	// checkpoints wait for the worker, so a job must never wait for either of them. A job must not read a log either,
	// because a read may wait for a truncation.
	fileWorker *workQueue
	// locator finds the file position of the log start offset, for logs whose size is limited by queue.max.bytes
	// (appendLimiter.locateStart). That job reads a log, so it cannot run on fileWorker.
	locator   *workQueue
	syncAllMu sync.Mutex // held by syncAll

	// State for recovery at startup. The checkpoint files hold one offset for each log. A change takes effect in memory,
	// and reaches the disk with the next call of Write.
	recoveryPoints *checkpointfile.File
	startOffsets   *checkpointfile.File
	highWatermarks *checkpointfile.File
	ends           durableEnds          // how far each log is on disk
	damage         *checkpointfile.File // the first damaged offset of each damaged log
	compaction     compactionState
	manifest       manifestCache   // the state of the logs at the last clean shutdown
	brokerEpochs   markerEpochs    // the broker epochs in the clean-shutdown marker
	replayed       replayedOffsets // how far the journal held records of the logs that are not open yet
	unsyncedLogs   unsyncedLogs    // logs whose recovery is not on disk yet; see SyncRecovered

	// Health and maintenance.
	failure      atomic.Pointer[error] // why the log dir is offline, or nil
	stalls       stallDetector
	housekeeping *housekeeping
	scrubber     *scrubber
	stats        DirStats

	// Semaphores. Each limits the number of the things that its comment names.
	openSlots       chan struct{} // logs that are being opened
	recoverySlots   chan struct{} // logs whose recovery has much to read
	fileOpSlots     chan struct{} // file operations that are in a system call
	truncationSlots chan struct{} // calls of Truncate and Restart that are doing file I/O

	mu   sync.Mutex
	logs map[topicPartition]*Log // an entry is nil while its log is being opened
	// deletedInJournal lists the deleted logs that still have data in the journal. Journal files are numbered by
	// generation, and the value is the generation of the last file with such data.
	deletedInJournal map[topicPartition]uint64
	closed           atomic.Bool // Close has begun, so nothing is opened or appended any more; set under mu
}

// OpenDir opens a log dir, creating it if necessary. It locks the directory, checks meta.properties, probes the I/O
// engine and mode, and replays the commit journal. It returns dirmeta.ErrLocked if another process has the directory, and
// ErrForeignDir if the directory belongs to another node or cluster. Use OpenLog to open the logs.
func OpenDir(o DirOptions) (*Dir, error) {
	o = o.withDefaults()
	d := &Dir{opts: o, log: o.Logger, disk: o.Disk, logs: map[topicPartition]*Log{}, deletedInJournal: map[topicPartition]uint64{}}
	d.space = space.NewManager(d.disk, o.Path, &o.Device.space, d.log)
	if err := d.open(); err != nil {
		if d.lockFile != nil {
			d.lockFile.Close()
		}
		if d.ends.File != nil {
			d.ends.Close()
		}
		d.linkedDisks.Close()
		d.root.Close()
		return nil, fmt.Errorf("log dir %s: %w", o.Path, err)
	}
	return d, nil
}

// open does the work of OpenDir. If it fails, OpenDir closes the files that it has opened.
func (d *Dir) open() (err error) {
	if err := d.claimDirectory(); err != nil {
		return err
	}
	// Choose how to write. With io_uring, writes in flight go on after the process is killed. The engine therefore gets the
	// lock file, so that the log dir stays locked until those writes have completed.
	if err := d.chooseIO(); err != nil {
		return err
	}
	engine, why, err := uring.New(d.opts.Engine, commit.EngineDepth, int(d.lockFile.Fd()))
	if err != nil {
		return err
	}
	d.engineName = fmt.Sprintf("%s (%s)", engine.Name(), why)
	// Load what the last process has left, and replay its journal into the segments.
	if err := d.loadState(); err != nil {
		return err
	}
	d.checkpointer = &checkpointer{worker: newWorker(), dir: d}
	d.preallocator = &journalPreallocator{worker: newWorker(), dir: d}
	if err := d.openJournal(); err != nil {
		return err
	}
	// If all commits are to use the journal, create a journal file now. Otherwise the first small commit asks for one.
	if d.opts.Commit == commitJournal {
		d.preallocator.allocate()
	}
	d.setLimits()
	d.segmentCreator.dir = d
	if err := d.startWriter(engine); err != nil {
		return err
	}
	d.startBackgroundWork()
	return nil
}

// claimDirectory creates the directory if necessary, locks it, and checks that it belongs to this node.
func (d *Dir) claimDirectory() (err error) {
	if err := os.MkdirAll(d.opts.Path, 0o755); err != nil {
		return err
	}
	if d.root, err = os.Open(d.opts.Path); err != nil {
		return err
	}
	if d.lockFile, err = dirmeta.Lock(d.opts.Path); err != nil {
		return err
	}
	if err := d.checkMeta(); err != nil {
		return err
	}
	if d.linkedDisks, err = vfs.OpenLinkedFileSystems(d.opts.Path); err != nil {
		return err
	}
	return nil
}

// setLimits sets the limits on memory, open files and concurrent work.
func (d *Dir) setLimits() {
	d.pool = d.newPool()
	maxOpenLogs, maxReadFiles := fileLimits(d.opts.Dirs)
	d.files = filecache.New(min(maxReadFiles, defaultOpenFiles), maxReadFiles, d.Device().reads, d.Device().replicaReads)
	d.openLogs = openLogs{limit: maxOpenLogs, fdThreshold: fdThreshold(), logs: map[*Log]struct{}{}}
	if d.opts.MaxOpenLogs > 0 {
		d.openLogs.limit = d.opts.MaxOpenLogs
	}
	d.openSlots = make(chan struct{}, max(maxConcurrentOpens, d.opts.RecoveryThreads))
	d.fileOpSlots = make(chan struct{}, maxFileOps)
	d.truncationSlots = make(chan struct{}, maxFileOps)
	d.recoverySlots = make(chan struct{}, d.opts.RecoveryThreads)
}

// startBackgroundWork starts the log dir's goroutines, except for the writer.
func (d *Dir) startBackgroundWork() {
	d.housekeeping = newHousekeeping(d)
	d.deleter = deleter.Start(deleter.Options{FS: d.disk, Queue: d.Device().deletions, Logger: d.log,
		AppendedBytes: d.stats.AppendedBytes.Load, OwnsFile: d.ownsFile, OnExpedited: d.housekeeping.wake})
	d.stalls.worker = newWorker()
	go d.stalls.run(d)
	// The stall detector watches the jobs of the file worker. Whenever the worker becomes idle, it saves the recovery
	// points, which sealing a segment advances.
	runWatched := func(job func()) {
		defer d.stalls.track()()
		job()
	}
	d.fileWorker = startWorkQueue(runWatched, d.saveRecoveryPoints)
	d.locator = startWorkQueue(func(job func()) { job() }, func() {}) // is not watched, and does nothing when idle
	go d.checkpointer.run()
	go d.preallocator.run()
	go d.ends.run()
	d.scrubber = startScrubber(d)
	go d.housekeeping.run()
}

// loadState reads the checkpoint files, reads and removes the clean-shutdown marker, and creates the disk space reserve.
func (d *Dir) loadState() (err error) {
	d.recoveryPoints, err = d.loadCheckpoint(recoveryPointFile, d.log.Warn,
		"recovery point checkpoint is corrupt; recovery will read all logs from their start")
	if err != nil {
		return err
	}
	d.startOffsets, err = d.loadCheckpoint(startOffsetFile, d.log.Error,
		"log start offset checkpoint is corrupt; deleted records may become visible again")
	if err != nil {
		return err
	}
	d.highWatermarks, err = d.loadCheckpoint(highWatermarkFile, d.log.Warn,
		"high watermark checkpoint is corrupt; high watermarks begin at the log start offsets")
	if err != nil {
		return err
	}
	if err := d.loadDamage(); err != nil {
		return err
	}
	if err := d.compaction.load(d); err != nil {
		return err
	}
	if d.wasClean, err = d.consumeCleanShutdown(); err != nil {
		return err
	}
	if err := d.ends.load(d); err != nil {
		return err
	}
	d.space.CreateReserve()
	if d.opts.EmergencyReserve {
		d.space.KeepEmergencyReserve()
	}
	return nil
}

// loadCheckpoint reads a checkpoint file. If the file is corrupt, it logs message through report and returns no error.
func (d *Dir) loadCheckpoint(name string, report func(string, ...any), message string) (*checkpointfile.File, error) {
	f, err := checkpointfile.Load(d.disk, filepath.Join(d.opts.Path, name))
	if errors.Is(err, checkpointfile.ErrCorrupt) {
		report(message, "err", err)
		return f, nil
	}
	return f, err
}

// OpenLog opens a partition's log, and recovers it if necessary. It blocks, and may be called from many goroutines at
// once. OnDurable is not called for existing records. OpenLog returns ErrClosed after Close, and ErrNoSpace if the disk
// is full; in that case it may be retried.
func (d *Dir) OpenLog(topic string, partition int32, o LogOptions) (*Log, error) {
	tp := topicPartition{topic, partition}
	return d.openLog(tp, d.logPath(tp), o)
}

// openLog opens the log in the directory path under the name tp. If it fails only to sync the recovered log, it returns
// both the log and the error, and the log dir is offline.
func (d *Dir) openLog(tp topicPartition, path string, o LogOptions) (*Log, error) {
	if err := d.reserveName(tp); err != nil {
		return nil, err
	}
	d.AwaitName(tp.topic, tp.partition)
	d.openSlots <- struct{}{}
	// The broker itself writes to some logs, such as those for dead letters or delayed messages. If this is such a log,
	// producers must leave some of the disk free for it.
	d.keepHeadroom(&o.Config)
	files := logFiles{logID{d, tp.topic, tp.partition, path, filepath.Base(path)}, o.TopicID, o.Config.SpacePriority}
	r, err := d.recoverLog(files, o.Config)
	<-d.openSlots

	// Publish the log, or free its name again.
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil && d.closed.Load() {
		err = ErrClosed
	}
	if err != nil {
		if vfs.IsNoSpace(err) {
			_ = d.disk.Remove(path) // removes only an empty, half-created directory
		}
		delete(d.logs, tp)
		return nil, fmt.Errorf("open log %s: %w", path, err)
	}
	l := newLog(files, o, &r.recoveredLog)
	d.logs[tp] = l
	// d.replayed has the offset up to which the journal held records of this log, and recovery has checked that the log
	// reaches it. From now on a truncation may shorten the log, which a later recovery would mistake for a loss. So forget
	// the offset.
	d.replayed.forget(l.name)
	// Two things may need a sync: the result of recovery, and the change of d.replayed if d.replayed is stored in a file.
	mustSync := l.recovery.needsSync || d.replayed.persisted.Load()
	if !mustSync {
		return l, nil
	}
	if syncNow := d.unsyncedLogs.add(l); !syncNow {
		return l, nil // the broker is starting, and SyncRecovered will sync all logs together
	}
	d.mu.Unlock()
	err = d.syncRecovered([]*Log{l})
	d.mu.Lock() // for the deferred Unlock
	return l, err
}

// reserveName puts a nil entry for tp in d.logs, so that no other call opens the same log while it is being recovered.
func (d *Dir) reserveName(tp topicPartition) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed.Load() {
		return ErrClosed
	}
	if _, taken := d.logs[tp]; taken {
		return fmt.Errorf("open log %s: already open", d.logPath(tp))
	}
	d.logs[tp] = nil
	return nil
}

// recoverLog recovers a log from its files. On a full disk it starts over after space was released from the reserve, and
// returns ErrNoSpace if that does not help. It is called without d.mu.
func (d *Dir) recoverLog(files logFiles, cfg LogConfig) (*logRecovery, error) {
	var r *logRecovery
	err := d.space.RetryWithReserve(func() (err error) {
		r = newRecovery(files, cfg)
		err = r.open()
		if err != nil {
			r.producers.SetBudget(nil) // the producers of this attempt no longer count against the node's budget
		}
		return err
	})
	if vfs.IsNoSpace(err) {
		d.noteFull()
		err = fmt.Errorf("%w: %w", ErrNoSpace, err)
	}
	return r, err
}

// AwaitName waits until the journal holds no data of a deleted log with this topic and partition. After a crash, such data
// would be replayed into the next log of that name. The wait takes at most one checkpoint. OpenLog and Promote call
// AwaitName themselves. A caller that holds a lock while they run should call AwaitName before it takes that lock.
func (d *Dir) AwaitName(topic string, partition int32) {
	d.mu.Lock()
	generation := d.deletedInJournal[topicPartition{topic, partition}]
	d.mu.Unlock()
	if generation == 0 { // the map has no entry
		return
	}
	// Journal files are numbered by generation, and OldestLiveGeneration is the oldest one whose data is still needed.
	for generation >= d.journal.OldestLiveGeneration() && d.offline() == nil && !d.closed.Load() {
		d.checkpointer.recycle()
	}
}

// logPath returns the path of a partition's directory.
func (d *Dir) logPath(tp topicPartition) string {
	return filepath.Join(d.opts.Path, fmt.Sprintf("%s-%d", tp.topic, tp.partition))
}

// forget removes l from the log dir, which frees its name. It leaves another log of the same name alone.
func (d *Dir) forget(tp topicPartition, l *Log) {
	d.openLogs.remove(l)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.logs[tp] == l {
		delete(d.logs, tp)
	}
}

// noteDeletedInJournal records which of the deleted logs still have data in the journal. It also drops the entries whose
// journal files have been recycled since.
func (d *Dir) noteDeletedInJournal(deleted []*deletion) {
	d.mu.Lock()
	defer d.mu.Unlock()
	oldestLive := d.journal.OldestLiveGeneration()
	maps.DeleteFunc(d.deletedInJournal, func(_ topicPartition, generation uint64) bool { return generation < oldestLive })
	for _, x := range deleted {
		if l := x.log; l.write.journalGeneration >= oldestLive {
			d.deletedInJournal[topicPartition{l.topic, l.partition}] = l.write.journalGeneration
		}
	}
}

// Logs returns the logs that OpenLog has opened, including the idle ones, in no particular order.
func (d *Dir) Logs() []*Log {
	d.mu.Lock()
	defer d.mu.Unlock()
	logs := make([]*Log, 0, len(d.logs))
	for _, l := range d.logs {
		if l != nil {
			logs = append(logs, l)
		}
	}
	return logs
}

// saveRecoveryPoints writes the recovery points if they have changed.
func (d *Dir) saveRecoveryPoints() {
	if err := d.recoveryPoints.Write(); err != nil {
		d.log.Warn("failed to write the recovery points; recovery after a crash will take longer", "err", err)
	}
}

// Engine returns the name of the I/O engine, and why it was chosen.
func (d *Dir) Engine() string { return d.engineName }

// IO returns "direct" or "buffered", followed by the reason if that is a fallback.
func (d *Dir) IO() string { return d.ioName }

// Path returns the path of the log dir.
func (d *Dir) Path() string { return d.opts.Path }

// ID returns the directory.id of meta.properties, which identifies the log dir wherever it is mounted.
func (d *Dir) ID() string { return d.id }

// WasClean reports whether the last process that used the log dir shut down cleanly.
func (d *Dir) WasClean() bool { return d.wasClean }

// Usage returns the size of the log dir's file system, and how much of it an unprivileged process can still use. Both
// results are 0 after an error.
func (d *Dir) Usage() (totalBytes, usableBytes int64) {
	var st unix.Statfs_t
	if err := unix.Statfs(d.opts.Path, &st); err != nil {
		return 0, 0
	}
	return space.Usage(&st)
}

func (d *Dir) nowMs() int64 { return d.opts.Now().UnixMilli() }

// NewSlot returns a batch.Slot, which bounds the memory that the node uses to copy and decompress stored batches for its
// own work.
func (d *Dir) NewSlot() batch.Slot {
	if d.opts.NewSlot == nil {
		return batch.Unlimited{}
	}
	return d.opts.NewSlot()
}
