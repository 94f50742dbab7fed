package controller

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/server"
	"millrace/replication/election"
	"millrace/replication/quorum"
)

// removeLearnerTimeout bounds the wait for a change of the quorum's members. The request has no time-out of its own.
const removeLearnerTimeout = 5 * time.Second

// errOnlyNode refuses a request that would have no effect but to stop a single node.
var errOnlyNode = errors.New("the only node cannot be unregistered")

// UnregisterBroker handles the UnregisterBroker request (key 64, version 0). It also removes the node from the quorum if
// the node is a learner, even if it is not registered, so that a repeated request completes a removal that failed.
func (c *Controller) UnregisterBroker(client server.Client, req *kmsg.UnregisterBrokerRequest) *kmsg.UnregisterBrokerResponse {
	resp := req.ResponseKind().(*kmsg.UnregisterBrokerResponse)
	running := false
	err := c.decideFor(client, "unregister a broker", func(d *draft) error {
		if req.BrokerID == d.im.NodeID && d.im.IsSingleNode() {
			return errOnlyNode
		}
		b, _ := d.im.Broker(req.BrokerID)
		running = b.Status.Running()
		decision, err := d.election.Unregister(d.state, d.now, req.BrokerID)
		d.apply(decision)
		return err
	})
	r, unknown := commitError(err), errors.Is(err, election.ErrBrokerIDNotRegistered)
	if unknown {
		r = errorf(kerr.BrokerIDNotRegistered, "Broker ID %d is not currently registered", req.BrokerID)
	} else if errors.Is(err, errOnlyNode) {
		r = errorf(kerr.InvalidRequest, "Broker %d is the only node of the cluster and cannot be unregistered.", req.BrokerID)
	}
	if (err == nil || unknown) && !running { // a running node would join again at once
		c.removeLearner(quorum.NodeID(req.BrokerID))
	}
	resp.ErrorCode, resp.ErrorMessage = r.result()
	return resp
}

func (c *Controller) removeLearner(node quorum.NodeID) {
	q := c.store.Quorum()
	if !slices.ContainsFunc(q.Status().Learners, func(r quorum.Replica) bool { return r.NodeID == node }) {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, removeLearnerTimeout)
	defer cancel()
	if err := q.RemoveMember(ctx, node); err != nil {
		c.log.Warn("failed to remove an unregistered broker from the metadata quorum; unregister it again", "broker", node, "err", err)
	}
}
