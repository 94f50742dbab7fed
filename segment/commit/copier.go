package commit

import (
	"sync/atomic"

	"millrace/segment/journal"
	"millrace/segment/uring"
)

// copier is a goroutine that copies the logs' bytes into a large commit group, and computes its checksums. That would be two fifths of the
// writer's CPU time. It works on one group at a time, the one that is submitted next.
type copier struct {
	minBytes int                 // Options.CopierBytes
	work     chan *journal.Group // capacity 1
	stopped  chan struct{}
	busy     atomic.Bool
}

// start starts the goroutine, which wakes the engine after each group.
func (c *copier) start(engine uring.Engine) {
	c.work = make(chan *journal.Group, 1)
	c.stopped = make(chan struct{})
	go func() {
		defer close(c.stopped)
		for content := range c.work {
			content.Copy()
			c.busy.Store(false)
			engine.Wake()
		}
	}()
}

// stop returns when the goroutine no longer reads the logs' memory.
func (c *copier) stop() {
	close(c.work)
	<-c.stopped
}

// added is called when a log has joined a group. If the copier is never used, the writer copies at once, while the previous group is
// still in flight.
func (c *copier) added(content *journal.Group) {
	if c.minBytes == 0 {
		content.Copy()
	}
}

// finish closes g to further logs, and reports whether its content is complete. If not, the writer is woken when it is.
func (c *copier) finish(g *group) bool {
	switch {
	case g.closed:
	case c.minBytes == 0 || g.content.Size() < c.minBytes:
		g.content.Copy()
	default:
		c.busy.Store(true)
		c.work <- g.content
	}
	g.closed = true
	return !c.busy.Load()
}
