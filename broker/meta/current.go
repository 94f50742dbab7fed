package meta

import (
	"sync"
	"sync/atomic"

	"millrace/net/wait"
	"millrace/replication/quorum"
)

// current holds the latest results of the machine for all other goroutines.
type current struct {
	image atomic.Pointer[Image] // written under mu

	mu                sync.Mutex
	imageChanged      wait.Event
	inTransaction     bool // the applied log ends inside a transaction, which image leaves out
	leadership        quorum.Leadership
	leadershipChanged wait.Event
}

func (c *current) setImage(im *Image, inTransaction bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.image.Store(im)
	c.inTransaction = inTransaction
	c.imageChanged.Signal()
}

func (c *current) watchImage() (*Image, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.image.Load(), c.imageChanged.Next()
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
	c.leadershipChanged.Signal()
}

func (c *current) watchLeadership() (quorum.Leadership, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leadership, c.leadershipChanged.Next()
}
