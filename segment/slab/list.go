package slab

// list is an intrusive doubly linked list of slabs.
type list struct{ head, tail *Slab }

func (l *list) first() *Slab { return l.head }

func (l *list) last() *Slab { return l.tail }

func (l *list) push(s *Slab) {
	s.prev, s.next = l.tail, nil
	if l.tail == nil {
		l.head = s
	} else {
		l.tail.next = s
	}
	l.tail = s
}

func (l *list) pushFront(s *Slab) {
	s.prev, s.next = nil, l.head
	if l.head == nil {
		l.tail = s
	} else {
		l.head.prev = s
	}
	l.head = s
}

func (l *list) remove(s *Slab) {
	if s.prev == nil {
		l.head = s.next
	} else {
		s.prev.next = s.next
	}
	if s.next == nil {
		l.tail = s.prev
	} else {
		s.next.prev = s.prev
	}
	s.prev, s.next = nil, nil
}
