package segment_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment"
)

func (w *watched) follow(offset int64, epoch int32) {
	w.t.Helper()
	b := build(w.t, 1, 100, 1_700_000_000_000)
	b.SetBaseOffset(offset)
	b.SetLeaderEpoch(epoch)
	if err := w.AppendAsFollower(b); err != nil {
		w.t.Fatal(err)
	}
}

func TestALeaderDeposedBeforeItsFirstWriteCanFollow(t *testing.T) {
	for _, beyond := range []int64{0, 10} {
		h := onOne(t)
		d := h.open()
		l := h.log(d, "t")
		l.follow(0, 3)
		if err := l.AssignLeaderEpoch(5); err != nil {
			t.Fatal(err)
		}
		l.truncate(l.LogEndOffset() + beyond)
		l.follow(1, 3)
		if _, l = h.restart(d); l.LeaderEpoch() != 3 {
			t.Errorf("leader epoch %d after a restart", l.LeaderEpoch())
		}
	}
}

// A new replica of an old partition may crash before its leader-epoch-checkpoint is flushed.
func TestRecoveryKeepsALastBatchOfAMuchLaterEpoch(t *testing.T) {
	t.Parallel()
	for _, onDisk := range []string{"", "0\n0\n", "0\n1\n3 0\n"} {
		h := onOne(t)
		l := h.log(h.open(), "t")
		l.follow(0, 3)
		l.follow(1, 5000)
		l.settle()
		h.crash()
		if err := os.WriteFile(filepath.Join(h.path, "t-0", "leader-epoch-checkpoint"), []byte(onDisk), 0o644); err != nil {
			t.Fatal(err)
		}
		l = h.log(h.open(), "t")
		if n := len(l.contents()); n != 2 || l.LeaderEpoch() != 5000 {
			t.Errorf("epochs %q: %d batches, leader epoch %d", onDisk, n, l.LeaderEpoch())
		}
	}
}

// hookedDisk calls open, if it is set, before a file is opened, and fails the call with its result.
type hookedDisk struct {
	segment.RealDisk
	open      atomic.Pointer[func(path string) error]
	truncated atomic.Bool // a file was truncated since open was set
}

func (d *hookedDisk) onOpen(f func(path string) error) {
	d.truncated.Store(false)
	d.open.Store(&f)
}

func (d *hookedDisk) Open(path string, flags int) (int, error) {
	if f := d.open.Load(); f != nil {
		if err := (*f)(path); err != nil {
			return -1, err
		}
	}
	return d.RealDisk.Open(path, flags)
}

func (d *hookedDisk) Truncate(fd int, size int64) error {
	d.truncated.Store(true)
	return d.RealDisk.Truncate(fd, size)
}

// logOnHookedDisk returns a log with six batches in three segments, all below the recovery point.
func logOnHookedDisk(t *testing.T) (*harness, *hookedDisk, *watched) {
	h, disk := onOne(t), &hookedDisk{}
	h.opts.Disk, h.cfg.SegmentBytes = disk, 1000
	d := h.open()
	l := h.log(d, "t")
	for range 6 {
		l.append(build(t, 1, 400, h.nowMs()))
	}
	_, l = h.restart(d)
	return h, disk, l
}

func TestATruncationThatCannotBeginLeavesTheLogUsable(t *testing.T) {
	t.Parallel()
	for file, failure := range map[string]error{".log": unix.EMFILE, "recovery-point": unix.ENOSPC} {
		t.Run(failure.Error(), func(t *testing.T) {
			h, disk, l := logOnHookedDisk(t)
			disk.onOpen(func(path string) error {
				if strings.Contains(filepath.Base(path), file) {
					return failure
				}
				return nil
			})
			if err := l.Truncate(1); !errors.Is(err, failure) {
				t.Fatalf("Truncate: %v", err)
			}
			disk.open.Store(nil)
			want := 6
			if failure != unix.ENOSPC { // then appends are refused for a while, like after any other lack of space
				l.append(build(t, 1, 100, h.nowMs()))
				want++
			}
			l.settle()
			if n := len(l.contents()); n != want || l.Err() != nil {
				t.Fatalf("%d batches, %v", n, l.Err())
			}
			l.truncate(1)
			h.crash()
			if l = h.log(h.open(), "t"); len(l.contents()) != 1 || l.LogEndOffset() != 1 {
				t.Errorf("after the second attempt the log ends at %d", l.LogEndOffset())
			}
		})
	}
}

