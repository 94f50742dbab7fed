package fair

import (
	"context"
	"slices"
	"sync"
)

// Semaphore is a weighted semaphore with a queue for each user. Freed units go to the waiting user who holds the least,
// and among equals to the one who has waited longest since last being served. So a user waits for the work that is in
// progress, but not for the backlog of another user. That helps only if each holder releases soon: a holder must not
// wait for a client, a timer or another node, unless the semaphore is from NewSemaphoreWithReserve.
//
// Acquire and Release do not allocate unless they wait.
type Semaphore struct {
	size, perUser int64
	reserve       int64 // the last units, which are only for users who need at most half as many

	mu     sync.Mutex
	taken  int64
	held   map[User]int64
	queues []*queue // of the users who wait, the least recently served first
}

type queue struct {
	user    User
	waiters []*waiter // in arrival order
}

type waiter struct {
	n       int64
	granted chan struct{}
}

// NewSemaphore returns a semaphore of size units, of which one user may hold perUser. With perUser equal to size, a
// lone user can use all of it.
func NewSemaphore(size, perUser int64) *Semaphore {
	return &Semaphore{size: size, perUser: min(perUser, size), held: map[User]int64{}}
}

// NewSemaphoreWithReserve returns a semaphore whose holders may wait for their clients. One user gets three quarters of it, and the last
// eighth is kept for users who hold little. So two users who never release cannot keep out a third.
func NewSemaphoreWithReserve(size int64) *Semaphore {
	s := NewSemaphore(size, share(size))
	s.reserve = size / 8
	return s
}

// Acquire waits until u holds n more units. It returns ctx's error, without the units, if ctx ends while it waits. An n
// above the most that one user may hold counts as that much, here and in the other methods.
func (s *Semaphore) Acquire(ctx context.Context, u User, n int64) error {
	n = min(n, s.perUser)
	s.mu.Lock()
	if len(s.queues) == 0 && s.fits(u, n) {
		s.take(u, n)
		s.mu.Unlock()
		return nil
	}
	w := &waiter{n: n, granted: make(chan struct{})}
	q := s.queueOf(u)
	q.waiters = append(q.waiters, w)
	s.grant()
	s.mu.Unlock()

	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(q.waiters, w)
	if i < 0 {
		return nil // granted in the meantime
	}
	q.waiters = slices.Delete(q.waiters, i, i+1)
	if len(q.waiters) == 0 {
		s.queues = slices.DeleteFunc(s.queues, func(other *queue) bool { return other == q })
	}
	s.grant()
	return ctx.Err()
}

// TryAcquire takes n units for u if they are free and nobody waits. It never blocks.
func (s *Semaphore) TryAcquire(u User, n int64) bool {
	n = min(n, s.perUser)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next() >= 0 || !s.fits(u, n) {
		return false
	}
	s.take(u, n)
	return true
}

// Release gives back n units that u holds.
func (s *Semaphore) Release(u User, n int64) {
	n = min(n, s.perUser)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.take(u, -n)
	if s.held[u] == 0 {
		delete(s.held, u)
	}
	s.grant()
}

// Usage returns the units that are held, and the number of calls of Acquire that wait.
func (s *Semaphore) Usage() (taken int64, waiting int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, q := range s.queues {
		waiting += len(q.waiters)
	}
	return s.taken, waiting
}

func (s *Semaphore) fits(u User, n int64) bool {
	return s.taken+n <= s.size && s.withinShare(u, n)
}

func (s *Semaphore) withinShare(u User, n int64) bool {
	if s.reserve > 0 && s.taken+n > s.size-s.reserve {
		return s.held[u]+n <= (s.reserve+1)/2
	}
	return s.held[u]+n <= s.perUser
}

func (s *Semaphore) take(u User, n int64) {
	s.taken += n
	s.held[u] += n
}

func (s *Semaphore) queueOf(u User) *queue {
	for _, q := range s.queues {
		if q.user == u {
			return q
		}
	}
	q := &queue{user: u}
	s.queues = append(s.queues, q)
	return q
}

// next returns the index of the queue to serve next, or -1. It passes over users who would exceed their share.
func (s *Semaphore) next() int {
	best := -1
	for i, q := range s.queues {
		if s.withinShare(q.user, q.waiters[0].n) && (best < 0 || s.held[q.user] < s.held[s.queues[best].user]) {
			best = i
		}
	}
	return best
}

// grant serves waiters until the next one does not fit. Smaller ones do not overtake it, or it could wait forever.
func (s *Semaphore) grant() {
	for i := s.next(); i >= 0; i = s.next() {
		q := s.queues[i]
		w := q.waiters[0]
		if !s.fits(q.user, w.n) {
			return
		}
		s.take(q.user, w.n)
		close(w.granted)
		q.waiters[0] = nil
		q.waiters = q.waiters[1:]
		s.queues = slices.Delete(s.queues, i, i+1)
		if len(q.waiters) > 0 {
			s.queues = append(s.queues, q)
		}
	}
}
