package wait

import (
	"testing"
	"time"
)

func TestAHeapReturnsTheDueTimersInOrder(t *testing.T) {
	var h Heap[int]
	var e [4]Entry[int]
	for i := range e {
		h.Set(&e[i], new(i), time.Duration(10*(i+1)))
	}
	h.Set(&e[3], new(3), 5)
	h.Remove(&e[0])
	h.Remove(&e[0])
	if !e[3].IsFirst() || e[0].DueBy(10) || !e[1].DueBy(20) || e[1].DueBy(19) {
		t.Errorf("the entries are %+v", e)
	}
	now := func() time.Duration { return 20 }
	for _, want := range []int{3, 1} {
		if due, _ := h.PopDue(now); due == nil || *due != want {
			t.Fatalf("timer %d was not the next one", want)
		}
	}
	for _, want := range []time.Duration{10, 0} {
		if due, left := h.PopDue(now); due != nil || left != want {
			t.Errorf("got %v and %v, want a wait of %v", due, left, want)
		}
		h.Remove(&e[2])
	}
}
