package wait

// List is a queue that is linked through its elements, so that it never allocates and any element can leave it. The elements embed
// Links, and are in one list at a time. The zero value is empty. It is not safe for concurrent use.
type List[T any, P linked[T]] struct{ First, Last *T }

// Links are the neighbors of an element, or nil. Only a List may change them.
type Links[T any] struct{ Prev, Next *T }

func (l *Links[T]) links() *Links[T] { return l }

type linked[T any] interface {
	*T
	links() *Links[T]
}

// Push adds e at the end.
func (l *List[T, P]) Push(e *T) {
	l.join(l.Last, e)
	l.join(e, nil)
}

// PushFront adds e at the beginning.
func (l *List[T, P]) PushFront(e *T) {
	l.join(e, l.First)
	l.join(nil, e)
}

// Remove removes e, which must be in the list.
func (l *List[T, P]) Remove(e *T) {
	links := P(e).links()
	l.join(links.Prev, links.Next)
	*links = Links[T]{}
}

// join makes next follow prev. A nil stands for that end of the list.
func (l *List[T, P]) join(prev, next *T) {
	if prev == nil {
		l.First = next
	} else {
		P(prev).links().Next = next
	}
	if next == nil {
		l.Last = prev
	} else {
		P(next).links().Prev = prev
	}
}
