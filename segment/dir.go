package segment

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/backpressure"
	"millrace/segment/checkpointfile"
	"millrace/segment/deleter"
	"millrace/segment/journal"
	"millrace/segment/pagecache"
	"millrace/segment/slab"
	"millrace/segment/space"
	"millrace/segment/uring"
	"millrace/segment/vfs"
)

// blockSize is the alignment of direct writes: positions, lengths and memory, bytes.
const blockSize = slab.Align

func alignUp(n, to int64) int64 { return (n + to - 1) / to * to }

const (
	defaultSlabBytes      = 256 << 20
	defaultRetentionCheck = 5 * time.Minute
	defaultOpenFiles      = 4096
	// maxConcurrentOpens is how many logs are opened at once: with little to read they wait for the disk most of the time.
	maxConcurrentOpens = 16
)

type topicPartition struct {
	topic     string
	partition int32
}

// Dir is one log dir: the logs in it, their writer, memory and background work.
type Dir struct {
	opts        DirOptions
	log         *slog.Logger
	disk        Disk
	lock        *os.File        // holds the flock
	root        *os.File        // the directory itself, to notice its removal
	linkedDisks vfs.FileSystems // other file systems that hold partition directories, through symbolic links
	directFlag  int             // O_DIRECT or 0
	align       int64           // of writes: blockSize, or 1 with buffered I/O
	engineName  string
	ioName      string
	clean       bool   // the last process shut down cleanly
	id          string // directory.id of meta.properties
	missingID   bool   // it had none
	// metadataDir is where the node's metadata log is, if not here; as meta.properties has it.
	metadataDir string

	space  *space.Manager
	pool   *slab.Pool
	writer *writer
	// journal is where commits of many logs go together.
	journal            *journal.Journal
	checkpointer       *checkpointer
	preallocator       *journalPreallocator
	journalReader      journalReader
	backpressure       *backpressure.Policy
	hasJournalOnlyData atomic.Bool // something was put on a shelf since the last round of everything
	fileWorker         *fileWorker
	files              *handleCache
	housekeeping       *housekeeping
	deleter            *deleter.Deleter
	segmentCreator     segmentCreator
	// temporaryFiles gives each segment file a name of its own until it has that of its segment.
	temporaryFiles atomic.Int64
	asyncCoalescer asyncCoalescer
	memoryWaiters  memoryWaiters
	stats          dirStats
	// scrubber looks for damage in the background (scrub.go).
	scrubber *scrubber

	openLogs     openLogs
	manifest     manifest // what the last clean stop left
	replayed     replayedOffsets
	unsyncedLogs unsyncedLogs

	recoveryPoints *checkpointfile.File
	startOffsets   *checkpointfile.File
	compaction     compactionState

	failure     atomic.Pointer[error]
	stalls      stallDetector
	fileOpSlots chan struct{} // holds a value for each file operation that is in a system call
	syncing     sync.Mutex    // held by syncAll
	// uncheckpointed is the bytes appended to any log since the last checkpoints of all.
	uncheckpointed       atomic.Int64
	memoryReclaimPending atomic.Bool   // wantMemory was called and not answered yet
	openSlots            chan struct{} // holds a value for each log being opened
	recoverySlots        chan struct{} // and for each that has much to be read
	decompressionSlots   chan struct{} // and for each look-up by time that decompresses

	mu   sync.Mutex
	logs map[topicPartition]*Log
	// deletedInJournal are logs deleted while the journal had something of them: the generation of its file.
	deletedInJournal map[topicPartition]uint64
	closed           atomic.Bool // Close has begun: nothing is opened or appended any more; set under mu
}

// OpenDir takes a log dir into use, making it if need be: lock file, meta.properties, probe of engine and I/O
// mode. It refuses a directory that another process holds or that belongs to another node or cluster. Logs are opened by
// OpenLog.
func OpenDir(o DirOptions) (*Dir, error) {
	o = o.withDefaults()
	d := &Dir{opts: o, log: o.Logger, disk: o.Disk, logs: map[topicPartition]*Log{}, deletedInJournal: map[topicPartition]uint64{}}
	d.space = space.NewManager(d.disk, o.Path, d.log)
	if err := d.open(); err != nil {
		if d.lock != nil {
			d.lock.Close()
		}
		d.linkedDisks.Close()
		d.root.Close()
		return nil, fmt.Errorf("log dir %s: %w", o.Path, err)
	}
	return d, nil
}

