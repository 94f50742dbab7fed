package meta

import (
	"sync"
	"sync/atomic"

	"millrace/replication/quorum"
)

// current holds the latest results of the machine for all other goroutines.
type current struct {
	image atomic.Pointer[Image] // written under mu

	mu                sync.Mutex
	imageChanged      event
	inTransaction     bool // the applied log ends inside a transaction, which image leaves out
	leadership        quorum.Leadership
	leadershipChanged event
}

// event wakes the goroutines that wait for a change. The owner's lock guards it. The zero value is ready.
type event struct{ ch chan struct{} }

// next returns a channel that the next call of signal closes.
func (e *event) next() <-chan struct{} {
	if e.ch == nil {
		e.ch = make(chan struct{})
	}
	return e.ch
}

func (e *event) signal() {
	if e.ch != nil {
		close(e.ch)
		e.ch = nil
	}
}

func (c *current) setImage(im *Image, inTransaction bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.image.Store(im)
	c.inTransaction = inTransaction
	c.imageChanged.signal()
}

func (c *current) watchImage() (*Image, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.image.Load(), c.imageChanged.next()
}

func (c *current) transactionOpen() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.inTransaction
}

func (c *current) setLeadership(l quorum.Leadership) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leadership = l
	c.leadershipChanged.signal()
}

func (c *current) watchLeadership() (quorum.Leadership, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leadership, c.leadershipChanged.next()
}
