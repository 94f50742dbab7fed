package segment

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"millrace/net/runtest"
	"millrace/segment/batch"
	"millrace/segment/commit"
	"millrace/segment/slab"
	"millrace/segment/space"
	"millrace/segment/uring"
	"millrace/segment/vfs"
)

var unlimited = LogConfig{
	SegmentBytes: 1 << 30, SegmentMs: 1 << 40, SegmentIndexBytes: 10 << 20, IndexIntervalBytes: 4096,
	RetentionMs: -1, RetentionBytes: -1, FlushMessages: 1 << 60, ProducerExpirationMs: 1 << 40,
}

func openDir(t *testing.T, o DirOptions) *Dir {
	t.Helper()
	if o.Path == "" {
		o.Path = t.TempDir()
	}
	o.NodeID, o.ClusterID, o.RetentionCheckInterval, o.Engine, o.IO = 1, "cluster", -1, "pwritev2", "buffered"
	o.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
	d, err := OpenDir(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	return d
}

func openLog(t *testing.T, d *Dir, topic string, c LogConfig) *Log {
	t.Helper()
	l, err := d.OpenLog(topic, 0, LogOptions{Config: c})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func oneRecord(t *testing.T, size int) batch.Batch {
	w := batch.NewBuilder()
	w.Add(1, nil, make([]byte, size))
	b, err := w.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// appendDurably appends and waits until the log is durable up to there; for ever, if that does not come.
func appendDurably(t *testing.T, l *Log, epoch int32) {
	t.Helper()
	b := oneRecord(t, 200)
	info, err := l.Append(b, epoch)
	for errors.Is(err, ErrBusy) {
		time.Sleep(time.Millisecond)
		info, err = l.Append(b, epoch)
	}
	if err != nil {
		t.Fatal(err)
	}
	for l.DurableOffset() <= info.LastOffset {
		time.Sleep(time.Millisecond)
	}
}

// A write has at most 1,024 pieces. One that had more was refused by the kernel, which took the dir offline.
func TestABatchThatWouldSpanTooManySlabsIsRefused(t *testing.T) {
	t.Parallel()
	d := openDir(t, DirOptions{SlabBytes: 64 << 20})
	perChunk := slab.ChunkSize / slab.Small.Bytes()
	var all []*slab.Slab
	for len(all) < 32*perChunk {
		all = append(all, d.pool.Get(slab.Small))
	}
	for i, s := range all {
		if i%perChunk != 0 {
			s.Release()
		}
	}
	l := openLog(t, d, "t", unlimited)
	if _, err := l.Append(oneRecord(t, 20<<20), 0); !errors.Is(err, ErrBusy) {
		t.Errorf("batch of 20 MiB with slabs of 16 KiB left: %v", err)
	}
	for i := range all {
		if i%perChunk == 0 {
			all[i].Release()
		}
	}
	appendDurably(t, l, 0)
	if err := d.Err(); err != nil {
		t.Error(err)
	}
}

// Regression: the producer of such a batch got a retriable error forever.
func TestABatchLargerThanAllSlabsIsRefused(t *testing.T) {
	t.Parallel()
	const all = 8 << 20
	d := openDir(t, DirOptions{SlabBytes: all})
	l := openLog(t, d, "t", unlimited)
	if _, err := l.Append(oneRecord(t, all+4<<20), 0); !errors.Is(err, batch.ErrTooLarge) {
		t.Errorf("batch of 12 MiB with slabs of 8 MiB: %v", err)
	}
	if _, err := l.Append(oneRecord(t, all-100), 0); err != nil {
		t.Errorf("batch of as much as there is: %v", err)
	}
	appendDurably(t, l, 0)
}

func TestACheckpointWithoutDescriptorsIsTriedAgain(t *testing.T) {
	d := openDir(t, DirOptions{Commit: commitJournal, JournalBytes: 1 << 20})
	l := openLog(t, d, "t", unlimited)
	if err := l.AssignLeaderEpoch(3); err != nil {
		t.Fatal(err)
	}
	appendDurably(t, l, 3)
	d.fileWorker.Drain() // the file worker may be making the indexes, and would wait for descriptors
	var was unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &was); err != nil {
		t.Fatal(err)
	}
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 3, Max: was.Max}); err != nil {
		t.Fatal(err)
	}
	d.checkpointer.recycle()
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &was); err != nil {
		t.Fatal(err)
	}
	if err := d.Err(); err != nil {
		t.Fatalf("offline: %v", err)
	}
	if !d.checkpointer.recycle() {
		t.Error("no checkpoint with descriptors either")
	}
}

// noEpochs is a disk without room for leader epochs while full says so.
type noEpochs struct {
	RealDisk
	full *atomic.Bool
}

func (d noEpochs) Open(path string, flags int) (int, error) {
	if d.full.Load() && strings.HasSuffix(path, epochFileName+".tmp") {
		return -1, unix.ENOSPC
	}
	return d.RealDisk.Open(path, flags)
}

