package commit

import (
	"sync/atomic"

	"millrace/segment/journal"
	"millrace/segment/uring"
)

// copier is a goroutine that copies the logs' bytes into a large commit group, and computes the group's checksums. That
// work would otherwise take two fifths of the writer's CPU time. The copier works on one group at a time, the one that is
// submitted next. Only the writer calls its methods.
type copier struct {
	minBytes int                 // smallest group that the goroutine copies; 0 means that it copies none
	work     chan *journal.Group // capacity 1
	stopped  chan struct{}
	busy     atomic.Bool // the goroutine has been given a group and has not finished it
}

// start starts the goroutine. After each group it wakes the writer, which sleeps in the engine.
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

// added is called when a log has joined a group. If the copier is disabled, the writer copies the log's bytes at once, so
// that the copying overlaps with the write of the previous group.
func (c *copier) added(content *journal.Group) {
	if c.minBytes == 0 {
		content.Copy()
	}
}

// finish closes g to further logs, has its content copied, and reports whether the copy is complete. If it returns false,
// the goroutine is still copying. It wakes the writer when it is done, and the writer calls finish again.
func (c *copier) finish(g *group) bool {
	switch {
	case g.closed:
		// An earlier call has started or made the copy.
	case c.minBytes == 0 || g.content.Size() < c.minBytes:
		g.content.Copy() // on the writer
	default:
		c.busy.Store(true)
		c.work <- g.content
	}
	g.closed = true
	return !c.busy.Load()
}
