package segment_test

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/segment"
)

// removalDisk counts the segments of t-0 that are taken away, by either call, and notes whether a loss of power could choose among them.
type removalDisk struct {
	segment.RealDisk
	removed, unsynced atomic.Int64
	unordered         atomic.Bool
	syncErr           error           // of the flush that follows a removal
	gates             map[int64]*gate // before the removal of that number, from 1
}

func (d *removalDisk) removing(path string) {
	if !strings.HasSuffix(path, ".log") {
		return
	}
	if g := d.gates[d.removed.Add(1)]; g != nil {
		g.hold()
	}
	if d.unsynced.Add(1) > 1 {
		d.unordered.Store(true)
	}
}

func (d *removalDisk) Remove(path string) error {
	d.removing(path)
	return d.RealDisk.Remove(path)
}

func (d *removalDisk) Rename(from, to string) error {
	d.removing(from)
	return d.RealDisk.Rename(from, to)
}

func (d *removalDisk) Fsync(fd int) error {
	path, _ := os.Readlink("/proc/self/fd/" + strconv.Itoa(fd))
	if filepath.Base(path) == "t-0" && d.unsynced.Swap(0) > 0 && d.syncErr != nil {
		return d.syncErr
	}
	return d.RealDisk.Fsync(fd)
}

// fourSealed is a log with four sealed segments that retention no longer wants, and one that it does, with nothing left to do for them.
func fourSealed(t *testing.T, disk segment.Disk) (*segment.Dir, *watched) {
	h := onOne(t)
	h.cfg.SegmentBytes = 11_000
	d := h.open()
	filled(t, h, d, 5)
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	h.opts.Disk = disk
	h.cfg.DeleteByRetention, h.cfg.RetentionBytes = true, 1
	d = h.open()
	return d, h.log(d, "t")
}

// Of two changes of a directory without a flush between them the later alone may reach the disk, which would leave a hole in the log.
func TestSegmentsAreRemovedDurablyInOrder(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string]func(*testing.T, *watched){
		"retention":  func(t *testing.T, l *watched) { retainUntil(t, l, 40) },
		"truncation": func(_ *testing.T, l *watched) { l.truncate(5) },
	} {
		t.Run(name, func(t *testing.T) {
			disk := &removalDisk{}
			_, l := fourSealed(t, disk)
			remove(t, l)
			if n := disk.removed.Load(); n != 4 || disk.unordered.Load() {
				t.Errorf("%d segments removed, want 4; several without a flush between them: %v", n, disk.unordered.Load())
			}
		})
	}
}

func TestRetentionContinuesWithoutSpaceForItsFlush(t *testing.T) {
	d, l := fourSealed(t, &removalDisk{syncErr: unix.ENOSPC})
	retainUntil(t, l, 40)
	if err := d.Err(); err != nil {
		t.Error(err)
	}
}

func TestFailedFlushOfRetentionIsFinal(t *testing.T) {
	d, l := fourSealed(t, &removalDisk{syncErr: unix.EIO})
	if _, err := l.ApplyRetention(); !errors.Is(err, unix.EIO) || !errors.Is(d.Err(), unix.EIO) {
		t.Errorf("retention: %v; the dir: %v", err, d.Err())
	}
}

// The goroutine that deletes old segments also links new ones, and records are not acknowledged until their segment is linked.
func TestDeletingManySegmentsDelaysNoOtherLog(t *testing.T) {
	t.Parallel()
	const segments = 20
	h := onOne(t)
	h.cfg.SegmentBytes = 11_000
	d := h.open()
	filled(t, h, d, segments+1)
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	first, last := newGate(), newGate()
	defer close(last.pass)
	h.opts.Disk = &removalDisk{gates: map[int64]*gate{1: first, segments: last}}
	d = h.open()
	if err := h.log(d, "t").AdvanceStartOffset(10 * segments); err != nil {
		t.Fatal(err)
	}
	<-first.reached
	other := h.log(d, "other")
	other.append(build(t, 1, 1000, h.nowMs()))
	close(first.pass)
	<-last.reached
	other.settle()
}
