package segment_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/segmenttest"
	"millrace/segment/space"
)

// reserveDisk gets the reserve's space back when that is removed; it counts no other removal.
type reserveDisk struct{ *segmenttest.Disk }

func (d reserveDisk) Remove(path string) error {
	fi, _ := os.Stat(path)
	err := d.Disk.Remove(path)
	if err == nil && filepath.Base(path) == ".reserve" && fi.Size() > 0 { // not one that could not be made
		d.SetFree(4 << 20)
	}
	return err
}

func TestOnAFullDiskTheReserveIsForMetadataAndOffsetsOnly(t *testing.T) {
	t.Parallel()
	h := onOne(t)
	disk := reserveDisk{segmenttest.NewDisk()}
	h.opts.Disk = disk
	h.cfg.SegmentBytes = 1 << 20
	d := h.open()
	user, late := h.log(d, "t"), h.log(d, "late")
	h.cfg.SpacePriority = space.Internal
	offsets := h.log(d, "offsets")
	reserve := filepath.Join(h.path, ".reserve")
	if _, err := os.Stat(reserve); err != nil {
		t.Fatal(err)
	}
	disk.SetFree(0)
	if _, err := user.Append(build(t, 1, 100, h.nowMs()), 0); !errors.Is(err, segment.ErrNoSpace) {
		t.Errorf("user's log: %v", err)
	}
	if _, err := os.Stat(reserve); err != nil {
		t.Errorf("the reserve went to a user's log: %v", err)
	}
	offsets.append(build(t, 1, 100, h.nowMs()))
	offsets.settle()
	if _, err := user.Append(build(t, 1, 100, h.nowMs()), 0); !errors.Is(err, segment.ErrNoSpace) {
		t.Errorf("user's log while the reserve is given up: %v", err)
	}
	if _, err := late.Append(build(t, 1, 100, h.nowMs()), 0); !errors.Is(err, segment.ErrNoSpace) {
		t.Errorf("a log that nothing was written to: %v", err)
	}
	if _, err := os.Stat(filepath.Join(h.path, "late-0")); err == nil {
		t.Error("its directory has taken some of that")
	}
	disk.SetFree(-1)
	waitFor(t, func() bool {
		_, err := user.Append(build(t, 1, 100, h.nowMs()), 0)
		return err == nil
	})
	if _, err := os.Stat(reserve); err != nil {
		t.Errorf("the reserve was not made again: %v", err)
	}
}

// Preallocation would use up the reserve after a few commits.
func TestTheReserveLastsForManyLogs(t *testing.T) {
	t.Parallel()
	h := onOne(t)
	disk := reserveDisk{segmenttest.NewDisk()}
	h.opts.Disk = disk
	h.cfg.SpacePriority = space.Internal
	d := h.open()
	disk.SetFree(0)
	for i := range 20 {
		l := h.log(d, fmt.Sprint("offsets", i))
		for range 10 {
			l.append(build(t, 1, 1000, h.nowMs()))
			l.settle()
		}
	}
}

// noLongNames is a full disk on which a directory that has something in it gets no longer name.
type noLongNames struct {
	*segmenttest.Disk
	full *atomic.Bool
}

func (d noLongNames) Rename(from, to string) error {
	if logs, _ := filepath.Glob(filepath.Join(from, "*.log")); d.full.Load() && len(logs) > 0 {
		return unix.ENOSPC
	}
	return d.Disk.Rename(from, to)
}

func TestALogDeletedOnAFullDiskFreesItsSpaceAndItsName(t *testing.T) {
	t.Parallel()
	h := onOne(t)
	disk := noLongNames{segmenttest.NewDisk(), new(atomic.Bool)}
	h.opts.Disk = disk
	d := h.open()
	l := h.log(d, "t")
	l.append(build(t, 1, 1000, h.nowMs()))
	l.settle()
	disk.full.Store(true)
	if err := l.Delete(); err != nil {
		t.Fatal(err)
	}
	disk.full.Store(false)
	l = h.log(d, "t")
	if end := l.LogEndOffset(); end != 0 {
		t.Errorf("the new log begins at %d", end)
	}
	waitFor(t, func() bool { // for the reserve to be made again
		_, err := l.Append(build(t, 1, 1000, h.nowMs()), 0)
		return err == nil
	})
	l.settle()
}

// blocksBelow is the space that the files of a partition take, bytes.
func blocksBelow(t *testing.T, dir string) (n int64) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		var st unix.Stat_t
		if err := unix.Stat(name, &st); err != nil {
			t.Fatal(err)
		}
		n += st.Blocks * 512
	}
	return n
}