// The recovery point may pass the first batch of an epoch only once the epoch file has that epoch.
func TestLeaderEpochsThatStartupCouldNotWriteAreWrittenLater(t *testing.T) {
	for name, end := range map[string]func(*Dir){
		"checkpoint": func(d *Dir) { d.checkpointer.recycle() },
		"stop":       func(d *Dir) { d.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			d := openDir(t, DirOptions{Commit: commitDirect})
			l := openLog(t, d, "t", unlimited)
			appendDurably(t, l, 3)
			appendDurably(t, l, 5)
			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
			path := d.opts.Path
			file := filepath.Join(path, "t-0", epochFileName)
			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			// Simulate a crash before the epochs were written.
			for _, f := range []string{cleanShutdownFile, manifestFile, recoveryPointFile} {
				if err := os.Remove(filepath.Join(path, f)); err != nil {
					t.Fatal(err)
				}
			}
			if err := os.WriteFile(file, []byte("0\n0\n"), 0o644); err != nil {
				t.Fatal(err)
			}
			var full atomic.Bool
			full.Store(true)
			d = openDir(t, DirOptions{Path: path, Commit: commitDirect, Disk: noEpochs{full: &full}})
			l = openLog(t, d, "t", unlimited)
			full.Store(false)
			appendDurably(t, l, 5)
			end(d)
			if got, err := os.ReadFile(file); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%q, want %q, %v", got, want, err)
			}
		})
	}
}

// slowWrites is a disk on which some writes take long.
type slowWrites struct {
	RealDisk
	durable bool // those of at least 64 KiB that must be, else those that need not be
}

func (d slowWrites) Engine(e Engine) Engine {
	return &slowEngine{Engine: e, durable: d.durable, done: make(chan *uring.Op, 99)}
}

type slowEngine struct {
	Engine
	durable bool
	done    chan *uring.Op
}

func (e *slowEngine) Queue(op *uring.Op) {
	if op.Durable != e.durable || op.Durable && op.Bytes < 64<<10 {
		e.Engine.Queue(op)
		return
	}
	time.AfterFunc(20*time.Millisecond, func() {
		off := op.Off
		for _, v := range op.Iov {
			if op.Err == nil {
				_, op.Err = unix.Pwrite(op.Fd, unsafe.Slice(v.Base, v.Len), off)
			}
			off += int64(v.Len)
		}
		e.done <- op
		e.Wake()
	})
}

func (e *slowEngine) Wait(done []*uring.Op) ([]*uring.Op, error) {
	for {
		select {
		case op := <-e.done:
			done = append(done, op)
			continue
		default:
		}
		if len(done) > 0 {
			return done, nil
		}
		return e.Engine.Wait(done)
	}
}

// Regression: large commits left no slot for write-back from the journal, so the journal stayed full forever.
func TestLargeCommitsDoNotBlockTheJournal(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Parallel()
	d := openDir(t, DirOptions{SlabBytes: 64 << 20, JournalBytes: 1 << 20, Disk: slowWrites{durable: true}})
	small := openLog(t, d, "small", unlimited)
	busy, b := unlimited, oneRecord(t, 128<<10)
	busy.SegmentBytes = 64 << 20
	var stop atomic.Bool
	var wg sync.WaitGroup
	for i := range 3 * commit.WriteDepth {
		l := openLog(t, d, fmt.Sprint("busy", i), busy)
		wg.Go(func() {
			for !stop.Load() {
				if l.LogEndOffset()-l.DurableOffset() >= 2 || l.LogEndOffset() > 300 {
					time.Sleep(100 * time.Microsecond)
				} else if _, err := l.Append(b, 0); err != nil {
					time.Sleep(time.Millisecond)
				}
			}
		})
	}
	until(t, func() bool { return d.Stats().InFlight.Load() >= commit.WriteDepth-1 })
	appendDurably(t, small, 0)
	recycled := make(chan bool, 1)
	go func() { recycled <- d.checkpointer.recycle() }()
	select {
	case ok := <-recycled:
		if !ok {
			t.Error("the journal was not recycled")
		}
	case <-time.After(10 * time.Second):
		t.Error("the journal waits for large commits to end")
	}
	stop.Store(true)
	wg.Wait()
}

// Producers that do not wait for the disk may take all memory. Internal logs must still make progress.
func TestAsyncLogsDoNotBlockTheJournal(t *testing.T) {
	t.Parallel()
	d := openDir(t, DirOptions{SlabBytes: 16 << 20, Commit: commitJournal, JournalBytes: 1 << 20, Disk: slowWrites{}})
	urgent := unlimited
	urgent.SpacePriority = space.Internal
	flushed := openLog(t, d, "flushed", urgent)
	appendDurably(t, flushed, 0)
	async := unlimited
	async.Durability, async.SegmentBytes = Async, 64<<20
	var stop atomic.Bool
	ended := make(chan struct{})
	for _, topic := range []string{"a", "b", "c", "d", "e", "f", "g", "h"} {
		l, b := openLog(t, d, topic, async), oneRecord(t, 256<<10)
		go func() {
			for !stop.Load() {
				if _, err := l.Append(b, 0); err != nil {
					time.Sleep(time.Millisecond)
				}
			}
			ended <- struct{}{}
		}()
	}
	for d.pool.Pressure() == 0 {
		time.Sleep(time.Millisecond)
	}
	for range 5 {
		appendDurably(t, flushed, 0)
	}
	stop.Store(true)
	for range 8 {
		<-ended
	}
}

