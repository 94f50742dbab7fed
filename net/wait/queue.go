package wait

// Queue is a FIFO queue that does not allocate once it has grown to its working size. The zero value is empty. It is not safe for
// concurrent use.
type Queue[T any] struct {
	items []T // those from head on are waiting
	head  int
}

// Items returns the items, oldest first. The caller may change them, until the next Push or Pop.
func (q *Queue[T]) Items() []T { return q.items[q.head:] }

// Len returns the number of items.
func (q *Queue[T]) Len() int { return len(q.items) - q.head }

// Push adds an item at the end.
func (q *Queue[T]) Push(v T) { q.items = append(q.items, v) }

// Pop removes and returns the oldest item. The queue must not be empty.
func (q *Queue[T]) Pop() (v T) {
	v, q.items[q.head] = q.items[q.head], v
	if q.head++; q.head > q.Len() { // so fewer items are moved than have been removed
		n := copy(q.items, q.Items())
		clear(q.Items())
		q.items, q.head = q.items[:n], 0
	}
	return v
}
