package replication

import (
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"millrace/segment"
)

func TestTheClockCountsAllRunningTimeButLittleOfAPause(t *testing.T) {
	var monotonic time.Duration
	c := newClock(time.Second)
	c.monotonic = func() time.Duration { return monotonic }
	for _, step := range []time.Duration{1, time.Millisecond, c.interval()/2 - 2*time.Millisecond, c.interval(), c.interval(), 1} {
		if monotonic += step; c.now() != monotonic {
			t.Fatalf("running time %v after %v", c.now(), monotonic)
		}
	}
	before := c.now()
	monotonic += time.Hour
	if counted := c.now() - before; counted < 0 || counted > time.Second {
		t.Errorf("a pause counted as %v", counted)
	}
}

func TestWorkersAreBoundedForEachLogDir(t *testing.T) {
	w := workers{queues: map[*segment.Dir]*workQueue{}}
	hung, healthy, release := new(segment.Dir), new(segment.Dir), make(chan struct{})
	var begun atomic.Int32
	var full, all sync.WaitGroup
	full.Add(maxWorkersPerDir)
	all.Add(2 * maxWorkersPerDir)
	for range 2 * maxWorkersPerDir {
		w.submit(hung, func() {
			defer all.Done()
			if begun.Add(1) <= maxWorkersPerDir {
				full.Done()
			}
			<-release
		})
	}
	full.Wait()
	done := make(chan struct{})
	w.submit(healthy, func() { close(done) })
	<-done
	if n := begun.Load(); n != maxWorkersPerDir {
		t.Errorf("%d jobs run at once", n)
	}
	close(release)
	all.Wait()
}

func TestALogLimitReportsWhatItHasSuppressed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var limit logLimit
		out := newLogBuffer()
		for range logRate.LinesPerKey + 7 {
			limit.log(out.logger(), slog.LevelInfo, "event")
		}
		time.Sleep(logRate.Interval)
		limit.log(out.logger(), slog.LevelInfo, "event")
		if text := out.String(); strings.Count(text, "\n") != logRate.LinesPerKey+1 || !strings.HasSuffix(text, "suppressed=7\n") {
			t.Errorf("logged:\n%s", text)
		}
	})
}
