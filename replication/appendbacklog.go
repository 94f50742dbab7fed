package replication

import "sync"

// AppendBacklog keeps calls of AppendAndWait in order while a log cannot accept them. Otherwise a transaction marker could
// overtake the records of its transaction. Each waiting append has a goroutine, which first waits for the previous append
// to the same partition. The zero value is empty.
type AppendBacklog struct {
	mu sync.Mutex
	// lastEnded holds, for each partition with waiting appends, a channel that is closed when the latest one has ended.
	lastEnded map[*Partition]chan struct{}
}

// hasWaiting reports whether appends to p are waiting.
func (q *AppendBacklog) hasWaiting(p *Partition) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.lastEnded[p] != nil
}

// runInOrder calls f on a new goroutine, after the earlier functions for p have returned.
func (q *AppendBacklog) runInOrder(p *Partition, f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.lastEnded == nil {
		q.lastEnded = map[*Partition]chan struct{}{}
	}
	previous, ended := q.lastEnded[p], make(chan struct{})
	q.lastEnded[p] = ended
	go func() {
		if previous != nil {
			<-previous
		}
		f()
		close(ended)
		q.mu.Lock()
		defer q.mu.Unlock()
		if q.lastEnded[p] == ended { // no later function is queued
			delete(q.lastEnded, p)
		}
	}()
}
