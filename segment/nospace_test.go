package segment_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/runtest"
	"millrace/segment"
	"millrace/segment/segmenttest"
)

// blocklessDisk is a disk without a free block while full says so: nothing can be written but what is allocated.
// With lazy it finds that out when it is synced, as file systems may that allocate late.
type blocklessDisk struct {
	*segmenttest.Disk
	full, lazy atomic.Bool
	refused    atomic.Int64 // syncs
}

func (d *blocklessDisk) Fsync(fd int) error {
	if d.lazy.Load() {
		d.refused.Add(1)
		return unix.ENOSPC
	}
	return d.Disk.Fsync(fd)
}

func (d *blocklessDisk) WriteAt(fd int, b []byte, off int64) error {
	var st unix.Stat_t
	if d.full.Load() && (unix.Fstat(fd, &st) != nil || off+int64(len(b)) > st.Size) {
		return unix.ENOSPC
	}
	return d.Disk.WriteAt(fd, b, off)
}

func (d *blocklessDisk) Fallocate(fd int, off, size int64) error {
	if d.full.Load() {
		return unix.ENOSPC
	}
	return d.Disk.Fallocate(fd, off, size)
}

func onBlocklessDisk(t *testing.T) (*harness, *blocklessDisk) {
	h := onOne(t)
	disk := &blocklessDisk{Disk: segmenttest.NewDisk()}
	h.opts.Disk = disk
	h.cfg.FileDeleteDelayMs = 1 << 40
	return h, disk
}

func TestANewSegmentWaitsForSpaceForItsDirectoryEntry(t *testing.T) {
	t.Parallel()
	h, disk := onBlocklessDisk(t)
	d := h.open()
	l := h.log(d, "t")
	disk.lazy.Store(true)
	l.append(build(t, 1, 100, h.nowMs()))
	waitFor(t, func() bool { return disk.refused.Load() > 1 }) // tried again
	if err := d.Err(); err != nil {
		t.Fatalf("a full disk takes the dir offline: %v", err)
	}
	if l.durableSeen() > 0 {
		t.Fatal("acknowledged before its segment has a name")
	}
	disk.lazy.Store(false)
	l.settle()
}

// Clients can use up the file descriptors of the process. That is temporary, and not a disk failure.
func TestSegmentsWaitForFileDescriptors(t *testing.T) {
	h := onOne(t)
	disk := &filelessDisk{Disk: segmenttest.NewDisk()}
	h.opts.Disk = disk
	h.cfg.SegmentBytes = 4000
	d := h.open()
	l := h.log(d, "t")
	disk.none.Store(true)
	l.append(build(t, 1, 100, h.nowMs()))
	waitFor(t, func() bool { return disk.refused.Load() > 1 })
	disk.none.Store(false)
	l.settle()
	disk.refused.Store(0)
	disk.none.Store(true)
	for range 3 {
		l.append(build(t, 1, 3000, h.nowMs()))
	}
	waitFor(t, func() bool { return disk.refused.Load() > 1 })
	disk.none.Store(false)
	l.settle()
	if err := d.Err(); err != nil {
		t.Errorf("offline: %v", err)
	}
}

// filelessDisk is one on which no file can be opened to be flushed while none says so.
type filelessDisk struct {
	*segmenttest.Disk
	none    atomic.Bool
	refused atomic.Int64
}

func (d *filelessDisk) Fsync(fd int) error {
	path, _ := os.Readlink(fmt.Sprint("/proc/self/fd/", fd))
	if staysOpen := filepath.Base(path) == endsFile; d.none.Load() && !staysOpen {
		d.refused.Add(1)
		return unix.EMFILE
	}
	return d.Disk.Fsync(fd)
}

func TestRetentionFreesAFullDiskThoughTheActiveSegmentIsOldToo(t *testing.T) {
	h, disk := onBlocklessDisk(t)
	h.cfg.SegmentBytes = 4000
	d := h.open()
	l := h.log(d, "t")
	for range 4 {
		l.append(build(t, 1, 3000, h.nowMs()))
	}
	l.settle()
	if err := d.Close(); err != nil { // else the next segment's file is there already
		t.Fatal(err)
	}
	d = h.open()
	l = h.log(d, "t")
	disk.full.Store(true)
	if _, err := h.log(d, "user").Append(build(t, 1, 100, h.nowMs()), 0); !errors.Is(err, segment.ErrNoSpace) {
		t.Fatalf("append on a full disk: %v", err)
	}
	c := h.cfg
	c.DeleteByRetention, c.RetentionMs = true, 1000
	l.SetConfig(c)
	h.advance(time.Hour)
	waitFor(t, func() bool { _, _ = l.ApplyRetention(); return l.LogStartOffset() == 3 })
}

