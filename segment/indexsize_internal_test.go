package segment

import (
	"errors"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/runtest"
	"millrace/segment/batch"
)

// ticking is a log in which batch n has one record of time n seconds, and each batch an index entry.
type ticking struct {
	*Log
	t *testing.T
	n int64
}

func openTicking(t *testing.T, d *Dir, c LogConfig) *ticking {
	return &ticking{Log: openLog(t, d, "t", c), t: t}
}

func (l *ticking) append(valueBytes int) {
	l.t.Helper()
	w := batch.NewBuilder()
	w.Add(l.n*1000, nil, make([]byte, valueBytes))
	b, err := w.Build(nil)
	if err != nil {
		l.t.Fatal(err)
	}
	if _, err := l.Append(b, 0); err != nil {
		l.t.Fatalf("batch %d: %v", l.n, err)
	}
	l.n++
}

// roll ends the segment and waits until it is sealed.
func (l *ticking) roll() *segment {
	l.t.Helper()
	l.append(100)
	first := l.segments.active()
	for l.segments.active() == first {
		l.append(100)
	}
	until(l.t, func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return first.sealed()
	})
	return first
}

func (l *ticking) comeToRest() {
	l.t.Helper()
	until(l.t, func() bool {
		l.dir.checkpointer.request() // what is not on the disk keeps it from resting
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.closeIdle()
	})
}

func until(t *testing.T, done func() bool) {
	t.Helper()
	runtest.Until(t, 20*time.Second, "the condition holds", done)
}

// checkFirstSegment starts the dir again, and looks at what it knows of the times in the log's first segment.
func checkFirstSegment(t *testing.T, l *ticking, c LogConfig) {
	t.Helper()
	d := l.dir
	last := l.segments[0].nextOffset - 1
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	now := time.UnixMilli(l.n * 1000)
	d = openDir(t, DirOptions{Path: d.opts.Path, Now: func() time.Time { return now }})
	c.DeleteByRetention, c.RetentionMs = true, now.UnixMilli()-last*1000+1 // its last record is to stay
	again := openLog(t, d, "t", c)
	if found, err := (TimeSearch{again, again.dir.NewSlot()}).OffsetForTimestamp(last * 1000); err != nil || found.Offset != last {
		t.Errorf("the record of offset %d is found by its time at %+v, %v", last, found, err)
	}
	if n, err := again.ApplyRetention(); n != 0 || err != nil {
		t.Errorf("retention deletes %d segments with records that are to stay, %v", n, err)
	}
}

var ticks = func() LogConfig {
	c := unlimited
	c.SegmentBytes, c.IndexIntervalBytes = 800_000, 1
	return c
}()

func TestAnIndexThatIsCreatedLateGetsAllPendingEntries(t *testing.T) {
	t.Parallel()
	d := openDir(t, DirOptions{})
	l := openTicking(t, d, ticks)
	busy := make(chan struct{})
	d.fileWorker.SubmitUrgent(func() { <-busy })
	for range 3000 { // more than an index has room for at first
		l.append(100)
	}
	close(busy)
	first := l.roll()
	if n := first.indexes.Load().offsets.Entries(); int64(n) != first.nextOffset-1 {
		t.Errorf("%d index entries for %d batches", n, first.nextOffset)
	}
	checkFirstSegment(t, l, ticks)
}

func TestAnIndexThatCouldNotGrowGrowsLater(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"with more entries", "when it is sealed", "after a restart"} {
		d := openDir(t, DirOptions{})
		l := openTicking(t, d, ticks)
		l.appendUntilIndexed()
		file := l.segments.active().path + offsetSuffix
		if err := os.Rename(file, file+".away"); err != nil {
			t.Fatal(err)
		}
		for range 1500 {
			l.append(100)
		}
		if when != "with more entries" {
			for range 2500 {
				l.append(100)
			}
		}
		d.fileWorker.Drain()
		if err := os.Rename(file+".away", file); err != nil {
			t.Fatal(err)
		}
		if when == "after a restart" {
			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
			d = openDir(t, DirOptions{Path: d.opts.Path})
			l.Log = openLog(t, d, "t", ticks)
		}
		first := l.roll()
		if n := first.indexes.Load().offsets.Entries(); int64(n) != first.nextOffset-1 {
			t.Errorf("%s: %d index entries for %d batches", when, n, first.nextOffset)
		}
		checkFirstSegment(t, l, ticks)
	}
}