// removals is a disk that knows which removals of files a loss of power could undo.
type removals struct {
	RealDisk
	mu    sync.Mutex
	loose map[string]bool
}

func (d *removals) Remove(path string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.RealDisk.Remove(path)
	if err == nil {
		d.loose[path] = true
	}
	return err
}

func (d *removals) Fsync(fd int) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	dir, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", fd))
	for path := range d.loose {
		if filepath.Dir(path) == dir {
			delete(d.loose, path)
		}
	}
	return errors.Join(err, d.RealDisk.Fsync(fd))
}

// A producer snapshot beyond the log end describes batches that a crash has lost. If the next crash undid its removal, it
// would be mistaken for a snapshot of the batches appended since.
func TestASnapshotBeyondTheLogEndIsRemovedDurably(t *testing.T) {
	d := openDir(t, DirOptions{Commit: commitDirect})
	l := openLog(t, d, "t", unlimited)
	appendDurably(t, l, 0)
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	path := d.opts.Path
	for _, f := range []string{cleanShutdownFile, manifestFile} {
		if err := os.Remove(filepath.Join(path, f)); err != nil {
			t.Fatal(err)
		}
	}
	snapshot, err := os.ReadFile(filepath.Join(path, "t-0", baseName(1)+snapshotSuffix))
	if err != nil {
		t.Fatal(err)
	}
	stale := filepath.Join(path, "t-0", baseName(2)+snapshotSuffix)
	if err := os.WriteFile(stale, snapshot, 0o644); err != nil {
		t.Fatal(err)
	}
	disk := &removals{loose: map[string]bool{}}
	l = openLog(t, openDir(t, DirOptions{Path: path, Commit: commitDirect, Disk: disk}), "t", unlimited)
	if _, err := os.Stat(stale); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("it is still there: %v", err)
	}
	if disk.loose[stale] {
		t.Error("it may come back")
	}
	appendDurably(t, l, 0)
}

// A snapshot has all producers of a log, however little was appended since the last one.
func TestSnapshotsOfManyProducersAreRare(t *testing.T) {
	d := openDir(t, DirOptions{})
	l := openLog(t, d, "t", unlimited)
	appendAll := func(b batch.Batch) {
		t.Helper()
		_, err := l.Append(b, 0)
		for errors.Is(err, ErrBusy) {
			time.Sleep(time.Millisecond)
			_, err = l.Append(b, 0)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for id := range int64(3000) {
		w := batch.NewBuilder()
		w.ProducerID, w.ProducerEpoch, w.BaseSequence = id, 0, 0
		w.Add(1, nil, nil)
		b, err := w.Build(nil)
		if err != nil {
			t.Fatal(err)
		}
		appendAll(b)
	}
	for _, c := range []struct{ appended, snapshots int }{{1 << 20, 0}, {2 << 20, 1}} {
		appendAll(oneRecord(t, c.appended))
		d.checkpointer.recycle()
		if got, _ := l.files.snapshotOffsets(); len(got) != c.snapshots {
			t.Errorf("another %d bytes: snapshots at %d", c.appended, got)
		}
	}
}

// tellsOnce is a disk whose file system cannot be flushed. Only the first who asks is told, late.
type tellsOnce struct {
	RealDisk
	asked, tell chan struct{}
	told        atomic.Bool
}

func (d *tellsOnce) Syncfs(int) error {
	if d.told.Swap(true) {
		return nil
	}
	close(d.asked)
	<-d.tell
	return unix.EIO
}

// A checkpoint of many logs flushes the whole file system, and so does creating many segments. If one such flush fails, a
// concurrent one must not count as successful.
func TestAFailedFileSystemFlushFailsConcurrentFlushes(t *testing.T) {
	disk := &tellsOnce{asked: make(chan struct{}), tell: make(chan struct{})}
	d := openDir(t, DirOptions{Disk: disk})
	flush := func(result chan<- error) { result <- d.flushAll(vfs.MaxSingleSyncs+1, nil) }
	first, second := make(chan error, 1), make(chan error, 1)
	go flush(first)
	<-disk.asked
	go flush(second)
	close(disk.tell)
	if err := <-first; !errors.Is(err, unix.EIO) {
		t.Errorf("first flush: %v", err)
	}
	if err := <-second; !errors.Is(err, ErrDirOffline) {
		t.Errorf("second flush: %v", err)
	}
}
