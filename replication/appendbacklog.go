package replication

import "sync"

// AppendBacklog keeps calls of AppendAndWait in order while a log cannot accept them. Otherwise a transaction marker could
// overtake the records of its transaction. Each waiting append has a goroutine, which first waits for the previous append
// to the same partition. The zero value is empty.
type AppendBacklog struct {
	mu sync.Mutex
	// last holds, for each partition with waiting appends, a channel that is closed when the latest one has ended.
	last map[*Partition]chan struct{}
}

// has reports whether appends to p are waiting.
func (q *AppendBacklog) has(p *Partition) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.last[p] != nil
}

// run calls f on a new goroutine, after the earlier functions for p have returned.
func (q *AppendBacklog) run(p *Partition, f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.last == nil {
		q.last = map[*Partition]chan struct{}{}
	}
	previous, ended := q.last[p], make(chan struct{})
	q.last[p] = ended
	go func() {
		if previous != nil {
			<-previous
		}
		f()
		close(ended)
		q.mu.Lock()
		defer q.mu.Unlock()
		if q.last[p] == ended { // no later function is queued
			delete(q.last, p)
		}
	}()
}
