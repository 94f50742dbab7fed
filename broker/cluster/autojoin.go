package cluster

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/server"
	"millrace/net/wait"
	"millrace/replication/quorum"
)

// BecomeVoter has the controller add this node to the voters, on behalf of the given client. It retries until the node is
// a voter or ctx ends, and passes each response to answered.
func (c *Client) BecomeVoter(ctx context.Context, as server.Client, answered func(server.Client, kmsg.Request, kmsg.Response)) {
	for ctx.Err() == nil && c.ctx.Err() == nil && !quorum.HasVoter(c.opts.Store.Members().Voters, c.opts.NodeID) {
		req := kmsg.NewPtrAddRaftVoterRequest()
		req.VoterID, req.TimeoutMillis = c.opts.NodeID, int32(requestTimeout.Milliseconds())
		resp, err := c.Forward(ctx, as, req)
		var message *string
		if err == nil {
			answered(as, req, resp)
			result := resp.(*kmsg.AddRaftVoterResponse)
			err, message = kerr.ErrorForCode(result.ErrorCode), result.ErrorMessage
		}
		if err == nil {
			c.log.Info("this node has become a voter, because controller.quorum.auto.join.enable is set")
			return
		}
		if ctx.Err() != nil || err == kerr.DuplicateVoter {
			return
		}
		var reason any = err
		if message != nil {
			reason = *message
		}
		c.log.Warn("failed to become a voter; retrying", "err", reason)
		wait.Sleep(ctx.Done(), waitLogInterval)
	}
}
