package group

import (
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// StreamsGroupTopologyDescriptionUpdate handles the request of that name (key 93, version 0). Kafka stores descriptions
// only through a plugin (KIP-1331). Like Kafka without one, Millrace never asks for a description and refuses any.
func (s *Service) StreamsGroupTopologyDescriptionUpdate(_ server.Client, req *kmsg.StreamsGroupTopologyDescriptionUpdateRequest) *kmsg.StreamsGroupTopologyDescriptionUpdateResponse {
	resp := req.ResponseKind().(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse)
	resp.ErrorCode, resp.ErrorMessage = kerr.UnsupportedVersion.Code, new("The broker does not store topology descriptions.")
	return resp
}
