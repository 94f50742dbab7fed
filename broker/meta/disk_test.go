package meta_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"millrace/broker/meta"
	"millrace/net/runtest"
	"millrace/segment"
	"millrace/segment/segmenttest"
	"millrace/segment/space"
)

// The states of a fillingDisk.
const (
	diskRoomy      = iota
	diskFull       // until the space reserve is removed
	diskNearlyFull // there is room for all but snapshots
	diskExhausted
)

type fillingDisk struct {
	segmenttest.Volatile
	state atomic.Int32
}

func (d *fillingDisk) full() bool { s := d.state.Load(); return s == diskFull || s == diskExhausted }

func (d *fillingDisk) Open(path string, flags int) (int, error) {
	if flags&os.O_CREATE != 0 && (d.full() || d.state.Load() == diskNearlyFull && strings.Contains(path, ".checkpoint")) {
		return -1, syscall.ENOSPC
	}
	return d.Volatile.Open(path, flags)
}

func (d *fillingDisk) Fallocate(fd int, off, size int64) error {
	if d.full() {
		return syscall.ENOSPC
	}
	return d.Volatile.Fallocate(fd, off, size)
}

func (d *fillingDisk) Remove(path string) error {
	if filepath.Base(path) == space.ReserveFile {
		d.state.CompareAndSwap(diskFull, diskNearlyFull)
	}
	return d.Volatile.Remove(path)
}

func TestASingleNodeStartsAndCommitsOnAFullDisk(t *testing.T) {
	path, disk := t.TempDir(), &fillingDisk{}
	for i, state := range []int32{diskRoomy, diskFull, diskFull, diskRoomy} {
		// The disk fills up after the log dir has opened, so that the quorum itself has to release the reserve.
		disk.state.Store(diskRoomy)
		s, close, err := openAfter(t, path, meta.Options{Disk: disk, SnapshotBytes: 1}, func() { disk.state.Store(state) })
		if err != nil {
			t.Fatal(err)
		}
		if got := len(s.Image().Topics()); got != i {
			t.Errorf("%d topics after %d starts", got, i)
		}
		create(t, s, fmt.Sprint("kept-", i), 1)
		create(t, s, "gone", 1)
		remove(t, s, "gone")
		close()
	}
}

func TestCommitFailsWithoutSpaceAndRecovers(t *testing.T) {
	disk := &fillingDisk{}
	s, _, err := openWith(t, t.TempDir(), meta.Options{Disk: disk})
	if err != nil {
		t.Fatal(err)
	}
	disk.state.Store(diskExhausted)
	var name string
	for i := 0; err == nil && i < 100; i++ { // until the preallocated space is used up
		name = fmt.Sprint("t", i)
		err = s.Commit(func(*meta.Image) ([]meta.Change, error) { return topicChanges(name, 10_000), nil })
	}
	if !errors.Is(err, segment.ErrNoSpace) || !errors.Is(err, meta.ErrUncertain) {
		t.Fatalf("commit: %v", err)
	}
	checkRecovery(t, s, name, func() { disk.state.Store(diskRoomy) })
}

func TestCommitTimesOutOnAHungDiskAndRecovers(t *testing.T) {
	disk := segmenttest.NewDisk()
	s, _, err := openWith(t, t.TempDir(), meta.Options{Disk: disk, CommitTimeout: 50 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	disk.Hold()
	defer disk.Resume()
	if err := s.Commit(func(*meta.Image) ([]meta.Change, error) { return topicChanges("t", 1), nil }); !errors.Is(err, meta.ErrUncertain) {
		t.Fatalf("commit: %v", err)
	}
	checkRecovery(t, s, "t", disk.Resume)
}

// checkRecovery checks that no commit is built while the creation of a topic is overdue, and that commits resume after
// the repair.
func checkRecovery(t *testing.T, s *meta.Store, overdue string, repair func()) {
	t.Helper()
	build := func(im *meta.Image) ([]meta.Change, error) {
		if im.Topic(overdue) == nil {
			t.Error("a commit is built without the one before it")
		}
		return nil, nil
	}
	if err := s.Commit(build); !errors.Is(err, meta.ErrUncertain) {
		t.Errorf("commit before the repair: %v", err)
	}
	repair()
	runtest.Until(t, 30*time.Second, "commits resume", func() bool { return s.Commit(build) == nil })
}
