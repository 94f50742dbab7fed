package server

import "millrace/net/fair"

// turnQueue is a queue that serves users round-robin, so that a user with many items does not delay the others. The items
// of one user keep their order. The zero value is empty. It is not safe for concurrent use.
type turnQueue[T any] struct {
	items map[fair.User][]T
	turns []fair.User // the keys of items, the least recently served first
}

func (q *turnQueue[T]) empty() bool { return len(q.turns) == 0 }

func (q *turnQueue[T]) push(u fair.User, item T) {
	if q.items == nil {
		q.items = map[fair.User][]T{}
	}
	if len(q.items[u]) == 0 {
		q.turns = append(q.turns, u)
	}
	q.items[u] = append(q.items[u], item)
}

// pop removes the oldest item of the user whose turn it is. The queue must not be empty.
func (q *turnQueue[T]) pop() T {
	u := pop(&q.turns)
	items := q.items[u]
	item := pop(&items)
	if len(items) == 0 {
		delete(q.items, u)
	} else {
		q.items[u] = items
		q.turns = append(q.turns, u)
	}
	return item
}

// pop removes and returns the first element of a slice. It zeroes the element's place, so that the array keeps nothing
// alive.
func pop[T any](queue *[]T) T {
	first := (*queue)[0]
	clear((*queue)[:1])
	*queue = (*queue)[1:]
	return first
}
