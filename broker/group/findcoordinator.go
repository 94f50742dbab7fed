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
// request for a group creates the offsets topic. Until the topic exists the answer is COORDINATOR_NOT_AVAILABLE, which
// clients retry.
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
	err, message := s.coordinates(keyType, key)
	out.ErrorMessage = &message
	if err != nil {
		out.ErrorCode, out.NodeID, out.Port = err.Code, -1, -1
		return out
	}
	out.NodeID = s.opts.NodeID
	if c.Listener != nil {
		out.Host, out.Port = c.Listener.AdvertisedHost, c.Listener.AdvertisedPort
	}
	return out
}

// coordinates returns nil if this broker coordinates the key, and otherwise the error. It also returns the message for
// the client.
func (s *Service) coordinates(keyType int8, key string) (*kerr.Error, string) {
	switch keyType {
	case keyGroup:
	case keyTxn:
		// This is the only error that makes every client fail at once instead of retrying.
		return kerr.TransactionalIDAuthorizationFailed, "This broker does not serve transactions."
	case keyShare:
		return kerr.InvalidRequest, "This broker does not serve share groups."
	default:
		return kerr.InvalidRequest, "Unknown coordinator type."
	}
	all := s.allShards()
	if all == nil {
		s.ensureTopic()
		return kerr.CoordinatorNotAvailable, "The coordinator is not available."
	}
	sh := all[coordinator.PartitionFor(key, int32(len(all)))]
	if !sh.leads() {
		return kerr.CoordinatorNotAvailable, "The coordinator is not available."
	}
	// A new group also waits for the partition where it may be misplaced, which may have been opened late too.
	all[legacyPartitionFor(key, int32(len(all)))].leads()
	return nil, "NONE"
}
