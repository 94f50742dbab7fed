package cluster

import (
	"context"
	"slices"
	"time"

	"millrace/broker/meta"
	"millrace/net/wait"
	"millrace/replication/election"
	"millrace/replication/quorum"
)

// A controller fences the brokers that it cannot reach, however well they reach each other and the other voters. So
// while a broker is fenced, the controller looks for a voter that is connected to more brokers, and hands over to it.

const (
	reachInterval = time.Second
	// reachPause follows a hand-over that has failed. The controller commits nothing during an attempt.
	reachPause = 10 * time.Second
)

// reachRequest asks a voter to which nodes it is connected. Any voter answers it.
type reachRequest struct{}

func (*reachRequest) operation() operation   { return opReach }
func (*reachRequest) mayComeFrom(int32) bool { return true }

func (*reachRequest) serve(_ context.Context, s *service, r *reply) error {
	r.Connected = s.Transport.Connected()
	return nil
}

// seekBetterController runs while this node is the active controller. A voter must be better in two rounds in a row.
func (c *Client) seekBetterController(ctx context.Context) {
	previous := quorum.NoNode
	for {
		im, pause := c.opts.Store.Image(), reachInterval
		if !slices.ContainsFunc(im.Brokers, func(n meta.Node) bool { return n.Status == election.Fenced }) {
			previous = quorum.NoNode
			if c.opts.Store.AwaitApplied(ctx, im.Version+1) != nil {
				return
			}
			continue
		}
		better := c.betterController(ctx, im)
		if better != quorum.NoNode && better == previous {
			c.opts.Store.Quorum().HandOverTo(better, "that voter is connected to more brokers")
			better, pause = quorum.NoNode, reachPause
		}
		previous = better
		if !wait.Sleep(ctx.Done(), pause) {
			return
		}
	}
}

// betterController returns the voter that is connected to the most brokers, if those are more than this node's. The
// voter must have the committed log, and be connected to a majority of the voters.
func (c *Client) betterController(ctx context.Context, im *meta.Image) quorum.NodeID {
	status := c.opts.Store.Quorum().Status()
	brokers := func(nodes []int32) int {
		return len(slices.DeleteFunc(slices.Clone(nodes), func(id int32) bool { return !im.HasBroker(id) }))
	}
	best, most := quorum.NoNode, brokers(c.opts.Transport.Connected())
	for _, v := range status.Voters {
		if int32(v.NodeID) == c.opts.NodeID || v.LogEndOffset < status.HighWatermark {
			continue
		}
		nodes := c.askReach(ctx, int32(v.NodeID))
		voters := slices.DeleteFunc(slices.Clone(status.Voters), func(r quorum.Replica) bool { return !slices.Contains(nodes, int32(r.NodeID)) })
		if n := brokers(nodes); n > most && 2*len(voters) > len(status.Voters) {
			best, most = v.NodeID, n
		}
	}
	return best
}

// askReach returns nothing if the voter does not answer or does not know the request.
func (c *Client) askReach(ctx context.Context, voter int32) []int32 {
	ctx, cancel := context.WithTimeout(ctx, reachInterval/2)
	defer cancel()
	r, _ := c.callRemote(ctx, voter, &reachRequest{})
	return r.Connected
}
