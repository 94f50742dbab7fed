package broker

import (
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// An expiryClock tells the time by which records, tombstones, producers and committed offsets expire. It is the wall clock, but
// does not follow a leap ahead for a day: an hour with a wrong clock, after a fault of a time server or of a virtual machine's
// host, must not delete everything there is. Nor must a start with a wrong one. A leap back it follows at once, since that only keeps
// things longer.
//
// What is written is stamped by the wall clock itself.
type expiryClock struct {
	read func() (wallMs, upMs int64) // the wall clock, and one that does not leap
	log  *slog.Logger

	mu      sync.Mutex
	startMs int64 // of the wall clock, where it is believed, when upMs was 0
	doubted int64 // startMs of a clock that has leapt ahead, and is not believed yet; 0: none
	sinceMs int64 // upMs of that leap

	writing sync.Mutex  // taken before mu
	kept    *time.Timer // keeps it in the log dirs every minute; nil before keepIn and after stop
	dirs    []string
}

const (
	// leastLeapMs is more than time servers put a running clock right by little by little.
	leastLeapMs = 60_000
	// disbeliefMs is for how long a clock that leapt ahead may be put right before anything expires by it.
	disbeliefMs = 24 * 60 * 60_000
)

// newExpiryClock believes what the wall clock says now.
func newExpiryClock(log *slog.Logger, read func() (wallMs, upMs int64)) *expiryClock {
	wall, up := read()
	return &expiryClock{read: read, log: log, startMs: wall - up}
}

// resume takes up the time by which things expired last. If the clock is more than a day past it the node was off for long, or the
// clock is wrong: it is believed after a day, as after a leap. Of that counts what the last process has seen of it, if its clock cannot
// have leapt since.
func (c *expiryClock) resume(past pastClock) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wall, up := c.read()
	if past.lastMs == 0 || wall-past.lastMs <= disbeliefMs {
		return
	}
	since := up
	if off := wall - past.wallMs; off >= 0 && off <= disbeliefMs {
		since -= min(max(past.servedMs, 0), disbeliefMs)
	}
	c.startMs, c.doubted, c.sinceMs = past.lastMs-up, wall-up, since
	c.log.Warn("the clock is far ahead of when the node last ran; nothing expires by it for a day, in case it is wrong",
		"by", time.Duration(wall-past.lastMs)*time.Millisecond)
}

// readClocks reads the wall clock and the time since the machine was started, in which it may have been suspended.
func readClocks() (wallMs, upMs int64) {
	var up unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &up) // it exists since Linux 2.6.39
	return time.Now().UnixMilli(), up.Nano() / 1_000_000
}

func (c *expiryClock) nowMs() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now()
}

// ageMs is how long ago a moment was; negative: it is to come. What was stamped since a clock that is not believed yet leapt was
// stamped by that clock, and ages by it: the node must not fill up in the day of doubt.
func (c *expiryClock) ageMs(ms int64) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.now()
	if c.doubted != 0 && ms >= c.doubted+c.sinceMs {
		wall, _ := c.read()
		return wall - ms
	}
	return now - ms
}

func (c *expiryClock) now() int64 {
	wall, up := c.read()
	start := wall - up
	switch leap := start - c.startMs; {
	case leap < leastLeapMs:
		c.startMs, c.doubted = start, 0
	case c.doubted == 0 || max(start-c.doubted, c.doubted-start) >= leastLeapMs:
		c.doubted, c.sinceMs = start, up
		c.log.Warn("the clock leapt ahead; nothing expires by its new time for a day, unless it is put right before",
			"by", time.Duration(leap)*time.Millisecond)
	case up-c.sinceMs >= disbeliefMs:
		c.startMs, c.doubted = start, 0
	}
	return c.startMs + up
}
