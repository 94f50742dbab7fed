package segment

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/cold"
)

// Small steps of chores, bytes. Each takes an SSD about as long as a small commit does.
const (
	smallRead   = 256 << 10
	smallWrite  = 128 << 10
	smallShrink = 512 << 10
)

const (
	// commitsLately is how long after a commit the next is expected.
	commitsLately = 5 * time.Millisecond
	// commitTime is how long the disk is left to a commit after a step, at most.
	commitTime = 400 * time.Microsecond
	// heavyLoad is from how many appended bytes in a houseTick on chores have to keep up rather than give way.
	heavyLoad = 16 << 20
	// slowStep is from which usual duration of a step on the disk is too slow, or too busy, for small ones. Nor is a turn awaited longer.
	slowStep = 3 * time.Millisecond
)

// chores is how compaction and the reaper use the disk. A commit is several requests, and each may get behind one of theirs. So beside
// quick commits they take small steps, one at a time, and a commit that has met one finishes before the next. Any goroutine.
type chores struct {
	disk     *cold.Disk
	turn     chan struct{} // has something in it during a small step
	usual    atomic.Int64  // what steps have lately taken, ns
	heavy    atomic.Bool
	appended int64 // at the last tick; housekeeping's
}

func newChores(disk *cold.Disk) *chores { return &chores{disk: disk, turn: make(chan struct{}, 1)} }

// tick takes in how many bytes the dir has had appended in all. Housekeeping calls it.
func (c *chores) tick(appended int64) {
	c.heavy.Store(appended-c.appended >= heavyLoad)
	c.appended = appended
}

// do calls step, telling it whether to be small, and says how long that took without the waits around it.
func (c *chores) do(step func(small bool)) time.Duration {
	small := c.disk.Wanted(commitsLately) && !c.heavy.Load() && time.Duration(c.usual.Load()) < slowStep
	if small {
		select {
		case c.turn <- struct{}{}:
			defer func() { <-c.turn }()
		case <-time.After(slowStep):
		}
	}
	began := time.Now()
	step(small)
	took := time.Since(began)
	c.usual.Add((int64(min(took, 4*slowStep)) - c.usual.Load()) / 8) // one stall says little
	for small && c.disk.Wanted(0) && time.Since(began) < took+commitTime {
		nap(commitTime / 8)
	}
	return took
}

// pread is pread(2) in one step, so it may read less than there is.
func (c *chores) pread(fd int, b []byte, off int64) (n int, err error) {
	c.do(func(small bool) {
		if small {
			b = b[:min(len(b), smallRead)]
		}
		n, err = preadFile(fd, b, off)
	})
	return n, err
}

// writeAt is Disk.WriteAt in steps.
func (c *chores) writeAt(disk Disk, fd int, b []byte, off int64) (err error) {
	for len(b) > 0 && err == nil {
		c.do(func(small bool) {
			n := len(b)
			if small {
				n = min(n, smallWrite)
				defer nap(commitTime) // the next commit's flush pays for all that is written until then
			}
			err = disk.WriteAt(fd, b[:n], off)
			b, off = b[n:], off+int64(n)
		})
	}
	return err
}

// nap has the thread sleep: a goroutine that does comes back a millisecond late.
func nap(d time.Duration) {
	t := unix.NsecToTimespec(int64(d))
	_ = unix.Nanosleep(&t, nil)
}
