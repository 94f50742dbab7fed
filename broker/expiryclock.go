package broker

import (
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// An expiryClock gives the time by which records, tombstones, producer state and committed offsets expire. It follows
// the wall clock, but ignores a forward jump for a day, including a jump between two runs. An hour with a wrong clock,
// caused by a faulty time server or hypervisor, must not delete all data. Backward jumps are followed immediately,
// because they only keep data longer.
//
// Timestamps of new data come from the wall clock itself.
type expiryClock struct {
	read func() (wallMs, upMs int64) // the wall clock and a monotonic clock
	log  *slog.Logger

	mu        sync.Mutex
	startMs   int64 // the trusted wall-clock time at upMs 0
	suspectMs int64 // what startMs would be after a forward jump that is not trusted yet; 0 if none
	sinceMs   int64 // upMs at that jump

	writing   sync.Mutex  // taken before mu
	saveTimer *time.Timer // saves the clock every saveInterval; nil before persistIn and after stop
	dirs      []string
}

const (
	// minJumpMs is the smallest change that counts as a jump. Gradual NTP corrections stay below it.
	minJumpMs = 60_000
	// probationMs is how long a forward jump is ignored, which gives an operator time to correct the clock.
	probationMs = 24 * 60 * 60_000
)

// newExpiryClock returns a clock that trusts the current wall-clock time.
func newExpiryClock(log *slog.Logger, read func() (wallMs, upMs int64)) *expiryClock {
	wall, up := read()
	return &expiryClock{read: read, log: log, startMs: wall - up}
}

// resume continues from the state saved by the previous process. If the wall clock is more than a day ahead of that
// state, either the broker was down that long or the clock is wrong, and the gap is treated as a forward jump.
// Probation time served by the previous process counts, unless the wall clock may have jumped again since.
func (c *expiryClock) resume(past clockState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wall, up := c.read()
	if past.lastMs == 0 || wall-past.lastMs <= probationMs {
		return
	}
	since := up
	if off := wall - past.wallMs; off >= 0 && off <= probationMs {
		since -= min(max(past.servedMs, 0), probationMs)
	}
	c.startMs, c.suspectMs, c.sinceMs = past.lastMs-up, wall-up, since
	c.log.Warn("system clock is far ahead of the last run; data will not expire by the new time for 24 hours",
		"by", time.Duration(wall-past.lastMs)*time.Millisecond)
}

// readClocks returns the wall clock and the time since boot, including time suspended.
func (b *Broker) readClocks() (wallMs, upMs int64) {
	var up unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &up) // available since Linux 2.6.39
	return b.now().UnixMilli(), up.Nano() / 1_000_000
}

func (c *expiryClock) nowMs() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now()
}

// ageMs returns the age of a timestamp, which is negative for one in the future. Timestamps taken after a suspect jump
// age by the wall clock, so that new data still expires and the disk does not fill up during probation.
func (c *expiryClock) ageMs(ms int64) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.now()
	if c.suspectMs != 0 && ms >= c.suspectMs+c.sinceMs {
		wall, _ := c.read()
		return wall - ms
	}
	return now - ms
}

func (c *expiryClock) now() int64 {
	wall, up := c.read()
	start := wall - up
	switch jump := start - c.startMs; {
	case jump < minJumpMs:
		c.startMs, c.suspectMs = start, 0
	case c.suspectMs == 0 || max(start-c.suspectMs, c.suspectMs-start) >= minJumpMs:
		c.suspectMs, c.sinceMs = start, up
		c.log.Warn("system clock jumped forward; data will not expire by the new time for 24 hours",
			"by", time.Duration(jump)*time.Millisecond)
	case up-c.sinceMs >= probationMs:
		c.startMs, c.suspectMs = start, 0
	}
	return c.startMs + up
}