func TestARestartAtAHigherOffsetNeedsNoSpaceForCheckpoints(t *testing.T) {
	h, disk, l := logOnHookedDisk(t)
	disk.onOpen(func(path string) error {
		if strings.Contains(filepath.Base(path), "offset-checkpoint") {
			return unix.ENOSPC
		}
		return nil
	})
	if err := l.Restart(100); err != nil || l.Dir().Err() != nil || l.LogEndOffset() != 100 {
		t.Fatalf("Restart: %v; log dir: %v; end offset %d", err, l.Dir().Err(), l.LogEndOffset())
	}
	h.crash()
	disk.open.Store(nil)
	if l = h.log(h.open(), "t"); len(l.contents()) != 0 {
		t.Errorf("%d batches are back after a crash", len(l.contents()))
	}
}

func TestATruncationThatHasBegunWaitsForFileDescriptors(t *testing.T) {
	_, disk, l := logOnHookedDisk(t)
	var refused atomic.Int32
	disk.onOpen(func(path string) error {
		if disk.truncated.Load() && strings.HasSuffix(path, ".log") && refused.Add(1) <= 3 {
			return unix.EMFILE
		}
		return nil
	})
	l.truncate(1)
	if n := len(l.contents()); n != 1 || refused.Load() <= 3 || l.Err() != nil {
		t.Errorf("%d batches after %d attempts, %v", n, refused.Load(), l.Err())
	}
}

func TestATruncationThatFailsHalfWayTakesTheDirOffline(t *testing.T) {
	_, disk, l := logOnHookedDisk(t)
	disk.onOpen(func(string) error {
		if disk.truncated.Load() {
			return unix.EIO
		}
		return nil
	})
	if err := l.Truncate(1); !errors.Is(err, unix.EIO) {
		t.Fatalf("Truncate: %v", err)
	}
	if err := l.awaitFailure(); !errors.Is(err, unix.EIO) {
		t.Errorf("the log failed with %v", err)
	}
}

func TestEventLoopsDoNotWaitForATruncationThatReadsTheLog(t *testing.T) {
	h, disk, l := logOnHookedDisk(t)
	g := newGate()
	disk.onOpen(func(path string) error {
		if disk.truncated.Load() && strings.HasSuffix(path, ".log") {
			g.hold()
		}
		return nil
	})
	truncated, appended := make(chan error, 1), make(chan error, 1)
	go func() { truncated <- l.Truncate(1) }()
	<-g.reached
	b := build(t, 1, 100, h.nowMs())
	go func() { _, err := l.TryAppend(b, 0); appended <- err }()
	select {
	case err := <-appended:
		if err != segment.ErrWouldBlock {
			t.Errorf("TryAppend: %v", err)
		}
	case <-time.After(10 * time.Second):
		t.Error("TryAppend waits for the disk")
	}
	close(g.pass)
	if err := <-truncated; err != nil {
		t.Error(err)
	}
}

// A path is never a pattern: under one with brackets, the snapshots of a log were not found, and so not removed.
func TestTruncationRemovesProducerSnapshotsUnderAnyPath(t *testing.T) {
	h := newHarness(t, combination{"auto", "auto", "direct"}, filepath.Join(t.TempDir(), "disk[1]"))
	d := h.open()
	l := h.log(d, "t")
	for range 3 {
		l.appendInTxn(7, 100)
	}
	_, l = h.restart(d)
	snapshot := h.logFile("t", 3, ".snapshot")
	if _, err := os.Stat(snapshot); err != nil {
		t.Fatal(err)
	}
	l.truncate(1)
	if _, err := os.Stat(snapshot); err == nil {
		t.Error("the snapshot of truncated batches remains")
	}
}
