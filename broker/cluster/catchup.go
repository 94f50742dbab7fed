package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"millrace/broker/meta"
	"millrace/net/wait"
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
	err := c.catchUp(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx) // the failure of the last attempt would only distract from a refusal
	}
	return err
}

// AwaitCurrent is CatchUp for a node that has started. It logs nothing, and gives up after a time limit.
func (c *Client) AwaitCurrent(ctx context.Context) error {
	ctx, stop := context.WithTimeout(ctx, requestTimeout)
	defer stop()
	return c.catchUp(ctx)
}

func (c *Client) catchUp(ctx context.Context) error {
	_, err := c.callAndAwait(ctx, &catchUpRequest{meta.HighestLevel}, c.opts.Store.AwaitApplied)
	return err
}

// whileStarting returns a context for a step of the start that needs the controller. The context also ends with the
// Client, and when the voters refuse this node. Until it ends, the wait is logged.
func (c *Client) whileStarting(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := endWith(ctx, c.ctx)
	go func() {
		var logged time.Time
		for wait.Sleep(ctx.Done(), startCheckInterval) {
			status := c.opts.Store.Quorum().Status()
			if err := c.refusal(status); err != nil {
				cancel(err)
			} else if time.Since(logged) >= waitLogInterval && c.logWait(status) {
				logged = time.Now()
				if c.opts.Waiting != nil {
					c.opts.Waiting()
				}
			}
		}
	}()
	return ctx, cancel
}

// refusal returns an error if no majority of the voters can accept this node.
func (c *Client) refusal(status quorum.Status) error {
	if err := c.opts.Transport.Refused(); err != nil {
		return err
	}
	if err := c.checkStandalone(status); err != nil {
		return err
	}
	if err := c.checkCanJoin(status); err != nil {
		return err
	}
	if voters := len(c.opts.Store.Members().Contacts); len(status.Refusals) == 0 || voters-len(status.Refusals) > voters/2 {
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
		c.log.Info("waiting for voters to elect a controller", "nodes", status.WaitingFor, "addresses", c.voterAddresses(status.WaitingFor))
	case int32(status.Leader) == c.opts.NodeID || c.opts.Store.Alone():
		return false
	case len(c.opts.Store.Members().Contacts) == 0:
		c.log.Info("waiting for a member of the cluster to name the voters", "addresses", c.opts.Transport.Config().Join)
	case len(status.Voters) == 0:
		c.log.Info("waiting for the voters to elect a controller and admit this node",
			"remedy", "if most voters have lost their disks, stop all nodes and run millrace recover-quorum on another node")
	case status.Leader == quorum.NoNode:
		c.log.Info("waiting for the voters to elect a controller", "voters", voterIDs(status))
	default:
		c.log.Info("waiting for the controller", "node", status.Leader, "applied_offset", status.AppliedOffset)
	}
	return true
}

func (c *Client) voterAddresses(nodes []quorum.NodeID) (addresses []string) {
	for _, v := range c.opts.Store.Members().Contacts {
		if slices.Contains(nodes, v.ID) {
			addresses = append(addresses, v.Address)
		}
	}
	return addresses
}

// voterIDs returns the voters according to the metadata log, which overrides the configuration.
func voterIDs(status quorum.Status) (ids []quorum.NodeID) {
	for _, v := range status.Voters {
		ids = append(ids, v.NodeID)
	}
	return ids
}

// checkCanJoin rejects a node without metadata that the other nodes know as the only voter. Nobody could admit it.
func (c *Client) checkCanJoin(status quorum.Status) error {
	contacts := c.opts.Store.Members().Contacts
	if len(status.Voters) > 0 || len(c.opts.Transport.Config().Voters) > 0 || len(contacts) != 1 || !quorum.HasVoter(contacts, c.opts.NodeID) {
		return nil
	}
	return fmt.Errorf("node %d is the only voter of the cluster %s, but has no metadata log; if a disk is not mounted, mount it; if the "+
		"log is lost, stop all nodes, run millrace recover-quorum on another node, and then start this one again", c.opts.NodeID, c.opts.ClusterID)
}

// checkStandalone rejects the metadata log of a cluster on a node that knows no voter's address, and would wait forever.
func (c *Client) checkStandalone(status quorum.Status) error {
	voters := voterIDs(status)
	if !c.opts.Transport.Config().Standalone() || c.opts.Store.Members().Recorded ||
		!slices.ContainsFunc(voters, func(id quorum.NodeID) bool { return int32(id) != c.opts.NodeID }) {
		return nil
	}
	return fmt.Errorf("node %d is configured to run alone, but its log dirs belong to a cluster with the voters %v; set "+
		"controller.quorum.voters, process.roles and listeners as they were in that cluster, or use empty log dirs", c.opts.NodeID, voters)
}
