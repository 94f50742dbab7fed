package compact

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// A pass is much work for one core, and nobody waits for it. What others wait for has to come first, and the priority of its
// thread is only half of that: a virtual processor that computes without a pause may take interrupts no sooner than its next
// timer tick. Where that was the one of the disk, commits of other partitions took 8 ms instead of 0.5. So a pass breathes.
const (
	// breathEvery is how long it works without a pause.
	breathEvery = 100 * time.Microsecond
	// breathTime is how long a pause is.
	breathTime = 20 * time.Microsecond
	// longestBreath bounds the pause after a write.
	longestBreath = 20 * time.Millisecond
	// breathLook is after how many records it looks at the clock.
	breathLook = 64
)

// niceness is that of the threads of compaction. Where others want all processors they get a tenth of what one of those gets; with 19 it
// was a seventieth, and logs grew for as long as that went on.
const niceness = 10

// background makes the calling goroutine's thread one that gives way to all others. Only the end of the goroutine ends that,
// and the thread with it: an unprivileged process cannot raise a priority again.
func background() {
	runtime.LockOSThread()
	_ = unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), niceness)
	// Else a pause takes 50 us longer.
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0)
}

// breath is the pauses of one goroutine.
type breath struct {
	last    time.Time
	records int
}

// record counts a record and pauses if it is time.
func (b *breath) record() {
	if b.records++; b.records >= breathLook {
		b.pause()
	}
}

// pause pauses if it is time. The thread itself sleeps: a goroutine that is put aside takes longer to come back.
func (b *breath) pause() {
	b.records = 0
	now := time.Now()
	if now.Sub(b.last) < breathEvery {
		return
	}
	b.sleep(breathTime)
}

// after gives the disk a pause as long as what it was just used for, which is a write if it took long.
func (b *breath) after(took time.Duration) {
	if took >= breathEvery {
		b.sleep(min(took, longestBreath))
	}
}

func (b *breath) sleep(d time.Duration) {
	nap := unix.NsecToTimespec(int64(d))
	_ = unix.Nanosleep(&nap, nil)
	b.last = time.Now()
}
