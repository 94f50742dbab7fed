package dispatch

import (
	"sync"

	"millrace/net/server"
)

// serial runs one connection's control requests in order, off the event loop. Ordering only the responses would not be
// enough: a client that pipelines two OffsetCommits expects them to be applied in that order.
//
// push is called on the connection's loop. The functions run on a goroutine that exits when the queue is empty. The
// queue pauses while the client has too many unread responses.
type serial struct {
	budget outputBudget // nil means unlimited

	mu      sync.Mutex
	queue   []func()
	running bool // also true while paused
}

// outputBudget limits a connection's unsent responses. It is implemented by server.Conn.
type outputBudget interface {
	// AwaitOutputBudget reports whether another response may be built now. If not, t runs when it may.
	AwaitOutputBudget(t server.Task) bool
}

func (s *serial) push(f func()) {
	s.mu.Lock()
	s.queue = append(s.queue, f)
	start := !s.running
	s.running = true
	s.mu.Unlock()
	if start {
		go s.run()
	}
}

// idle reports whether nothing is queued or running.
func (s *serial) idle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.running
}

// Run resumes a paused queue. The connection calls it on its loop.
func (s *serial) Run() { go s.run() }

func (s *serial) run() {
	for {
		s.mu.Lock()
		if len(s.queue) == 0 {
			s.queue, s.running = nil, false
			s.mu.Unlock()
			return
		}
		s.mu.Unlock()
		if s.budget != nil && !s.budget.AwaitOutputBudget(s) {
			return
		}
		s.mu.Lock()
		f := s.queue[0]
		s.queue[0] = nil
		s.queue = s.queue[1:]
		s.mu.Unlock()
		f()
	}
}
