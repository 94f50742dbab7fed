package server

import "time"

// Ping asks every event loop for a sign of life, and reports for each whether it has answered the previous Ping. An
// idle loop answers too. Ping does not wait for the answers.
func (s *Server) Ping() (answered []bool) {
	for _, l := range s.loops {
		pending := l.pingPending.Swap(true)
		if !pending {
			l.post(TaskFunc(func() { l.pingPending.Store(false) }))
		}
		answered = append(answered, !pending)
	}
	return answered
}

// loopCheck stands for a task that StuckLoops has posted to an event loop.
type loopCheck struct {
	postedAt time.Time
	done     chan struct{} // closed when the loop runs the task
}

// StuckLoops posts a task to each event loop, and returns the number of loops that have not run it within limit. It blocks
// for at most that long. Concurrent calls share one task for each loop. It must not be called on an event loop.
func (s *Server) StuckLoops(limit time.Duration) (stuck int) {
	var checks []*loopCheck
	for _, l := range s.loops {
		c := &loopCheck{postedAt: time.Now(), done: make(chan struct{})}
		if l.stuckCheck.CompareAndSwap(nil, c) {
			l.post(TaskFunc(func() { close(l.stuckCheck.Swap(nil).done) }))
		} else {
			// The task of another call is pending, so wait for that one. Load returns nil if the loop has run it just now.
			c = l.stuckCheck.Load()
		}
		if c != nil {
			checks = append(checks, c)
		}
	}
	for _, c := range checks {
		// The limit counts from when the task was posted. The timer gets at least a millisecond, so that select does not
		// choose an expired timer over a task that is done.
		select {
		case <-c.done:
		case <-time.After(max(time.Until(c.postedAt.Add(limit)), time.Millisecond)):
			stuck++
		}
	}
	return stuck
}
