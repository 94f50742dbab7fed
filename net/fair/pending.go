package fair

import "container/list"

// crowd is the most entries that one source has in ordinary use: a node or a client opens a few connections at once.
const crowd = 16

// Pending lists connections whose user is not known yet, and chooses the one to close when there are too many. Refusing
// the newest instead would let idle connections keep everybody out. S identifies the source of a connection, such as its
// address. The zero Pending is empty and ready for use. Its owner guards it.
type Pending[S comparable, V any] struct {
	entries list.List // of *Entry[S, V], oldest first
	counts  map[S]int
	crowded int // the sources with more than crowd entries
}

// Entry is an element of a Pending.
type Entry[S comparable, V any] struct {
	Value   V
	source  S
	element *list.Element // nil after Remove
}

// Len returns the number of entries.
func (p *Pending[S, V]) Len() int { return p.entries.Len() }

// Add appends an entry.
func (p *Pending[S, V]) Add(source S, v V) *Entry[S, V] {
	if p.counts == nil {
		p.counts = map[S]int{}
	}
	p.counts[source]++
	if p.counts[source] == crowd+1 {
		p.crowded++
	}
	e := &Entry[S, V]{Value: v, source: source}
	e.element = p.entries.PushBack(e)
	return e
}

// Remove removes e, unless that has been done already.
func (p *Pending[S, V]) Remove(e *Entry[S, V]) {
	if e.element == nil {
		return
	}
	p.entries.Remove(e.element)
	e.element = nil
	p.counts[e.source]--
	switch p.counts[e.source] {
	case crowd:
		p.crowded--
	case 0:
		delete(p.counts, e.source)
	}
}

// Victim returns the oldest entry of the sources that have unusually many, or else the oldest of all. A flood from one
// source therefore displaces only itself. Victim returns nil if there is no entry.
func (p *Pending[S, V]) Victim() *Entry[S, V] {
	for element := p.entries.Front(); element != nil; element = element.Next() {
		e := element.Value.(*Entry[S, V])
		if p.crowded == 0 || p.counts[e.source] > crowd {
			return e
		}
	}
	return nil
}
