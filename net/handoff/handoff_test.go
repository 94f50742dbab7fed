package handoff

import (
	"sync"
	"testing"
)

type target struct{ wakes int }

func (t *target) Wake() { t.wakes++ }

func TestAScopeDefersOnlyItsOwnersNotifications(t *testing.T) {
	var own, foreign target
	s := Begin()
	Notify(&own)
	var other sync.WaitGroup
	other.Go(func() { Notify(&foreign) })
	other.Wait()
	Begin().Wake() // a nested scope leaves the targets to the outer one
	if own.wakes != 0 || foreign.wakes != 1 {
		t.Errorf("in the scope: %d wakes by its owner, and %d by another goroutine", own.wakes, foreign.wakes)
	}
	s.Wake()
	Notify(&own)
	if own.wakes != 2 {
		t.Errorf("after the scope: %d wakes, want 2", own.wakes)
	}
}
