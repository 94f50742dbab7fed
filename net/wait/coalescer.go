package wait

import "sync"

// A Coalescer collects requests for one worker. Those that arrive during a round of work share the next round, which gets the
// latest value of each key.
type Coalescer[K comparable, V any] struct {
	stop  <-chan struct{}
	limit int
	ready chan struct{}

	mu      sync.Mutex
	pending map[K]V
	done    chan struct{} // closed when the round of pending is over
}

// NewCoalescer returns a Coalescer that drops the requests beyond limit keys in a round, and all requests once stop is closed.
func NewCoalescer[K comparable, V any](stop <-chan struct{}, limit int) *Coalescer[K, V] {
	return &Coalescer[K, V]{stop: stop, limit: limit, ready: make(chan struct{}, 1), pending: map[K]V{}, done: make(chan struct{})}
}

// Add sets the value of keys, and returns a channel that is closed when their round is over or dropped. It does not block.
func (c *Coalescer[K, V]) Add(value V, keys ...K) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, key := range keys {
		if len(c.pending) < c.limit {
			c.pending[key] = value
		}
	}
	Wake(c.ready)
	return c.done
}

// Run calls work for each round that has keys, until stop is closed. It must be called exactly once.
func (c *Coalescer[K, V]) Run(work func(map[K]V)) {
	for Receive(c.stop, c.ready) && !IsClosed(c.stop) {
		c.mu.Lock()
		round, done := c.pending, c.done
		c.pending, c.done = map[K]V{}, make(chan struct{})
		c.mu.Unlock()
		if len(round) > 0 {
			work(round)
		}
		close(done)
	}
	close(c.done) // later calls of Add return it too
}
