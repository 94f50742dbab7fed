package group

import (
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Heartbeat handles the Heartbeat request (key 12, versions 0-4) of the classic protocol.
func (s *Service) Heartbeat(c server.Client, req *kmsg.HeartbeatRequest) *kmsg.HeartbeatResponse {
	resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
	resp.ErrorCode = codeOf(s.heartbeat(c, req))
	return resp
}

func (s *Service) heartbeat(c server.Client, req *kmsg.HeartbeatRequest) *kerr.Error {
	sh, g, err := s.lockClassic(c.User(), req.Group)
	if err == kerr.CoordinatorLoadInProgress {
		return nil // as in Kafka, heartbeats succeed while the coordinator loads its groups
	}
	if err != nil {
		return err
	}
	defer sh.Unlock()
	return g.heartbeatClassic(req)
}

// heartbeatClassic restarts the member's session timeout. The error REBALANCE_IN_PROGRESS tells the member to rejoin.
func (g *classicGroup) heartbeatClassic(req *kmsg.HeartbeatRequest) *kerr.Error {
	if err := g.validateMember(req.MemberID, req.InstanceID); err != nil {
		return err
	}
	if req.Generation != g.generation {
		return kerr.IllegalGeneration
	}
	g.resetSession(g.members[req.MemberID])
	// The group config "exclusive" lets only the oldest member consume. This call may start a rebalance, for example if
	// that config has changed.
	g.followExclusiveConfig()
	if g.state == PreparingRebalance {
		return kerr.RebalanceInProgress
	}
	return nil
}
