package share

import (
	"container/heap"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"millrace/broker/meta"
	"millrace/replication/election"
)

// watch is a session's interest in one partition.
// Invariant: a watch is pending, or a fetch is visiting it, or it is enlisted with a share partition that will mark it.
type watch struct {
	set      *watchSet
	id       election.PartitionID
	pending  atomic.Bool               // in set.marked or set.queue; set under set.mu
	enlisted atomic.Pointer[partition] // whose watches include this one; written under its lock

	// These belong to the fetch whose turn it is.
	rank int  // the lowest is read first
	idle bool // the present visit need not be repeated until the watch is marked
}

// watchSet holds the watches of a session.
type watchSet struct {
	// These belong to the fetch whose turn it is.
	ids      *[]election.PartitionID
	all      []watch
	queue    watchHeap
	nextRank int
	image    *meta.Image // under which all partitions were last resolved

	mu     sync.Mutex
	marked []*watch               // join the queue at the next pass, so that no pass visits a partition twice
	waiter atomic.Pointer[waiter] // nil unless a fetch is looking for records; written under mu
}

// reset replaces the watches. The new ones begin in a random order, so that a client that keeps opening sessions or changing
// their partitions gets records from all of them too.
func (s *watchSet) reset(ids *[]election.PartitionID) {
	s.release()
	s.ids, s.all, s.nextRank = ids, make([]watch, len(*ids)), len(*ids)
	for i, rank := range rand.Perm(len(*ids)) {
		s.all[i] = watch{set: s, id: (*ids)[i], rank: rank}
	}
}

// release removes the watches. No partition refers to the set afterwards.
func (s *watchSet) release() {
	for i := range s.all {
		s.all[i].leave()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ids, s.all, s.queue, s.marked, s.image = nil, nil, nil, nil, nil
}

// mark makes the next pass visit w.
func (w *watch) mark() {
	if w.pending.Load() {
		return
	}
	w.set.mu.Lock()
	defer w.set.mu.Unlock()
	if !w.pending.Swap(true) {
		w.set.marked = append(w.set.marked, w)
	}
}

// pass yields the pending watches by rank. Each stays pending unless the caller finds it idle.
func (s *watchSet) pass(yield func(*watch) bool) {
	s.mu.Lock()
	marked := s.marked
	s.marked = nil
	s.mu.Unlock()
	for _, w := range marked {
		heap.Push(&s.queue, w)
	}
	for more := true; more && len(s.queue) > 0; {
		w := heap.Pop(&s.queue).(*watch)
		w.pending.Store(false)
		w.idle = false
		more = yield(w)
		if !w.idle {
			w.mark()
		}
	}
}

// rotate moves the partitions that have delivered records in the last pass to the end. The first of them becomes the last,
// because it had the whole response to itself and the others got only what it had left.
//
// The order depends only on what has been delivered. An order that is derived from the requests, such as from the
// session epoch, starves some partitions of a client that sends a fixed number of acknowledgements between its fetches.
func (s *watchSet) rotate(served []*watch) {
	for i := range served {
		served[(i+1)%len(served)].rank = s.nextRank
		s.nextRank++
	}
}

// watchHeap implements heap.Interface.
type watchHeap []*watch

func (h watchHeap) Len() int           { return len(h) }
func (h watchHeap) Less(i, j int) bool { return h[i].rank < h[j].rank }
func (h watchHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *watchHeap) Push(w any)        { *h = append(*h, w.(*watch)) }

func (h *watchHeap) Pop() any {
	w := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return w
}