func (o DirOptions) withDefaults() DirOptions {
	if o.SlabBytes == 0 {
		o.SlabBytes = defaultSlabBytes
	}
	if o.CheckpointBytes == 0 {
		o.CheckpointBytes = defaultCheckpointBytes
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
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	if o.RetentionCheckInterval == 0 {
		o.RetentionCheckInterval = defaultRetentionCheck
	}
	if o.StallTimeout <= 0 {
		o.StallTimeout = defaultStallTimeout
	}
	if o.RecoveryThreads <= 0 {
		o.RecoveryThreads = runtime.NumCPU()
	}
	if o.Commit == "" {
		o.Commit = commitAuto
	}
	if o.Disk == nil {
		o.Disk = RealDisk{}
	}
	return o
}

func (d *Dir) open() (err error) {
	if err := os.MkdirAll(d.opts.Path, 0o755); err != nil {
		return err
	}
	if d.root, err = os.Open(d.opts.Path); err != nil {
		return err
	}
	if d.lock, err = lockDir(d.opts.Path); err != nil {
		return err
	}
	if err := d.checkMeta(); err != nil {
		return err
	}
	if d.linkedDisks, err = vfs.OpenLinkedFileSystems(d.opts.Path); err != nil {
		return err
	}
	if err := d.chooseIO(); err != nil {
		return err
	}
	engine, why, err := uring.New(d.opts.Engine, writeDepth+journal.Depth, int(d.lock.Fd()))
	if err != nil {
		return err
	}
	d.engineName = fmt.Sprintf("%s (%s)", engine.Name(), why)
	if err := d.loadState(); err != nil {
		return err
	}
	if err := d.openJournal(); err != nil {
		return err
	}
	d.backpressure = backpressure.New(time.Now())
	d.checkpointer, d.preallocator = newCheckpointer(d), newJournalPreallocator(d)
	if d.opts.Commit == commitJournal {
		d.preallocator.allocate()
	}
	d.pool = slab.New(d.opts.SlabBytes)
	mostLively, mostReading := fileLimits(d.opts.Dirs)
	d.files = &handleCache{softLimit: min(mostReading, defaultOpenFiles), hardLimit: mostReading, loader: pagecache.NewLoader(), onOutOfFiles: d.reclaimFiles}
	d.openLogs = openLogs{limit: mostLively, logs: map[*Log]struct{}{}}
	if d.opts.MaxOpenLogs > 0 {
		d.openLogs.limit = d.opts.MaxOpenLogs
	}
	d.openSlots = make(chan struct{}, max(maxConcurrentOpens, d.opts.RecoveryThreads))
	d.fileOpSlots = make(chan struct{}, maxFileOps)
	d.recoverySlots = make(chan struct{}, d.opts.RecoveryThreads)
	if d.decompressionSlots = d.opts.DecompressionSlots; d.decompressionSlots == nil {
		d.decompressionSlots = make(chan struct{}, runtime.GOMAXPROCS(0))
	}
	d.segmentCreator.dir = d
	d.journalReader.dir = d
	d.fileWorker = newFileWorker(d.saveRecoveryPoints)
	if d.writer, err = newWriter(d, d.disk.Engine(engine)); err != nil {
		return err
	}
	started := make(chan error, 1)
	go d.writer.run(started)
	if err := <-started; err != nil {
		return fmt.Errorf("I/O engine %s: %w", engine.Name(), err)
	}
	d.stalls.start(d)
	go d.fileWorker.run(&d.stalls)
	go d.checkpointer.run()
	go d.preallocator.run()
	d.scrubber = startScrubber(d)
	d.housekeeping = newHousekeeping(d)
	d.deleter = deleter.Start(deleter.Options{FS: d.disk, Logger: d.log,
		OwnsFile: partitionFile.MatchString, OnExpedited: d.housekeeping.wakeUp})
	go d.housekeeping.run()
	return nil
}

// loadState reads the checkpoints and the clean-shutdown marker, removes the marker, and clears away what was
// deleted before the last stop.
func (d *Dir) loadState() (err error) {
	if d.recoveryPoints, err = checkpointfile.Load(d.disk, filepath.Join(d.opts.Path, recoveryPointFile)); err != nil {
		if !errors.Is(err, checkpointfile.ErrCorrupt) {
			return err
		}
		d.log.Warn("recovery points unreadable; logs are read from their start", "err", err)
	}
	if d.startOffsets, err = checkpointfile.Load(d.disk, filepath.Join(d.opts.Path, startOffsetFile)); err != nil {
		if !errors.Is(err, checkpointfile.ErrCorrupt) {
			return err
		}
		d.log.Error("log start offsets unreadable; deleted records may be visible again", "err", err)
	}
	if err := d.compaction.load(d); err != nil {
		return err
	}
	if d.clean, err = d.consumeCleanShutdown(); err != nil {
		return err
	}
	d.space.CreateReserve()
	return nil
}

// OpenLog creates or recovers the partition's directory. It reads what recovery must and may be called from many
// goroutines at once. OnDurable is not called for what is found. ErrClosed after Close. ErrNoSpace: the disk is full; it
// can be tried again when there is space.
func (d *Dir) OpenLog(topic string, partition int32, o LogOptions) (*Log, error) {
	return d.openLog(topicPartition{topic, partition}, func() *Log { return newLog(d, topic, partition, o) })
}

func (d *Dir) openLog(tp topicPartition, create func() *Log) (*Log, error) {
	d.mu.Lock()
	if d.closed.Load() {
		d.mu.Unlock()
		return nil, ErrClosed
	}
	if _, taken := d.logs[tp]; taken {
		d.mu.Unlock()
		return nil, fmt.Errorf("open log %s: already open", d.logPath(tp))
	}
	d.logs[tp] = nil // taken; nobody else sees the log before it is recovered
	d.mu.Unlock()
	d.AwaitName(tp.topic, tp.partition)
	d.openSlots <- struct{}{}
	var l *Log
	err := d.space.RetryWithReserve(func() error {
		l = create()
		return l.open()
	})
	if vfs.IsNoSpace(err) {
		err = fmt.Errorf("%w: %w", ErrNoSpace, err)
	}
	<-d.openSlots
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil && d.closed.Load() {
		err = ErrClosed
	}
	if err != nil {
		if vfs.IsNoSpace(err) {
			_ = d.disk.Remove(l.path) // it goes only if it is empty: half made
		}
		delete(d.logs, tp)
		return nil, fmt.Errorf("open log %s: %w", l.path, err)
	}
	d.logs[tp] = l
	d.replayed.forget(l.name()) // it may be cut now
	if (l.recovery.needsSync || d.replayed.persisted.Load()) && d.unsyncedLogs.add(l) {
		d.mu.Unlock()
		err = d.syncRecovered([]*Log{l})
		d.mu.Lock()
	}
	return l, err
}

// AwaitName waits until the journal has nothing of a deleted log of that name: after a crash it would be taken for that of the log that has the
// name next. OpenLog and Promote do so too; who holds up others during these comes here before. It takes a checkpoint, or none. Blocking.
func (d *Dir) AwaitName(topic string, partition int32) {
	d.mu.Lock()
	ghost := d.deletedInJournal[topicPartition{topic, partition}]
	d.mu.Unlock()
	for ghost != 0 && ghost >= d.journal.Live() && d.offline() == nil && !d.closed.Load() {
		d.checkpointer.recycle()
	}
}

// logPath is the directory of a partition.
func (d *Dir) logPath(tp topicPartition) string {
	return filepath.Join(d.opts.Path, fmt.Sprintf("%s-%d", tp.topic, tp.partition))
}

func (d *Dir) forget(tp topicPartition, l *Log) {
	d.openLogs.remove(l)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.logs[tp] == l {
		delete(d.logs, tp)
	}
}

// noteDeletedInJournal notes of which of the deleted logs the journal has something.
func (d *Dir) noteDeletedInJournal(deleted []*deletion) {
	d.mu.Lock()
	defer d.mu.Unlock()
	live := d.journal.Live()
	for tp, generation := range d.deletedInJournal {
		if generation < live {
			delete(d.deletedInJournal, tp)
		}
	}
	for _, x := range deleted {
		if l := x.log; l.write.journalGeneration >= live {
			d.deletedInJournal[topicPartition{l.topic, l.partition}] = l.write.journalGeneration
		}
	}
}

// all returns the open logs.
func (d *Dir) all() []*Log {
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

// saveRecoveryPoints writes the recovery points that the keeper has collected.
func (d *Dir) saveRecoveryPoints() {
	if err := d.recoveryPoints.Write(); err != nil {
		d.log.Warn("recovery points not written; the next start reads more", "err", err)
	}
}

// Engine names the engine that writes and why it was chosen.
func (d *Dir) Engine() string { return d.engineName }

// IO is "direct" or "buffered", with the reason if it is not what was asked for first.
func (d *Dir) IO() string { return d.ioName }

// Path is the directory.
func (d *Dir) Path() string { return d.opts.Path }

// ID is directory.id of meta.properties: whatever path it is mounted at, the dir is known by it.
func (d *Dir) ID() string { return d.id }

// WasClean says that the last process that used the dir shut down cleanly.
func (d *Dir) WasClean() bool { return d.clean }

// Usage is the size of the file system and what of it an unprivileged process may still use, bytes; 0, 0 if it cannot be
// asked.
func (d *Dir) Usage() (totalBytes, usableBytes int64) {
	var st unix.Statfs_t
	if err := unix.Statfs(d.opts.Path, &st); err != nil {
		return 0, 0
	}
	return int64(st.Blocks) * st.Bsize, int64(st.Bavail) * st.Bsize
}

func (d *Dir) nowMs() int64 { return d.opts.Now().UnixMilli() }

// reclaimMemory has slabs of idle logs given back, on the keeper. Called under a log's lock.
func (d *Dir) reclaimMemory() {
	if d.memoryReclaimPending.Swap(true) {
		return
	}
	d.fileWorker.submitUrgent(func() {
		d.memoryReclaimPending.Store(false)
		for _, l := range d.openLogs.list() {
			l.mu.Lock()
			l.tail.releaseIdle(0)
			if l.writebackDue() { // there was more memory when it was looked at last
				l.submit()
			}
			l.mu.Unlock()
		}
		d.checkpointer.request() // what only the journal has is in slabs
	})
}
