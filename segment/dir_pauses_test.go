package segment

import (
	"testing"
	"time"
)

func TestOnlyADiskThatKeepsPausingIsSlow(t *testing.T) {
	const timeout, ms = defaultStallTimeout, time.Millisecond
	for _, c := range []struct {
		name        string
		write, idle time.Duration
		slow        bool
	}{
		{"saturated", 100 * ms, 0, false},
		{"pauses of a second for half of the time", 1000 * ms, 1000 * ms, false},
		{"a long pause now and then", 4000 * ms, 10_000 * ms, false},
		{"pauses of three seconds all the time", 3000 * ms, 50 * ms, true},
		{"pauses that are almost stalls all the time", 4800 * ms, 50 * ms, true},
		{"short pauses all the time", 300 * ms, 50 * ms, true},
		{"pauses of a second all the time", 1000 * ms, 50 * ms, true},
	} {
		var m pauseMeter
		start := time.Now()
		begun, changes := start, 0
		for now := start; now.Sub(start) < time.Minute; now = now.Add(10 * ms) {
			if now.Sub(begun) >= c.write {
				m.recordCompletion(begun, now, timeout)
				begun = now.Add(c.idle)
			}
			if now.Sub(start)%(timeout/stallSamples) == 0 && m.sample(timeout) {
				changes++
			}
		}
		if m.slow.Load() != c.slow || changes > 1 {
			t.Errorf("%s: slow = %v after %d changes, want %v", c.name, m.slow.Load(), changes, c.slow)
		}
		for range stallSamples + 2 {
			m.sample(timeout)
		}
		if m.slow.Load() {
			t.Errorf("%s: still slow after the pauses have ended", c.name)
		}
	}
}