// If each log has one segment, only active segments can be deleted, and there is no space for their successors.
func TestRetentionFreesAFullDiskOfLogsWithOneSegment(t *testing.T) {
	t.Parallel()
	h, disk := onBlocklessDisk(t)
	d := h.open()
	h.settledLogs(d, 3)
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	h.cfg.RetentionMs = 1000
	d = h.open()
	var logs []*watched
	for i := range 3 {
		logs = append(logs, h.log(d, fmt.Sprintf("t%d", i)))
	}
	disk.full.Store(true)
	h.advance(time.Hour)
	for i, l := range logs {
		waitFor(t, func() bool { // its start moves on first
			_, _ = l.ApplyRetention()
			_, err := os.Stat(h.logFile(fmt.Sprintf("t%d", i), 0, ".log"))
			return l.LogStartOffset() == 1 && err != nil
		})
	}
	disk.full.Store(false)
	waitFor(t, func() bool { _, err := logs[0].Append(build(t, 1, 100, h.nowMs()), 0); return err == nil })
	logs[0].settle()
	h.crash()
	d = h.open()
	for i, end := range []int64{2, 1, 1} {
		l := h.log(d, fmt.Sprintf("t%d", i))
		if l.LogStartOffset() != 1 || l.LogEndOffset() != end || len(l.contents()) != int(end-1) {
			t.Errorf("log %d after a crash: %d to %d", i, l.LogStartOffset(), l.LogEndOffset())
		}
		l.append(build(t, 1, 100, h.nowMs()))
		l.settle()
	}
}

// Recently written logs get no space for the roll that precedes the deletion either.
func TestRetentionFreesAFullDiskWhenNoLogIsIdle(t *testing.T) {
	h, disk := onBlocklessDisk(t)
	h.cfg.SegmentBytes = 1 << 30 // else the next segment's file is there already
	h.cfg.RetentionMs = 1000
	d := h.open()
	logs := h.settledLogs(d, 3)
	disk.full.Store(true)
	if _, err := h.log(d, "user").Append(build(t, 1, 100, h.nowMs()), 0); !errors.Is(err, segment.ErrNoSpace) {
		t.Fatalf("append on a full disk: %v", err)
	}
	h.advance(5 * time.Second)
	for _, l := range logs {
		waitFor(t, func() bool { _, _ = l.ApplyRetention(); return l.LogStartOffset() == 1 })
	}
	disk.full.Store(false)
	for _, l := range logs {
		waitFor(t, func() bool { _, err := l.Append(build(t, 1, 100, h.nowMs()), 0); return err == nil })
		l.settle()
	}
}

// No checkpoint of the log can succeed then.
func TestRetentionFreesADiskThatIsTooFullForANewLeaderEpoch(t *testing.T) {
	h, disk := onBlocklessDisk(t)
	h.cfg.SegmentBytes = 1 << 30
	h.cfg.RetentionMs = 1000
	d := h.open()
	l := h.settledLogs(d, 1)[0]
	disk.full.Store(true)
	if _, err := l.Append(build(t, 1, 100, h.nowMs()), 1); err != nil {
		t.Fatal(err)
	}
	l.settle()
	d.Checkpoint()
	h.advance(5 * time.Second)
	waitFor(t, func() bool { _, _ = l.ApplyRetention(); return l.LogStartOffset() == 2 })
	disk.full.Store(false)
	h.crash()
	if l = h.log(h.open(), "t0"); l.LogEndOffset() != 2 {
		t.Errorf("the log ends at %d after a crash, want 2", l.LogEndOffset())
	}
}

