package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"millrace/broker/base/config"
	"millrace/net/peer"
)

// Probe asks who is at the voters' addresses, and fails if the answers show that this node cannot join them. Call it
// before Listen, so that a misconfigured node changes nothing and misleads no other node. The voters' later refusals
// would not do: a node whose own metadata log makes it the only voter starts without asking anybody.
//
// Probe does not wait for voters that are down.
func Probe(ctx context.Context, o Options) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(o.SilenceTimeout, defaultSilenceTimeout))
	defer cancel()
	type answer struct {
		node int32
		err  error
	}
	voters := o.Cluster.Voters
	answers := make(chan answer, len(voters))
	for _, v := range voters {
		go func() {
			answers <- answer{v.ID, probeVoter(ctx, o.Dialer, peer.Identity{ClusterID: o.ClusterID, NodeID: o.NodeID}, v)}
		}()
	}
	var refusing []int32
	var reason error
	for accepting, selfPending := 0, o.Cluster.IsController; selfPending || accepting <= len(voters)/2; {
		a := <-answers
		switch {
		case errors.Is(a.err, ErrDuplicateNode):
			return a.err
		case a.err != nil:
			refusing, reason = append(refusing, a.node), a.err
		default:
			accepting++
		}
		if len(voters)-len(refusing) <= len(voters)/2 {
			slices.Sort(refusing)
			return refusedBy(refusing, o.NodeID, reason)
		}
		selfPending = selfPending && a.node != o.NodeID
	}
	return nil
}

// probeVoter returns an error if the node at a voter's address is certain not to accept this one.
func probeVoter(ctx context.Context, d peer.Dialer, self peer.Identity, v config.Voter) error {
	pc, err := d.Dial(ctx, v.Address, self, v.ID, peer.Identify)
	switch {
	case errors.Is(err, peer.ErrWrongNode) && reachesOwnCluster(ctx, d, self, v.Address):
		return nil // the voter may have been replaced by another node at its address
	case errors.Is(err, peer.ErrWrongNode), errors.Is(err, peer.ErrBrokerListener):
		return err
	case err != nil:
		return nil
	}
	pc.Close()
	switch {
	case v.ID == self.NodeID:
		return fmt.Errorf("node %d is already running at %s: %w", v.ID, v.Address, ErrDuplicateNode)
	case self.ClusterID != "" && pc.Remote.ClusterID != "":
		return peer.CheckSameCluster(self, pc.Remote)
	}
	return nil
}

func reachesOwnCluster(ctx context.Context, d peer.Dialer, self peer.Identity, address string) bool {
	pc, err := d.Dial(ctx, address, self, peer.AnyNode, peer.Identify)
	if err != nil {
		return false
	}
	pc.Close()
	return self.ClusterID != "" && pc.Remote.ClusterID == self.ClusterID
}

// refusedBy returns the error of a node that no majority of the voters can accept.
func refusedBy(voters []int32, node int32, reason error) error {
	if errors.Is(reason, peer.ErrOtherCluster) {
		return fmt.Errorf("voters %v refuse node %d: %w; if they have lost their disks, stop them and run millrace recover-quorum; "+
			"to make this node join their cluster instead, start it with empty log dirs", voters, node, reason)
	}
	return fmt.Errorf("voters %v refuse node %d: %w", voters, node, reason)
}
