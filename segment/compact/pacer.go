package compact

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// A compaction pass keeps a core busy, and must not delay produce requests. A low thread priority is not enough: a virtual CPU
// that computes without pause may handle interrupts only at its next timer tick. When that CPU served the disk, commits
// of other partitions took 8 ms instead of 0.5 ms. So a pass also sleeps briefly at short intervals.
const (
	// yieldInterval is how long a pass works between two sleeps.
	yieldInterval = 100 * time.Microsecond
	// yieldTime is the length of such a sleep.
	yieldTime = 20 * time.Microsecond
	// recordsPerClockCheck is the number of records between two readings of the clock.
	recordsPerClockCheck = 64
)

// niceness is the nice value of compaction threads. When all CPUs are busy, such a thread gets a tenth of a normal
// thread's share. At 19 it got a seventieth, and logs grew for as long as the load lasted.
const niceness = 10

// lowerThreadPriority locks the calling goroutine to its thread and lowers the thread's priority. An unprivileged
// process cannot raise a priority again, so the goroutine must exit without unlocking, which ends the thread.
func lowerThreadPriority() {
	runtime.LockOSThread()
	_ = unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), niceness)
	// The kernel may extend each sleep by the thread's timer slack, 50 us by default. Set the slack to its minimum.
	const slackNanoseconds = 1
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, slackNanoseconds, 0, 0, 0)
}

// pacer schedules the sleeps of one goroutine.
type pacer struct {
	lastSleep time.Time
	records   int // since the clock was last read
}

// countRecord counts a processed record, and yields if that is due.
func (p *pacer) countRecord() {
	p.records++
	if p.records >= recordsPerClockCheck {
		p.yield()
	}
}

// yield sleeps if yieldInterval has passed since the last sleep.
func (p *pacer) yield() {
	p.records = 0
	if time.Since(p.lastSleep) >= yieldInterval {
		p.sleep(yieldTime)
	}
}

// sleep blocks the thread itself, because a parked goroutine takes longer to resume.
func (p *pacer) sleep(d time.Duration) {
	ts := unix.NsecToTimespec(int64(d))
	_ = unix.Nanosleep(&ts, nil)
	p.lastSleep = time.Now()
}
