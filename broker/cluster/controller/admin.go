package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/server"
)

// maxItemsPerRequest bounds the topics, partitions and replicas that one request names.
const maxItemsPerRequest = 250_000

// limitLogInterval is the least time between two log lines about limits.
const limitLogInterval = 10 * time.Second

var errClientGone = errors.New("the client has gone")

// inTurn calls serve when no other admin request is in progress, and returns its error. Users take turns. A request whose
// client has gone is dropped.
func (c *Controller) inTurn(ctx context.Context, user fair.User, serve func() *apiError) *apiError {
	if c.adminTurn.Acquire(ctx, user, 1) != nil {
		return commitError(errClientGone)
	}
	defer c.adminTurn.Release(user, 1)
	if ctx.Err() != nil {
		return commitError(errClientGone)
	}
	return serve()
}

// commitFor is commit for a client's request that needs no preparation.
func (c *Controller) commitFor(client server.Client, what string, build func(im *meta.Image) []meta.Change) *apiError {
	return c.inTurn(client.Context(), client.User(), func() *apiError { return c.commit(what, build) })
}

// decideFor is decide for a client's request that needs no preparation.
func (c *Controller) decideFor(client server.Client, what string, build func(d *draft) error) error {
	err := errClientGone
	c.inTurn(client.Context(), client.User(), func() *apiError {
		err = c.decide(what, build)
		return nil
	})
	return err
}

// commitACLs is commitFor for changes that depend only on the ACLs. It builds them before it takes the lock, and
// again under the lock only if those have changed, which takes a failover.
func (c *Controller) commitACLs(client server.Client, what string, build func(im *meta.Image) []meta.Change) *apiError {
	return c.inTurn(client.Context(), client.User(), func() *apiError {
		prepared := c.store.Image()
		changes := build(prepared)
		return c.commit(what, func(im *meta.Image) []meta.Change {
			if im.ACLs() != prepared.ACLs() {
				return build(im)
			}
			return changes
		})
	})
}

// validatesAlike reports whether configs of a resource that were validated against one image need not be validated
// against the other.
func validatesAlike(a, b *meta.Image, r meta.Resource) bool {
	if a.Config != b.Config || len(a.Brokers) != len(b.Brokers) {
		return false
	}
	if r.Type == meta.TopicResource && (a.Topic(r.Name) == nil) != (b.Topic(r.Name) == nil) {
		return false
	}
	return maps.Equal(a.Overrides(r), b.Overrides(r))
}

// checkItems refuses a request with more than limit items.
func (c *Controller) checkItems(user fair.User, items, limit int, what string) *apiError {
	if items <= limit {
		return nil
	}
	return c.overLimit(user, "One request can name at most %d %s.", limit, what)
}

// overLimit returns the error for a request that exceeds a limit, and logs it unless it has logged one recently.
func (c *Controller) overLimit(user fair.User, format string, args ...any) *apiError {
	now, next := int64(c.now()), c.nextLimitLog.Load()
	if now >= next && c.nextLimitLog.CompareAndSwap(next, now+int64(limitLogInterval)) {
		c.log.Warn("refused an admin request that exceeds a limit", "user", user.String(), "reason", fmt.Sprintf(format, args...))
	}
	return errorf(kerr.PolicyViolation, format, args...)
}

// partitionItems returns the items that n partitions of a topic count as. The name is hashed and quoted for each, so
// one that is too long for a topic counts more.
func partitionItems(topic string, n int) int { return max(n, 1) * (1 + len(topic)/256) }

// countBy returns how often each key occurs among the items of a request.
func countBy[T any, K comparable](items []T, key func(T) K) map[K]int {
	counts := map[K]int{}
	for _, item := range items {
		counts[key(item)]++
	}
	return counts
}
