package broker

import (
	"sync"

	"millrace/net/server"
)

// serial runs the control requests of one connection one after the other, off the
// event loop. A client that pipelines two OffsetCommits means them in that order;
// replies alone would not keep it.
//
// push is called on the connection's loop; the functions run on one goroutine that
// lives as long as there is something to run and the client reads the answers: while
// too many of them wait for it, the queue rests.
type serial struct {
	budget outputBudget // nil: there always is

	mu      sync.Mutex
	queue   []func()
	running bool // or resting
}

// outputBudget is what a connection has for answers that are not sent (server.Conn).
type outputBudget interface {
	// AwaitOutputBudget reports whether there is room for another. If not, t runs when there is.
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

// idle says that nothing is queued or running: what comes next needs to wait for
// nobody.
func (s *serial) idle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.running
}

// Run goes on after a rest. The connection calls it, on its loop.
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