// Regression: with thousands of partitions, small indexes and snapshots used up the reserve, and no topic could be deleted.
func TestIndexesAndSnapshotsDoNotUseTheReserve(t *testing.T) {
	t.Parallel()
	h := onOne(t)
	disk := reserveDisk{segmenttest.NewDisk()}
	h.opts.Disk = disk
	first := build(t, 1, 9000, h.nowMs(), func(b *batch.Builder) { b.ProducerID, b.ProducerEpoch, b.BaseSequence = 7, 0, 0 })
	write := func(l *watched) {
		l.append(first)
		l.append(build(t, 1, 9000, h.nowMs()))
		l.settle()
	}
	d := h.open()
	write(h.log(d, "resting"))
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	d = h.open()
	resting := h.log(d, "resting")
	write(h.log(d, "written"))
	h.cfg.SpacePriority = space.Internal
	disk.SetFree(0)
	offsets := h.log(d, "offsets")
	h.cfg.SpacePriority = space.Data
	offsets.append(build(t, 1, 100, h.nowMs()))
	offsets.settle()

	before := blocksBelow(t, filepath.Join(h.path, "resting-0"))
	if _, err := resting.Append(build(t, 1, 9000, h.nowMs()), 0); !errors.Is(err, segment.ErrNoSpace) {
		t.Errorf("append without a reserve: %v", err)
	}
	if after := blocksBelow(t, filepath.Join(h.path, "resting-0")); after != before {
		t.Errorf("a refused append has taken %d bytes", after-before)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	for _, suffix := range []string{".snapshot", ".index"} {
		if names, _ := filepath.Glob(filepath.Join(h.path, "written-0", "*"+suffix)); len(names) > 0 {
			t.Errorf("the stop has written %s", names)
		}
	}

	disk.SetFree(-1)
	d = h.open()
	h.log(d, "written")
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(h.logFile("written", 2, ".snapshot")); err != nil {
		t.Errorf("after a stop with space: %v", err)
	}
	l := h.log(h.open(), "written")
	if info := l.append(first); !info.Duplicate || len(l.contents()) != 2 {
		t.Errorf("after the start: %d batches, and the first one again is %+v", len(l.contents()), info)
	}
}

// A transaction that cannot end blocks all read_committed consumers of the partition.
// Otherwise a waiting message would keep the records that fill the disk, and could not be cancelled.
func TestSmallHiddenBatchesOfTheBrokerFitOnAFullDisk(t *testing.T) {
	h := onOne(t)
	disk := reserveDisk{segmenttest.NewDisk()}
	h.opts.Disk, h.cfg.SegmentBytes = disk, 1100
	l := h.log(h.open(), "t")
	l.appendInTxn(7, 1000)
	l.settle()
	disk.SetFree(0)
	appendMarks := func(size int) error {
		w := batch.NewBuilder()
		w.ProducerID = batch.BrokerProducerID
		w.Add(h.nowMs(), nil, make([]byte, size))
		b, err := w.Build(nil)
		if err == nil {
			b.SetHidden(h.nowMs())
			_, err = l.Append(b, 0)
		}
		return err
	}
	if err := appendMarks(400 << 10); !errors.Is(err, segment.ErrNoSpace) {
		t.Errorf("a large batch: %v", err)
	}
	if err := appendMarks(500); err != nil {
		t.Errorf("a small batch: %v", err)
	}
}

func TestATransactionCanEndOnAFullDisk(t *testing.T) {
	t.Parallel()
	for state, segmentBytes := range map[string]int32{"segment is full": 1100, "segment is closed": 1 << 20} {
		t.Run(state, func(t *testing.T) {
			h := onOne(t)
			disk := reserveDisk{segmenttest.NewDisk()}
			h.opts.Disk, h.cfg.SegmentBytes = disk, segmentBytes
			d := h.open()
			l := h.log(d, "t")
			l.appendInTxn(7, 1000)
			l.settle()
			if state == "segment is closed" {
				if err := d.Close(); err != nil {
					t.Fatal(err)
				}
				l = h.log(h.open(), "t")
			}
			disk.SetFree(0)
			if _, err := l.Append(build(t, 1, 500, h.nowMs()), 0); !errors.Is(err, segment.ErrNoSpace) {
				t.Fatalf("records on a full disk: %v", err)
			}
			// A producer retries between any two steps of the marker.
			marker, records := batch.Marker{ProducerID: 7, Commit: true}.Batch(h.nowMs()), build(t, 1, 500, h.nowMs())
			_, _ = l.TryAppend(records, 0)
			l.AwaitAppends()
			for attempt := 0; ; attempt++ {
				_, err := l.TryAppend(marker, 0)
				if err == nil {
					break
				}
				if err != segment.ErrWouldBlock || attempt == 10 {
					t.Fatalf("attempt %d of the marker: %v", attempt, err)
				}
				_, _ = l.TryAppend(records, 0)
				l.AwaitAppends()
			}
			l.settle()
			if offset := l.FirstUnstableOffset(); offset < l.LogEndOffset() {
				t.Errorf("the transaction at offset %d is still open", offset)
			}
		})
	}
}
