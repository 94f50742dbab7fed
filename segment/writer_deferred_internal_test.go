package segment

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"millrace/segment/batch"
)

// A checkpoint that a caller waits for also serves a pending request. Later requests must not be lost.
func TestCheckpointRequestsStillWorkAfterAnAwaitedOne(t *testing.T) {
	d := openDir(t, DirOptions{Commit: commitDirect})
	answer := make(chan bool, 1)
	d.checkpointer.mu.Lock()
	d.checkpointer.request()
	d.checkpointer.waiting = append(d.checkpointer.waiting, answer)
	d.checkpointer.mu.Unlock()
	<-answer
	for range 3 {
		before := d.stats.checkpoints.Load()
		until(t, func() bool { d.checkpointer.request(); return d.stats.checkpoints.Load() > before })
	}
}

// A batch that can never fit into the journal must not wait for room in it.
func TestABatchTooLargeForTheJournalIsCommitted(t *testing.T) {
	d := openDir(t, DirOptions{AlwaysDeferWriteback: true, JournalBytes: 512 << 10})
	l := openLog(t, d, "t", unlimited)
	for _, n := range []int{10_000, 10_000, 10_000, 600_000, 10_000} {
		if _, err := l.Append(oneRecord(t, n), 0); err != nil {
			t.Fatal(err)
		}
		awaitDurable(t, l)
	}
}

func TestSkipCorruptSeesJournalOnlyData(t *testing.T) {
	d := openDir(t, DirOptions{AlwaysDeferWriteback: true, Commit: commitJournal})
	l := openLog(t, d, "t", unlimited)
	for range 3 {
		if _, err := l.Append(oneRecord(t, 5000), 0); err != nil {
			t.Fatal(err)
		}
		awaitDurable(t, l)
	}
	found := 0
	if err := l.Batches(BatchOptions{UpTo: 3, SkipCorrupt: true}, func(batch.Batch) error { found++; return nil }); err != nil || found != 3 {
		t.Errorf("%d batches, %v", found, err)
	}
}

// commitPieces appends n batches of 16 KiB, each durable before the next.
func commitPieces(t *testing.T, l *Log, n int) {
	t.Helper()
	b := oneRecord(t, 16<<10)
	for i := range n {
		if _, err := l.Append(b, 0); err != nil {
			t.Fatalf("batch %d: %v", i, err)
		}
		awaitDurable(t, l)
	}
}

// saturate commits paced groups until write-back is deferred.
func saturate(t *testing.T, l *Log) {
	t.Helper()
	if d := l.dir; !d.deferWriteback() {
		startPacing(d)
		until(t, func() bool { commitPieces(t, l, 1); return d.deferWriteback() })
		d.backpressure.RecycleEnded(time.Now())
	}
}

// heldWrites is a disk on which write-back from the journal blocks until open is closed.
type heldWrites struct {
	RealDisk
	open    chan struct{}
	waiting atomic.Bool
}

func (d *heldWrites) WriteAt(fd int, b []byte, off int64) error {
	if path, _ := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", fd)); filepath.Ext(path) == logSuffix {
		d.waiting.Store(true)
		<-d.open
	}
	return d.RealDisk.WriteAt(fd, b, off)
}

// A checkpoint that included data appended during it recycled no file until the end, and stalled all commits for 15 s.
func TestACheckpointUnderLoadCoversOnlyEarlierData(t *testing.T) {
	disk := &heldWrites{open: make(chan struct{})}
	d := openDir(t, DirOptions{AlwaysDeferWriteback: true, Disk: disk})
	release := sync.OnceFunc(func() { close(disk.open) })
	defer release()
	early, late := openLog(t, d, "early", unlimited), openLog(t, d, "late", unlimited)
	until(t, func() bool { commitPieces(t, early, 1); return d.hasJournalOnlyData.Load() })
	first := d.journal.Rotate(true)
	recycled := make(chan bool, 1)
	go func() { recycled <- d.checkpointer.recycle() }()
	until(t, disk.waiting.Load)
	for groups := d.stats.journalWrites.Load(); d.stats.journalWrites.Load() == groups; { // the first may go to the segment if there is no journal file yet
		commitPieces(t, late, 1)
	}
	d.journal.Rotate(true) // as if it were full
	release()
	if !<-recycled || d.journal.Live() <= first {
		t.Error("the journal file from before the checkpoint was not recycled")
	}
	late.mu.Lock()
	defer late.mu.Unlock()
	if late.firstAwaitingWriteback() == nil {
		t.Error("what came later was written too")
	}
}

// After a burst, deferred write-back takes many seconds to catch up, and the load continues meanwhile.
func TestAppendsAfterJournalOnlyDataDoNotFillTheMemory(t *testing.T) {
	const memory = 4 << 20
	d := openDir(t, DirOptions{SlabBytes: memory, JournalBytes: 32 << 20})
	l := openLog(t, d, "t", unlimited)
	until(t, func() bool { saturate(t, l); commitPieces(t, l, 1); return d.hasJournalOnlyData.Load() })
	until(t, func() bool { // as if thousands of other logs were to be written back first
		l.mu.Lock()
		defer l.mu.Unlock()
		idle := l.write.writeback == opIdle
		if idle {
			l.write.writeback.set(opQueued)
		}
		return idle
	})
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.write.writeback.set(opIdle)
		l.submit()
	}()
	until(t, func() bool { return !d.deferWriteback() })
	commitPieces(t, l, 2*memory/(16<<10))
}
