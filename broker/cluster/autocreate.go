package cluster

import (
	"context"
	"maps"
	"slices"
)

// AutoCreate starts to create topics that a client asked for and that do not exist. It does not block. The returned
// channel is closed when the attempt is over; the Store's subscribers have then seen the topics that were created. Names
// beyond a limit are dropped, and the client will ask for them again.
func (c *Client) AutoCreate(names []string) <-chan struct{} {
	return c.creations.Add(struct{}{}, names...)
}

func (c *Client) create(pending map[string]struct{}) {
	names := slices.Sorted(maps.Keys(pending))
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	if _, err := c.callAndAwait(ctx, &autoCreateRequest{names, &c.opts.NodeID}, c.opts.Store.AwaitPublished); err != nil && c.ctx.Err() == nil {
		c.log.Warn("failed to auto-create topics", "count", len(names), "example", names[0], "err", err)
	}
}
