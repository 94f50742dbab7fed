package handoff

import (
	"sync"
	"sync/atomic"
	"testing"
)

type target struct {
	busy        bool
	onRun       func()
	wakes, runs atomic.Int32
}

func (t *target) Wake() { t.wakes.Add(1) }

func (t *target) TryRun() bool {
	if t.busy {
		return false
	}
	t.runs.Add(1)
	if t.onRun != nil {
		t.onRun()
	}
	return true
}

func (t *target) want(test *testing.T, what string, wakes, runs int32) {
	test.Helper()
	if w, r := t.wakes.Load(), t.runs.Load(); w != wakes || r != runs {
		test.Errorf("%s: %d wakes and %d runs, want %d and %d", what, w, r, wakes, runs)
	}
}

func TestAScopeDefersOnlyItsOwnersNotifications(t *testing.T) {
	idle, busy, foreign := new(target), &target{busy: true}, new(target)
	s := Begin()
	Notify(idle)
	Notify(busy)
	var other sync.WaitGroup
	other.Go(func() { Notify(foreign) })
	other.Wait()
	Begin().Run() // a nested scope leaves the targets to the outer one
	idle.want(t, "in the scope", 0, 0)
	foreign.want(t, "from another goroutine", 1, 0)
	s.Run()
	idle.want(t, "a sleeping target", 0, 1)
	busy.want(t, "a busy target", 1, 0)
	Notify(idle)
	idle.want(t, "after the scope", 1, 1)
}

func TestAScopeRunsABoundedNumberOfTargets(t *testing.T) {
	endless := new(target)
	endless.onRun = func() { Notify(endless) }
	s := Begin()
	Notify(endless)
	s.Run()
	endless.want(t, "a target that notifies itself", 1, maxRuns)
}

func TestNoNotificationIsLost(t *testing.T) {
	const goroutines, rounds, each = 16, 500, maxRuns + 2
	var all sync.WaitGroup
	var shared target
	for i := range goroutines {
		all.Go(func() {
			for range rounds {
				var s *Scope
				if i%3 > 0 {
					s = Begin()
				}
				for range each {
					Notify(&shared)
				}
				if i%2 == 0 {
					s.Run()
				} else {
					s.Wake()
				}
			}
		})
	}
	all.Wait()
	if n := shared.wakes.Load() + shared.runs.Load(); n != goroutines*rounds*each {
		t.Errorf("%d notifications have arrived, want %d", n, goroutines*rounds*each)
	}
}

func BenchmarkScope(b *testing.B) {
	t := new(target)
	b.ReportAllocs()
	for b.Loop() {
		s := Begin()
		Notify(t)
		s.Run()
	}
}
