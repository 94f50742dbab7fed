package wait

import (
	"container/heap"
	"time"
)

// Heap orders timers by their time, on a clock that its user chooses. One lock of the user guards it and its entries.
type Heap[T any] struct{ entries entries[T] }

// Entry is the place of one timer in a Heap. It is a field of its owner, so that setting a timer does not allocate.
type Entry[T any] struct {
	owner    *T
	at       time.Duration
	position int // counted from 1; 0 outside the heap
}

// DueBy reports whether e is in the heap with a time of at most at.
func (e *Entry[T]) DueBy(at time.Duration) bool { return e.position != 0 && e.at <= at }

// IsFirst reports whether e is the earliest entry of the heap.
func (e *Entry[T]) IsFirst() bool { return e.position == 1 }

// Set adds the entry of owner, or changes its time.
func (h *Heap[T]) Set(e *Entry[T], owner *T, at time.Duration) {
	e.owner, e.at = owner, at
	if e.position == 0 {
		heap.Push(&h.entries, e)
	} else {
		heap.Fix(&h.entries, e.position-1)
	}
}

// Remove does nothing if e is not in the heap.
func (h *Heap[T]) Remove(e *Entry[T]) {
	if e.position != 0 {
		heap.Remove(&h.entries, e.position-1)
	}
}

// PopDue removes the earliest entry if it is due, and returns its owner. Otherwise it returns the time until then. An empty
// heap returns neither, and does not call now.
func (h *Heap[T]) PopDue(now func() time.Duration) (due *T, left time.Duration) {
	if len(h.entries) == 0 {
		return nil, 0
	}
	if left = h.entries[0].at - now(); left > 0 {
		return nil, left
	}
	return heap.Pop(&h.entries).(*Entry[T]).owner, 0
}

// entries implements heap.Interface.
type entries[T any] []*Entry[T]

func (h entries[T]) Len() int           { return len(h) }
func (h entries[T]) Less(i, j int) bool { return h[i].at < h[j].at }

func (h entries[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].position, h[j].position = i+1, j+1
}

func (h *entries[T]) Push(x any) {
	e := x.(*Entry[T])
	*h = append(*h, e)
	e.position = len(*h)
}

func (h *entries[T]) Pop() any {
	last := len(*h) - 1
	e := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	e.position = 0
	return e
}
