package segment

import (
	"os"
	"sync/atomic"
	"testing"
	"time"
)

// lockChecker is a disk that fails the test if a log's mutex cannot be taken during a file system call. Event loops
// take that mutex, so they would hang with the disk.
type lockChecker struct {
	RealDisk
	t     *testing.T
	log   atomic.Pointer[Log]
	calls atomic.Int64
}

func (d *lockChecker) check(call string) {
	l := d.log.Load()
	if l == nil {
		return
	}
	d.calls.Add(1)
	answered := make(chan int64, 1)
	go func() { answered <- l.Size() }()
	select {
	case <-answered:
	case <-time.After(10 * time.Second):
		d.t.Errorf("the log's mutex is held during %s", call)
		d.log.Store(nil)
	}
}

func (d *lockChecker) Open(path string, flags int) (int, error) {
	d.check("open " + path)
	return d.RealDisk.Open(path, flags)
}

func (d *lockChecker) Fsync(fd int) error {
	d.check("fsync")
	return d.RealDisk.Fsync(fd)
}

func (d *lockChecker) Rename(from, to string) error {
	d.check("rename " + from)
	return d.RealDisk.Rename(from, to)
}

func (d *lockChecker) Remove(path string) error {
	d.check("remove " + path)
	return d.RealDisk.Remove(path)
}

func TestMaintenanceDoesNotHoldTheLogsMutexWhileItWaitsForTheDisk(t *testing.T) {
	retainFrom := func(l *Log, offset int64) error {
		l.start.Store(offset)
		_, err := l.ApplyRetention()
		return err
	}
	for name, maintain := range map[string]func(l *Log, first, last *segment) error{
		"deleting the log": func(l *Log, _, _ *segment) error { return l.Delete() },
		"rebuilding an index": func(l *Log, first, _ *segment) error {
			l.rebuildBadIndexes(first)
			return nil
		},
		"retention": func(l *Log, _, last *segment) error { return retainFrom(l, last.baseOffset) },
		"retention before the next segment has its name": func(l *Log, _, last *segment) error {
			setNamed := func(named bool) {
				l.mu.Lock()
				defer l.mu.Unlock()
				last.hasFinalName = named
				l.dir.recoveryPoints.Set(l.topic, l.partition, l.checkpoint.recoveryPoint)
			}
			setNamed(false)
			defer setNamed(true)
			return retainFrom(l, last.baseOffset)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			disk := &lockChecker{t: t}
			l := openTicking(t, openDir(t, DirOptions{Disk: disk}), ticks)
			first := l.roll()
			awaitDurable(t, l.Log)
			disk.log.Store(l.Log)
			defer disk.log.Store(nil)
			if err := maintain(l.Log, first, l.segments[1]); err != nil || disk.calls.Load() == 0 {
				t.Errorf("%d file system calls, %v", disk.calls.Load(), err)
			}
		})
	}
}

// A last segment that ends with a corrupt range is sealed, so retention can leave the log without any segment.
func TestRetentionOfTheLastSegmentDoesNotHoldTheLogsMutex(t *testing.T) {
	d := openDir(t, DirOptions{})
	l := openLog(t, d, "t", unlimited)
	appendDurably(t, l, 0)
	path := l.segments[0].path + logSuffix
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, 100); err != nil {
		t.Fatal(err)
	}
	disk, c := &lockChecker{t: t}, unlimited
	c.DeleteByRetention, c.RetentionBytes = true, 0
	l = openLog(t, openDir(t, DirOptions{Path: d.opts.Path, Disk: disk}), "t", c)
	disk.log.Store(l)
	defer disk.log.Store(nil)
	if n, err := l.ApplyRetention(); n != 1 || err != nil || len(l.segments) != 0 {
		t.Fatalf("%d segments deleted and %d left, %v", n, len(l.segments), err)
	}
	disk.log.Store(nil)
	appendDurably(t, l, 0)
}
