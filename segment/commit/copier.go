package commit

import (
	"sync/atomic"

	"millrace/segment/journal"
	"millrace/segment/uring"
)

// copier takes work off the writer, the goroutine that writes a log dir's journal. The writer combines the new bytes of many
// logs into a commit group, which goes to the journal in one write. For a large group, the copier's goroutine copies those
// bytes into the group and computes the checksums. That work would otherwise take two fifths of the writer's CPU time.
//
// The copier works on one group at a time, the one that is submitted next. Only the writer calls its methods.
type copier struct {
	minBytes int                 // smallest group that the goroutine copies; 0 disables the copier
	work     chan *journal.Group // passes a group to the goroutine; capacity 1
	stopped  chan struct{}       // closed when the goroutine has ended
	busy     atomic.Bool         // the goroutine has been given a group and has not finished it
}

// start starts the goroutine. After each group it wakes the writer, which may be waiting for I/O in engine.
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

// stop ends the goroutine, and returns when it no longer reads the logs' memory.
func (c *copier) stop() {
	close(c.work)
	<-c.stopped
}

// logAdded is called when a log's bytes have been added to a group. If the copier is disabled, the writer copies those
// bytes at once, so that the copying overlaps with the write of the previous group.
func (c *copier) logAdded(content *journal.Group) {
	if c.minBytes == 0 {
		content.Copy()
	}
}

// finish closes g to further logs, has its content copied, and reports whether the copy is complete. If the result is false,
// the goroutine is still copying. The goroutine wakes the writer when it is done, and the writer then calls finish again.
func (c *copier) finish(g *group) bool {
	switch {
	case g.closed:
		// An earlier call has started or made the copy.
	case c.minBytes == 0 || g.content.Size() < c.minBytes:
		g.content.Copy() // the writer makes the copy itself
	default:
		c.busy.Store(true)
		c.work <- g.content
	}
	g.closed = true
	return !c.busy.Load()
}
