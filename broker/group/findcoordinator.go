package group

import (
	"millrace/broker/coordinator"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Coordinator key types.
const (
	keyGroup int8 = 0
	keyTxn   int8 = 1
	keyShare int8 = 2
)

// FindCoordinator handles the FindCoordinator request (key 10, versions 0-6; several keys from version 4). The first
// request for a group creates the offsets topic. The coordinator is the leader of the group's partition. While there is
// none, the answer is COORDINATOR_NOT_AVAILABLE, which clients retry.
func (s *Service) FindCoordinator(c server.Client, req *kmsg.FindCoordinatorRequest) *kmsg.FindCoordinatorResponse {
	resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
	if req.Version >= 4 {
		for _, key := range req.CoordinatorKeys {
			x := s.find(c, req.CoordinatorType, key)
			if x.ErrorCode == 0 {
				x.ErrorMessage = new(string)
			}
			resp.Coordinators = append(resp.Coordinators, x)
		}
		return resp
	}
	x := s.find(c, req.CoordinatorType, req.CoordinatorKey)
	resp.ErrorCode, resp.ErrorMessage = x.ErrorCode, x.ErrorMessage
	resp.NodeID, resp.Host, resp.Port = x.NodeID, x.Host, x.Port
	return resp
}

func (s *Service) find(c server.Client, keyType int8, key string) kmsg.FindCoordinatorResponseCoordinator {
	out := kmsg.NewFindCoordinatorResponseCoordinator()
	out.Key = key
	node, err, message := s.coordinatorOf(c.Listener, keyType, key)
	out.ErrorMessage = &message
	if err != nil {
		out.ErrorCode, out.NodeID, out.Port = err.Code, -1, -1
		return out
	}
	out.NodeID, out.Host, out.Port = node.ID, node.Host, node.Port
	return out
}

// coordinatorOf returns the coordinator of the key with its address on the listener l, or an error. It also returns the
// message for the client. l may be nil.
func (s *Service) coordinatorOf(l *server.Listener, keyType int8, key string) (node coordinator.Node, _ *kerr.Error, message string) {
	switch keyType {
	case keyGroup:
	case keyTxn:
		// This is the only error that makes every client fail at once instead of retrying.
		return node, kerr.TransactionalIDAuthorizationFailed, "This broker does not serve transactions."
	case keyShare:
		return node, kerr.InvalidRequest, "This broker does not serve share groups."
	default:
		return node, kerr.InvalidRequest, "Unknown coordinator type."
	}
	if l == nil {
		l = &server.Listener{}
	}
	node, ok := s.runtime.Find(key, l.Name)
	if !ok {
		return node, kerr.CoordinatorNotAvailable, "The coordinator is not available."
	}
	if node.ID == s.opts.NodeID { // the port may have been chosen at bind time
		node.Host, node.Port = l.AdvertisedHost, l.AdvertisedPort
	}
	return node, nil, "NONE"
}
