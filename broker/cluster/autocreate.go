package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"

	"millrace/net/wait"
)

// creationQueue holds the topics that the next auto-creation request will name.
type creationQueue struct {
	ready chan struct{}
	mu    sync.Mutex
	names map[string]struct{}
	done  chan struct{} // closed when the request for names is over; nil if there are none
}

// AutoCreate starts to create topics that a client asked for and that do not exist. It does not block. The returned
// channel is closed when the attempt is over; the Store's subscribers have then seen the topics that were created. Names
// beyond a limit are dropped, and the client will ask for them again.
func (c *Client) AutoCreate(names []string) <-chan struct{} {
	q := &c.creations
	q.mu.Lock()
	defer q.mu.Unlock()
	if c.ctx.Err() != nil {
		return c.ctx.Done()
	}
	if q.done == nil {
		q.names, q.done = map[string]struct{}{}, make(chan struct{})
	}
	for _, name := range names {
		if len(q.names) == maxBatchItems {
			break
		}
		q.names[name] = struct{}{}
	}
	wait.Wake(q.ready)
	return q.done
}

func (q *creationQueue) take() (names map[string]struct{}, done chan struct{}) {
	q.mu.Lock()
	defer q.mu.Unlock()
	names, done = q.names, q.done
	q.names, q.done = nil, nil
	return names, done
}

// sendCreations sends one request at a time. The names that come meanwhile share the next.
func (c *Client) sendCreations() {
	for closed := false; !closed; {
		select {
		case <-c.creations.ready:
		case <-c.ctx.Done():
			closed = true // AutoCreate queues nothing more, so one last round releases all callers
		}
		names, done := c.creations.take()
		if len(names) > 0 {
			c.create(slices.Sorted(maps.Keys(names)))
		}
		if done != nil {
			close(done)
		}
	}
}

func (c *Client) create(names []string) {
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	if _, err := c.callAndAwait(ctx, &autoCreateRequest{names, &c.opts.NodeID}, c.opts.Store.AwaitPublished); err != nil && c.ctx.Err() == nil {
		c.log.Warn("failed to auto-create topics", "count", len(names), "example", names[0], "err", err)
	}
}
