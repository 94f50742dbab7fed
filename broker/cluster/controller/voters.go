package controller

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/replication/quorum"
)

const (
	// voterChangeTimeout bounds a change of the quorum, including the wait for a new voter to catch up.
	voterChangeTimeout = 10 * time.Second
	// voterRetryInterval is the pause before a change is tried again that the quorum cannot make yet.
	voterRetryInterval = 50 * time.Millisecond
)

// AddRaftVoter handles the AddRaftVoter request (key 80, versions 0-1). The quorum records the address that the node
// announces, so the request's listeners are not used. The answer always waits for the commit.
func (c *Controller) AddRaftVoter(_ server.Client, req *kmsg.AddRaftVoterRequest) *kmsg.AddRaftVoterResponse {
	resp := req.ResponseKind().(*kmsg.AddRaftVoterResponse)
	r := c.checkVoterKey(req.ClusterID, req.VoterID, req.VoterDirectoryID, kerr.InvalidRequest)
	if r == nil && isDraining(c.store.Image(), req.VoterID) {
		r = errorf(kerr.InvalidRequest, "Node %d is being drained. Cancel the drain first.", req.VoterID)
	}
	if r == nil {
		timeout := min(max(time.Duration(req.TimeoutMillis)*time.Millisecond, time.Second), voterChangeTimeout)
		r = c.changeQuorum("added a voter", req.VoterID, timeout, c.store.Quorum().AddVoter)
	}
	resp.ErrorCode, resp.ErrorMessage = r.result()
	return resp
}

// RemoveRaftVoter handles the RemoveRaftVoter request (key 81, version 0). The node stays an observer.
func (c *Controller) RemoveRaftVoter(_ server.Client, req *kmsg.RemoveRaftVoterRequest) *kmsg.RemoveRaftVoterResponse {
	resp := req.ResponseKind().(*kmsg.RemoveRaftVoterResponse)
	r := c.checkVoterKey(req.ClusterID, req.VoterID, req.VoterDirectoryID, kerr.VoterNotFound)
	if r == nil {
		r = c.changeQuorum("removed a voter", req.VoterID, voterChangeTimeout, c.store.Quorum().RemoveVoter)
	}
	resp.ErrorCode, resp.ErrorMessage = r.result()
	return resp
}

// UnregisterController handles the UnregisterController request (key 94, version 0). Controllers have no registration of
// their own here, so it removes a former voter from the observers. A node that is still running joins them again.
func (c *Controller) UnregisterController(_ server.Client, req *kmsg.UnregisterControllerRequest) *kmsg.UnregisterControllerResponse {
	resp := req.ResponseKind().(*kmsg.UnregisterControllerResponse)
	id, status := req.ControllerID, c.store.Quorum().Status()
	var r *apiError
	switch {
	case isVoter(c.store.Image(), id):
		r = errorf(kerr.InvalidRequest, "Node %d is a voter. Remove it from the voters first.", id)
	case !slices.ContainsFunc(status.Learners, func(l quorum.Replica) bool { return int32(l.NodeID) == id }):
		r = errorf(kerr.ControllerIDNotRegistered, "Controller ID %d is not currently registered.", id)
	case c.store.Image().HasBroker(id): // a broker needs the metadata until it is unregistered too
	default:
		r = c.changeQuorum("unregistered a controller", id, voterChangeTimeout, c.store.Quorum().RemoveMember)
	}
	resp.ErrorCode, resp.ErrorMessage = r.result()
	return resp
}

// checkVoterKey refuses a request that is meant for another cluster or another disk. A zero directory ID matches any.
func (c *Controller) checkVoterKey(clusterID *string, node int32, directory meta.ID, mismatch *kerr.Error) *apiError {
	if own := c.store.Image().ClusterID; clusterID != nil && *clusterID != own {
		return errorf(kerr.InconsistentClusterID, "The given id %q doesn't match the cluster id %q", *clusterID, own)
	}
	status := c.store.Quorum().Status()
	for _, r := range slices.Concat(status.Voters, status.Learners) {
		if actual := meta.ID(r.Directory); int32(r.NodeID) == node && !directory.IsZero() && !actual.IsZero() && actual != directory {
			return errorf(mismatch, "Node %d has the directory ID %s, not %s.", node, actual, directory)
		}
	}
	return nil
}

// changeQuorum makes a change, and repeats it until the timeout while the quorum cannot make it yet.
func (c *Controller) changeQuorum(done string, node int32, timeout time.Duration, change func(context.Context, quorum.NodeID) error) *apiError {
	if !c.store.Members().Alone {
		if err := c.decide("record the feature level", func(d *draft) error { d.recordLevel(); return nil }); err != nil {
			return commitError(err)
		}
	}
	ctx, cancel := context.WithTimeout(c.ctx, voterChangeTimeout)
	defer cancel()
	err := change(ctx, quorum.NodeID(node))
	for end := time.Now().Add(timeout - time.Second/2); time.Now().Before(end) && maySucceedSoon(err); {
		time.Sleep(voterRetryInterval)
		err = change(ctx, quorum.NodeID(node))
	}
	if err != nil {
		return quorumError(node, err)
	}
	c.log.Info(done, "node", node, "voters", len(c.store.Image().Voters()))
	// The defaults depend on the number of voters. A failure has been logged, and the next controller settles them too.
	_ = c.decide("settle the defaults", (*draft).completeDefaults)
	return nil
}

// maySucceedSoon reports whether a change of the quorum was rejected for a reason that passes by itself.
func maySucceedSoon(err error) bool {
	return errors.Is(err, quorum.ErrChangePending) || errors.Is(err, quorum.ErrBehind) || errors.Is(err, quorum.ErrNewLeader)
}

func quorumError(node int32, err error) *apiError {
	switch {
	case errors.Is(err, quorum.ErrNotLeader):
		return commitError(meta.ErrNotController)
	case errors.Is(err, quorum.ErrAlreadyVoter):
		return errorf(kerr.DuplicateVoter, "Node %d is already a voter.", node)
	case errors.Is(err, quorum.ErrNotVoter):
		return errorf(kerr.VoterNotFound, "Node %d is not a voter.", node)
	case errors.Is(err, quorum.ErrNotMember):
		return errorf(kerr.InvalidRequest, "Node %d has not joined the cluster. Start it with millrace serve --join first.", node)
	case errors.Is(err, quorum.ErrNoAddress):
		return errorf(kerr.InvalidRequest, "Node %d cannot be a voter, because its process.roles lacks controller.", node)
	case errors.Is(err, quorum.ErrBehind):
		return errorf(kerr.RequestTimedOut, "Node %d is down or has not caught up with the metadata log. Start it and try again.", node)
	case errors.Is(err, quorum.ErrLastVoter):
		return errorf(kerr.InvalidRequest, "Node %d is the only voter. Add another one first.", node)
	case errors.Is(err, quorum.ErrNoMajority):
		return errorf(kerr.InvalidRequest, "Without node %d, no majority of the voters would be running. Start or remove the voters that are down first.", node)
	}
	return errorf(kerr.RequestTimedOut, "The change of the quorum did not complete: %v.", err)
}