func TestDeletedFilesAreUnlinkedAtOnceOnAFullDisk(t *testing.T) {
	t.Parallel()
	h, disk := onBlocklessDisk(t)
	d := h.open()
	victim, user := h.log(d, "victim"), h.log(d, "user")
	victim.append(build(t, 10, 100, h.nowMs()))
	victim.settle()
	disk.full.Store(true)
	if _, err := user.Append(build(t, 1, 100, h.nowMs()), 0); !errors.Is(err, segment.ErrNoSpace) {
		t.Fatalf("append on a full disk: %v", err)
	}
	_ = victim.Delete() // what it cannot write down must not keep its files
	waitFor(t, func() bool {
		_, _ = user.Append(build(t, 1, 100, h.nowMs()), 0) // signals that space is needed
		left, _ := filepath.Glob(filepath.Join(h.path, "victim-0*"))
		return len(left) == 0
	})
}

func TestALogMadeOnAFullDiskIsWrittenLater(t *testing.T) {
	h, disk := onBlocklessDisk(t)
	d := h.open()
	disk.full.Store(true)
	l := h.log(d, "t")
	if _, err := l.Append(build(t, 1, 100, h.nowMs()), 0); !errors.Is(err, segment.ErrNoSpace) {
		t.Fatalf("append on a full disk: %v", err)
	}
	if left, _ := filepath.Glob(filepath.Join(h.path, "t-0*")); len(left) > 0 {
		t.Errorf("a log that could not be made left %v", left)
	}
	disk.full.Store(false)
	waitFor(t, func() bool {
		_, err := l.Append(build(t, 1, 100, h.nowMs()), 0)
		return err == nil
	})
	l.settle()
}

func TestADirOnAFullDiskClosesWhileASegmentLacksItsDirectoryEntry(t *testing.T) {
	h, disk := onBlocklessDisk(t)
	d := h.open()
	kept, l := h.log(d, "kept"), h.log(d, "t")
	if err := kept.AssignLeaderEpoch(0); err != nil { // else it is written down later, and meets the full disk
		t.Fatal(err)
	}
	kept.append(build(t, 3, 100, h.nowMs()))
	kept.settle()
	disk.lazy.Store(true)
	l.append(build(t, 1, 100, h.nowMs()))
	waitFor(t, func() bool { return disk.refused.Load() > 0 })
	done := make(chan error)
	go func() { done <- d.Close() }()
	select {
	case err := <-done:
		if !errors.Is(err, segment.ErrNoSpace) {
			t.Errorf("a record was not written, but Close returned %v", err)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("it does not close")
	}
	disk.lazy.Store(false)
	d = h.open()
	if d.WasClean() {
		t.Error("a record was not written, but the shutdown counts as clean")
	}
	if n := len(h.log(d, "kept").contents()); n != 1 {
		t.Errorf("%d batches of a log that was written", n)
	}
	l = h.log(d, "t")
	l.append(build(t, 1, 100, h.nowMs()))
	l.settle()
}

// If a start offset cannot be written for lack of space, the records below it must survive a crash. Otherwise their offsets
// would be assigned again.
func TestRecordsAreKeptIfTheStartOffsetCannotBeWritten(t *testing.T) {
	h, disk := onBlocklessDisk(t)
	d := h.open()
	l := h.log(d, "t")
	l.append(build(t, 3, 100, h.nowMs()))
	if err := d.Close(); err != nil { // the batch with the epoch is not read again
		t.Fatal(err)
	}
	d = h.open()
	l = h.log(d, "t")
	disk.full.Store(true)
	if err := l.AdvanceStartOffset(3); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("records deleted on a full disk: %v", err)
	}
	disk.full.Store(false)
	if n, err := l.ApplyRetention(); n > 0 || err != nil {
		t.Fatalf("retention deleted %d segments, %v", n, err)
	}
	if err := l.AssignLeaderEpoch(1); err != nil {
		t.Fatal(err)
	}
	h.crash()
	l = h.log(h.open(), "t")
	if start, end, epoch := l.LogStartOffset(), l.LogEndOffset(), l.EpochForOffset(0); start != 0 || end != 3 || epoch != 0 {
		t.Errorf("the log is %d to %d, the epoch of its first record %d", start, end, epoch)
	}
	if err := l.AdvanceStartOffset(3); err != nil || l.LogStartOffset() != 3 {
		t.Errorf("records not deleted though there is space: start %d, %v", l.LogStartOffset(), err)
	}
}

