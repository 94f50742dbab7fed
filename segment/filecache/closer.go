package filecache

import (
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// closer closes descriptors in the background. The zero value is ready to use, and has a goroutine only while there is
// work.
type closer struct {
	backlog atomic.Int64 // descriptors that are queued or being closed; written under mu

	mu      sync.Mutex
	queue   []int
	waiters []chan struct{} // closed when the descriptors now in queue are closed
	running bool            // the goroutine exists
}

// close queues a descriptor. It does not block.
func (c *closer) close(fd int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queue = append(c.queue, fd)
	c.backlog.Add(1)
	if !c.running {
		c.running = true
		go c.run()
	}
}

// wait returns when the descriptors queued before the call are closed.
func (c *closer) wait() {
	c.mu.Lock()
	if !c.running {
		c.mu.Unlock()
		return
	}
	done := make(chan struct{})
	c.waiters = append(c.waiters, done)
	c.mu.Unlock()
	<-done
}

// run closes descriptors until there is no work left. It releases c.mu while it closes them.
func (c *closer) run() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.queue)+len(c.waiters) > 0 {
		fds, waiters := c.queue, c.waiters
		c.queue, c.waiters = nil, nil
		c.mu.Unlock()
		for _, fd := range fds {
			unix.Close(fd)
		}
		c.mu.Lock()
		c.backlog.Add(-int64(len(fds)))
		for _, done := range waiters {
			close(done)
		}
	}
	c.running = false
}
