package cluster

import (
	"context"
	"fmt"
	"time"

	"millrace/replication/quorum"
)

const (
	// startCheckInterval is how often a starting node looks whether the voters refuse it.
	startCheckInterval = 100 * time.Millisecond
	// waitLogInterval is the time between two lines about the same wait.
	waitLogInterval = 5 * time.Second
)

// CatchUp returns when Store.Image has everything that was committed before the call, as an active controller has
// confirmed. It waits for a controller until ctx ends, and logs whom it is waiting for. It fails if the voters refuse
// this node, with an error that says what to do.
func (c *Client) CatchUp(ctx context.Context) error {
	ctx, cancel := c.whileStarting(ctx)
	defer cancel(nil)
	return c.catchUp(ctx)
}

func (c *Client) catchUp(ctx context.Context) error {
	_, err := c.callAndAwait(ctx, &catchUpRequest{}, c.opts.Store.AwaitApplied)
	return err
}

// whileStarting returns a context for a step of the start that needs the controller. The context also ends with the
// Client, and when the voters refuse this node. Until it ends, the wait is logged.
func (c *Client) whileStarting(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := endWith(ctx, c.ctx)
	go func() {
		check := time.NewTicker(startCheckInterval)
		defer check.Stop()
		var logged time.Time
		for {
			select {
			case <-check.C:
			case <-ctx.Done():
				return
			}
			status := c.opts.Store.Quorum().Status()
			if err := c.refusal(status); err != nil {
				cancel(err)
			} else if time.Since(logged) >= waitLogInterval && c.logWait(status) {
				logged = time.Now()
			}
		}
	}()
	return ctx, cancel
}

// refusal returns an error if so many voters refuse this node that no majority can accept it.
func (c *Client) refusal(status quorum.Status) error {
	if err := c.opts.Transport.Refused(); err != nil {
		return err
	}
	if voters := len(c.opts.Cluster.Voters); voters-len(status.Refusals) > voters/2 {
		return nil
	}
	var refusing []quorum.NodeID
	for _, r := range status.Refusals {
		refusing = append(refusing, r.Voter)
	}
	return fmt.Errorf("voters %v refuse node %d: %s", refusing, c.opts.NodeID, status.Refusals[0].Reason)
}

// logWait logs what a starting node is waiting for, and reports whether it has. A node that only waits for its own
// disk to do its work says nothing.
func (c *Client) logWait(status quorum.Status) bool {
	switch {
	case status.StorageStalled:
		c.log.Warn("waiting for the metadata log to be written; is its disk full?")
	case len(status.WaitingFor) > 0:
		c.log.Info("waiting for voters to elect a controller", "nodes", status.WaitingFor)
	case int32(status.Leader) == c.opts.NodeID || c.opts.Cluster.Standalone():
		return false
	case status.Leader == quorum.NoNode:
		c.log.Info("waiting for the voters to elect a controller and admit this node")
	default:
		c.log.Info("waiting for the controller", "node", status.Leader, "applied_offset", status.AppliedOffset)
	}
	return true
}
