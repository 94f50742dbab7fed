package segment

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"
)

// An index that ends early makes a segment look older than it is, and retention would delete it.
func TestAnIndexIsRebuiltToItsEndOrNotAtAll(t *testing.T) {
	t.Parallel()
	l := openTicking(t, openDir(t, DirOptions{}), ticks)
	seg := l.roll()
	const middle = 400 << 10
	errGone := errors.New("no disk")
	for _, c := range []struct {
		name      string
		got, want error // of a read, and of rebuilding
		length    int64 // that cannot be read
	}{
		{"nothing is wrong", nil, nil, 0},
		{"a sector cannot be read", unix.EIO, nil, blockSize},
		{"the disk goes away", errGone, errGone, 1 << 30},
	} {
		scan, err := l.dir.scanFile(seg)
		if err != nil {
			t.Fatal(err)
		}
		scan.Pread = func(fd int, b []byte, off int64) (int, error) {
			if c.got != nil && off < middle+c.length && middle < off+int64(len(b)) {
				return 0, c.got
			}
			return unix.Pread(fd, b, off)
		}
		if err := l.replaceIndexes(seg, scan); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", c.name, err)
		}
		scan.Close()
		x, err := openIndexes(seg.path, seg.baseOffset, true)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if ts, at, _ := x.times.Last(); ts != seg.maxTimestamp || at != seg.maxTimestampOffset {
			t.Errorf("%s: the last time is %d at %d, not %d at %d", c.name, ts, at, seg.maxTimestamp, seg.maxTimestampOffset)
		}
		if left, _ := filepath.Glob(filepath.Join(l.path, "*"+rebuiltSuffix)); len(left) > 0 {
			t.Errorf("%s: %v are left", c.name, left)
		}
	}
}

// lateFullDisk finds out that it is full when a file is synced.
type lateFullDisk struct {
	RealDisk
	full atomic.Bool
}

func (d *lateFullDisk) Fsync(fd int) error {
	if d.full.Load() {
		return unix.ENOSPC
	}
	return d.RealDisk.Fsync(fd)
}

func TestTimeLookupsAndRetentionWorkWithoutSpaceForAnIndex(t *testing.T) {
	t.Parallel()
	d := openDir(t, DirOptions{})
	l := openTicking(t, d, ticks)
	first := l.roll()
	last := first.nextOffset - 1
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	for _, suffix := range []string{offsetSuffix, timeSuffix} {
		if err := os.Remove(first.path + suffix); err != nil {
			t.Fatal(err)
		}
	}
	disk := &lateFullDisk{}
	again := openLog(t, openDir(t, DirOptions{Path: d.opts.Path, Disk: disk}), "t", ticks)
	disk.full.Store(true)
	defer disk.full.Store(false)
	if found, err := (TimeSearch{again, again.dir.NewSlot()}).OffsetForTimestamp(last * 1000); err != nil || found.Offset != last {
		t.Errorf("the record of offset %d is found by its time at %+v, %v", last, found, err)
	}
	c := ticks
	c.DeleteByRetention, c.RetentionMs = true, 1000
	again.SetConfig(c)
	if n, err := again.ApplyRetention(); n != 1 || err != nil {
		t.Errorf("retention deletes %d segments, %v", n, err)
	}
}
