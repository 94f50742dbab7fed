package server

import (
	"sync"
	"time"

	"millrace/net/fair"
)

// Shortage describes a lack of request memory, for the node's health checks. Request memory has a budget
// (Options.MaxInputBytes) and, above the budget, a reserve of the same size for the users who hold little (account.go).
type Shortage struct {
	// Waiting is how long, without a break, at least one connection has been waiting for request memory, or 0. A single user
	// who has used up its share can cause that.
	Waiting time.Duration
	// Exhausted is how long the reserve has been nearly used up too, or 0. It takes several users to cause that.
	Exhausted time.Duration
	User      fair.User // the user who holds the most request memory; set only during a shortage
	UserBytes int64     // the request memory of that user
}

// shortageTimes records when the states of a Shortage began. A time is zero while its state does not hold.
type shortageTimes struct {
	mu                           sync.Mutex
	waitingSince, exhaustedSince time.Time
}

// observe records one sample: the usage of request memory, and the number of connections that wait for it. The reserve
// counts as exhausted when less than 1/32 of it is free.
func (s *shortageTimes) observe(now time.Time, u usage, waiters int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waitingSince = holdsSince(s.waitingSince, now, waiters > 0)
	s.exhaustedSince = holdsSince(s.exhaustedSince, now, u.free() < u.budget/32) // the reserve is as large as the budget
}

// holdsSince returns the time since which a state has held, or zero if it does not hold now. since is the previous result.
func holdsSince(since, now time.Time, holds bool) time.Time {
	switch {
	case !holds:
		return time.Time{}
	case since.IsZero():
		return now
	}
	return since
}

// durationsAt returns a Shortage in which only Waiting and Exhausted are set.
func (s *shortageTimes) durationsAt(now time.Time) (x Shortage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.waitingSince.IsZero() {
		x.Waiting = now.Sub(s.waitingSince)
	}
	if !s.exhaustedSince.IsZero() {
		x.Exhausted = now.Sub(s.exhaustedSince)
	}
	return x
}

// Shortage returns the lack of request memory, or the zero Shortage if there is none. The state is sampled periodically,
// by tickLoops.
func (s *Server) Shortage() Shortage {
	x := s.shortage.durationsAt(time.Now())
	if x != (Shortage{}) {
		x.User, x.UserBytes = s.accounts.largest((*account).requestMemory)
	}
	return x
}

// countMemoryWaiters returns the number of connections that are paused for request memory.
func (s *Server) countMemoryWaiters() (n int64) {
	for _, l := range s.loops {
		n += l.numMemoryWaiters.Load()
	}
	return n
}
