package fair

import (
	"sync"
	"time"
)

// LogRate allows LinesPerKey log lines about each of Keys subjects in every Interval.
type LogRate struct {
	Interval          time.Duration
	Keys, LinesPerKey int
}

// LogLimit keeps an event that recurs from filling the log. The zero value is ready, and any goroutine may call it.
type LogLimit[K comparable] struct {
	mu         sync.Mutex
	start      time.Time // of the current interval
	lines      map[K]int // since start
	suppressed int
}

// Admit reports whether a line about key may be logged, and if so, how many lines were refused since the previous one.
func (l *LogLimit[K]) Admit(rate LogRate, key K) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.start) >= rate.Interval {
		l.start, l.lines = time.Now(), map[K]int{}
	}
	if n := l.lines[key]; n == rate.LinesPerKey || n == 0 && len(l.lines) == rate.Keys {
		l.suppressed++
		return 0, false
	}
	l.lines[key]++
	suppressed, l.suppressed = l.suppressed, 0
	return suppressed, true
}
