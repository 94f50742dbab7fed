package directions

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/broker/api/share/sharestate"
	"millrace/net/server"
)

// Coordinator key types.
const (
	keyGroup int8 = 0
	keyTxn   int8 = 1
	keyShare int8 = 2 // from version 6

	keyUnknown int8 = -1
)

// FindCoordinator handles the FindCoordinator request (key 10, versions 0-6; several keys from version 4). The first
// request for a key type creates its internal topic. The coordinator is the leader of the key's partition. While there is
// none, the answer is COORDINATOR_NOT_AVAILABLE, which clients retry.
func (d Guide) FindCoordinator(c server.Client, req *kmsg.FindCoordinatorRequest) *kmsg.FindCoordinatorResponse {
	resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
	if req.CoordinatorType == keyShare && req.Version < 6 {
		req.CoordinatorType = keyUnknown
	}
	if req.Version >= 4 {
		for _, key := range req.CoordinatorKeys {
			x := d.describeCoordinator(c, req.CoordinatorType, key)
			if x.ErrorCode == 0 {
				x.ErrorMessage = new(string)
			}
			resp.Coordinators = append(resp.Coordinators, x)
		}
		return resp
	}
	x := d.describeCoordinator(c, req.CoordinatorType, req.CoordinatorKey)
	resp.ErrorCode, resp.ErrorMessage = x.ErrorCode, x.ErrorMessage
	resp.NodeID, resp.Host, resp.Port = x.NodeID, x.Host, x.Port
	return resp
}

func (d Guide) describeCoordinator(c server.Client, keyType int8, key string) kmsg.FindCoordinatorResponseCoordinator {
	out := kmsg.FindCoordinatorResponseCoordinator{Key: key}
	node, err, message := d.coordinatorOf(c, keyType, key)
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
func (d Guide) coordinatorOf(c server.Client, keyType int8, key string) (node coordinator.Node, _ *kerr.Error, message string) {
	var found bool
	switch keyType {
	case keyGroup:
		node, found = d.Groups.Find(key, c.Listener.Name)
	case keyTxn:
		node, found = d.Transactions.Find(key, c.Listener.Name)
	case keyShare:
		k, ok := sharestate.ParseKey(key)
		if !ok {
			return node, kerr.InvalidRequest, "The key of a share partition has the form groupId:topicId:partition."
		}
		if d.Image().ShareVersion() == 0 {
			return node, kerr.InvalidRequest, "Share groups are not enabled, because share.version is 0."
		}
		node, found = d.ShareState.Find(k.String(), c.Listener.Name)
	default:
		return node, kerr.InvalidRequest, "Unknown coordinator type."
	}
	if !found {
		node, found = d.referCoordinator(c)
	}
	if !found {
		return node, kerr.CoordinatorNotAvailable, "The coordinator is not available."
	}
	if node.ID == d.Self { // the port may have been chosen at bind time
		node.Host, node.Port = c.Listener.AdvertisedHost, c.Listener.AdvertisedPort
	}
	return node, nil, "NONE"
}