// namelessDisk finds no space for the name of a segment whose file was made before.
type namelessDisk struct {
	segment.RealDisk
	full *atomic.Bool
}

func (d namelessDisk) Rename(from, to string) error {
	if d.full.Load() && strings.Contains(from, "prepared.") {
		return unix.ENOSPC
	}
	return d.RealDisk.Rename(from, to)
}

// Regression: the file of a segment that waited for its name was reused for the next segment, which took the log dir offline.
func TestASegmentThatWaitsForItsDirectoryEntryKeepsItsFile(t *testing.T) {
	t.Parallel()
	h := onOne(t)
	disk := namelessDisk{full: new(atomic.Bool)}
	h.opts.Disk = disk
	h.cfg.SegmentBytes = 8000
	d := h.open()
	l := h.log(d, "t")
	appended := 0
	fill := func(segments int64) {
		for until := d.Stats().SegmentRolls.Load() + segments; d.Stats().SegmentRolls.Load() < until; appended++ {
			l.append(build(t, 1, 1000, h.nowMs()))
		}
	}
	fill(1)
	disk.full.Store(true)
	fill(3)
	disk.full.Store(false)
	fill(3)
	l.settle()
	if got := l.contents(); len(got) != appended || d.Err() != nil {
		t.Errorf("%d batches of %d, %v", len(got), appended, d.Err())
	}
}

// If there is no space for a segment's directory entry, later segments must not get theirs. After a crash the log would
// otherwise begin with one of them, beyond the consumers' offsets.
func TestSegmentsGetTheirDirectoryEntriesInOrder(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Parallel()
	h := onOne(t)
	disk := &refusingDisk{suffix: "/00000000000000000001.log"}
	h.opts.Disk = disk
	h.cfg.SegmentBytes = 1000
	l := h.log(h.open(), "t")
	l.append(build(t, 1, 900, h.nowMs()))
	l.settle()
	disk.full.Store(true)
	for range 4 {
		l.append(build(t, 1, 900, h.nowMs()))
	}
	if err := l.AdvanceStartOffset(1); err != nil {
		t.Fatal(err)
	}
	waitFor(t, func() bool { return disk.refused.Load() > 2 })
	if _, err := l.ApplyRetention(); err != nil {
		t.Fatal(err)
	}
	h.crash()
	disk.full.Store(false)
	l = h.log(h.open(), "t")
	if l.LogStartOffset() != 1 || l.LogEndOffset() != 1 {
		t.Errorf("the log is %d to %d, was 1 to 1 on the disk", l.LogStartOffset(), l.LogEndOffset())
	}
}

// refusingDisk has no space for new names of files with the suffix, from or to, while full says so.
type refusingDisk struct {
	segment.RealDisk
	suffix  string
	full    atomic.Bool
	refused atomic.Int64
}

func (d *refusingDisk) Rename(from, to string) error {
	if d.full.Load() && (strings.HasSuffix(from, d.suffix) || strings.HasSuffix(to, d.suffix)) {
		d.refused.Add(1)
		return unix.ENOSPC
	}
	return d.RealDisk.Rename(from, to)
}

// Retention that a full disk or a kill interrupts leaves a segment as it was: with the index that says which of its records were aborted.
func TestASegmentThatCannotBeDeletedKeepsItsAbortedTransactions(t *testing.T) {
	h := onOne(t)
	disk := &refusingDisk{suffix: "/00000000000000000000.log"}
	h.opts.Disk = disk
	h.cfg.SegmentBytes = 1000
	l := h.log(h.open(), "t")
	l.abort(h, 600)
	for range 2 {
		l.append(build(t, 1, 600, h.nowMs()))
	}
	l.settle()
	h.cfg.RetentionBytes = 1000
	l.SetConfig(h.cfg)
	disk.full.Store(true)
	waitFor(t, func() bool { _, err := l.ApplyRetention(); return errors.Is(err, unix.ENOSPC) })
	h.crash()
	disk.full.Store(false)
	h.cfg.RetentionBytes = -1
	l = h.log(h.open(), "t")
	if aborted, err := l.Aborted(nil, 0, 1<<20, true); len(aborted) != 1 || err != nil || l.LogStartOffset() != 0 {
		t.Errorf("the log begins at %d with %d aborted transactions, %v", l.LogStartOffset(), len(aborted), err)
	}
}