// Each idle close adds an entry to the time index. With a record every other minute, the index was full within three days.
func TestLogThatIsOftenClosedAsIdleKeepsItsTimeIndex(t *testing.T) {
	t.Parallel()
	c := unlimited
	c.SegmentBytes, c.SegmentIndexBytes = 20_000, 80
	l := openTicking(t, openDir(t, DirOptions{}), c)
	for range 20 {
		l.append(100)
		l.comeToRest()
	}
	l.append(16_000)
	l.roll()
	checkFirstSegment(t, l, c)
}

// appendUntilIndexed appends until the index has a file, which it needs from then on only to grow.
func (l *ticking) appendUntilIndexed() {
	l.t.Helper()
	for l.segments.active() == nil || l.segments.active().indexes.Load().offsets.InMemory() {
		l.append(100)
		l.dir.fileWorker.Drain()
	}
	l.append(100)
}

// withoutIndexSpace is a log of 1500 batches that rests and has only the first entries of its index, which has a file or none.
func withoutIndexSpace(t *testing.T, d *Dir, none bool) *ticking {
	l := openTicking(t, d, ticks)
	file := newSegment(l.path, 0).path + offsetSuffix
	l.append(100)
	if !none {
		l.appendUntilIndexed()
		if err := os.Rename(file, file+".away"); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.MkdirAll(file+"/in the way", 0o755); err != nil {
		t.Fatal(err)
	}
	for l.n < 1500 {
		l.append(100)
	}
	d.fileWorker.Drain()
	if err := os.RemoveAll(file); err != nil {
		t.Fatal(err)
	}
	if !none {
		if err := os.Rename(file+".away", file); err != nil {
			t.Fatal(err)
		}
	}
	l.comeToRest()
	return l
}

func TestIdleCloseKeepsTheTimeIndexAfterAnIndexRanOutOfSpace(t *testing.T) {
	t.Parallel()
	for _, none := range []bool{false, true} {
		l := withoutIndexSpace(t, openDir(t, DirOptions{}), none)
		checkFirstSegment(t, l, ticks)

		l = withoutIndexSpace(t, openDir(t, DirOptions{}), none)
		first := l.roll()
		if n := first.indexes.Load().offsets.Entries(); int64(n) != first.nextOffset-1 {
			t.Errorf("none=%v: %d index entries for %d batches", none, n, first.nextOffset)
		}
		checkFirstSegment(t, l, ticks)
	}
}

// fullDisk has no space for another segment while full says so.
type fullDisk struct {
	RealDisk
	full atomic.Bool
}

func (d *fullDisk) Fallocate(fd int, off, size int64) error {
	if d.full.Load() {
		return unix.ENOSPC
	}
	return d.RealDisk.Fallocate(fd, off, size)
}

func TestRetentionFreesAFullDiskOfALogWhoseIndexFoundNoSpace(t *testing.T) {
	t.Parallel()
	for _, none := range []bool{false, true} {
		disk := &fullDisk{}
		l := withoutIndexSpace(t, openDir(t, DirOptions{Disk: disk}), none)
		disk.full.Store(true)
		c := ticks
		c.DeleteByRetention, c.RetentionMs = true, 1000
		l.SetConfig(c)
		until(t, func() bool {
			if _, err := l.ApplyRetention(); err != nil && !errors.Is(err, ErrNoSpace) {
				t.Fatal(err)
			}
			return l.LogStartOffset() == l.n
		})
	}
}

// Regression: the index had room for one entry per byte, which took gigabytes for megabytes of log.
func TestAnIndexOfEveryBatchIsSizedByBatches(t *testing.T) {
	c := unlimited
	c.SegmentBytes, c.SegmentIndexBytes, c.IndexIntervalBytes = 1<<30, 1<<30, 0
	l := openTicking(t, openDir(t, DirOptions{}), c)
	for range 100 {
		l.append(20_000)
	}
	l.comeToRest()
	l.append(100)
	fi, err := os.Stat(l.segments.active().path + offsetSuffix)
	if err != nil {
		t.Fatal(err)
	}
	if fi.Size() > initialFileIndexBytes {
		t.Errorf("an index of %d bytes for 101 batches", fi.Size())
	}
}
