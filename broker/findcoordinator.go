package broker

import (
	"millrace/broker/cluster/directions"
	"millrace/broker/coordinator"
	"millrace/broker/share/sharestate"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Coordinator key types.
const (
	keyGroup int8 = 0
	keyTxn   int8 = 1
	keyShare int8 = 2 // from version 6

	keyUnknown int8 = -1
)

// findCoordinator handles the FindCoordinator request (key 10, versions 0-6; several keys from version 4). The first
// request for a key type creates its internal topic. The coordinator is the leader of the key's partition. While there is
// none, the answer is COORDINATOR_NOT_AVAILABLE, which clients retry.
func (b *Broker) findCoordinator(c server.Client, req *kmsg.FindCoordinatorRequest) *kmsg.FindCoordinatorResponse {
	resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
	if req.CoordinatorType == keyShare && req.Version < 6 {
		req.CoordinatorType = keyUnknown
	}
	if req.Version >= 4 {
		for _, key := range req.CoordinatorKeys {
			x := b.describeCoordinator(c, req.CoordinatorType, key)
			if x.ErrorCode == 0 {
				x.ErrorMessage = new(string)
			}
			resp.Coordinators = append(resp.Coordinators, x)
		}
		return resp
	}
	x := b.describeCoordinator(c, req.CoordinatorType, req.CoordinatorKey)
	resp.ErrorCode, resp.ErrorMessage = x.ErrorCode, x.ErrorMessage
	resp.NodeID, resp.Host, resp.Port = x.NodeID, x.Host, x.Port
	return resp
}

func (b *Broker) describeCoordinator(c server.Client, keyType int8, key string) kmsg.FindCoordinatorResponseCoordinator {
	out := kmsg.NewFindCoordinatorResponseCoordinator()
	out.Key = key
	node, err, message := b.coordinatorOf(c, keyType, key)
	out.ErrorMessage = &message
	if err != nil {
		out.ErrorCode, out.NodeID, out.Port = err.Code, -1, -1
		return out
	}
	out.NodeID, out.Host, out.Port = node.ID, node.Host, node.Port
	return out
}

// coordinatorOf returns the coordinator of the key with its address on the client's listener, or an error. It also
// returns the message for the client.
func (b *Broker) coordinatorOf(c server.Client, keyType int8, key string) (node coordinator.Node, _ *kerr.Error, message string) {
	var found bool
	switch keyType {
	case keyGroup:
		node, found = b.groups.Find(key, c.Listener.Name)
	case keyTxn:
		node, found = b.transactions.Find(key, c.Listener.Name)
	case keyShare:
		k, ok := sharestate.ParseKey(key)
		if !ok {
			return node, kerr.InvalidRequest, "The key of a share partition has the form groupId:topicId:partition."
		}
		if b.meta.Image().ShareVersion() == 0 {
			return node, kerr.InvalidRequest, "Share groups are not enabled, because share.version is 0."
		}
		node, found = b.shareCoordinator.Find(k, c.Listener.Name)
	default:
		return node, kerr.InvalidRequest, "Unknown coordinator type."
	}
	if !found {
		node, found = b.guide().ReferCoordinator(c)
	}
	if !found {
		return node, kerr.CoordinatorNotAvailable, "The coordinator is not available."
	}
	if node.ID == b.config.NodeID { // the port may have been chosen at bind time
		node.Host, node.Port = c.Listener.AdvertisedHost, c.Listener.AdvertisedPort
	}
	return node, nil, "NONE"
}

func (b *Broker) guide() directions.Guide {
	return directions.Guide{Self: b.config.NodeID, Standing: b.client.Standing, Replicas: b.replicas, Admin: b.admin}
}
