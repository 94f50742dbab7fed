package group

import (
	"bytes"
	"slices"

	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// SyncGroup handles the SyncGroup request (key 14, versions 0-5). It calls reply once, as JoinGroup does.
func (s *Service) SyncGroup(c server.Client, req *kmsg.SyncGroupRequest, reply func(*kmsg.SyncGroupResponse)) {
	y := &parkedSync{resp: req.ResponseKind().(*kmsg.SyncGroupResponse), reply: reply, client: c}
	refuse := func(err *kerr.Error) {
		y.resp.ErrorCode = err.Code
		reply(y.resp)
	}
	namesProtocol := req.ProtocolType != nil && req.Protocol != nil
	if req.Version >= 5 && !namesProtocol {
		refuse(kerr.InconsistentGroupProtocol)
		return
	}
	if req.Group == "" {
		refuse(kerr.InvalidGroupID)
		return
	}
	if slices.ContainsFunc(req.GroupAssignment, func(a kmsg.SyncGroupRequestGroupAssignment) bool { return len(a.MemberAssignment) > maxMemberDataBytes }) {
		refuse(kerr.InvalidRequest)
		return
	}
	sh, g, err := s.lockClassic(c.User(), req.Group)
	if err != nil {
		refuse(err)
		return
	}
	defer sh.Unlock()
	if err := g.syncClassic(req, y); err != nil {
		sh.AfterUnlock(func() { refuse(err) })
	}
}

func (g *classicGroup) syncClassic(req *kmsg.SyncGroupRequest, y *parkedSync) *kerr.Error {
	if err := g.checkSync(req); err != nil {
		return err
	}
	m := g.members[req.MemberID]
	if g.state == Stable {
		g.synced(m)
		g.fillSync(y.resp, m)
		y.send(g.sh)
		return nil
	}
	assigns := g.leader == m.id && !g.writingAssignment
	if assigns {
		var size int64
		for _, a := range req.GroupAssignment {
			size += int64(len(a.MemberAssignment))
		}
		r := g.grow(y.client.User(), size-g.assignmentRoom, 0)
		if r != nil {
			return r.err
		}
		g.assignmentRoom = size
	}
	g.synced(m)
	g.parkSync(m, y)
	if assigns {
		g.assign(req.GroupAssignment)
	}
	return nil
}

// checkSync returns the error that rejects a SyncGroup, or nil.
func (g *classicGroup) checkSync(req *kmsg.SyncGroupRequest) *kerr.Error {
	if err := g.validateMember(req.MemberID, req.InstanceID); err != nil {
		return err
	}
	switch {
	case req.Generation != g.generation:
		return kerr.IllegalGeneration
	case req.ProtocolType != nil && *req.ProtocolType != g.protocolType,
		req.Protocol != nil && g.protocol != "" && *req.Protocol != g.protocol:
		return kerr.InconsistentGroupProtocol
	case g.state == PreparingRebalance:
		return kerr.RebalanceInProgress
	case g.generationPending: // no member has been told of this generation yet
		return kerr.RebalanceInProgress
	}
	return nil
}

// synced records that the member has sent SyncGroup.
func (g *classicGroup) synced(m *member) {
	delete(g.unsynced, m.id)
	if len(g.unsynced) == 0 {
		g.sh.Disarm(&g.syncTimer)
	}
}

// fillSync fills in the current assignment of the member.
func (g *classicGroup) fillSync(r *kmsg.SyncGroupResponse, m *member) {
	r.ProtocolType, r.Protocol = new(g.protocolType), new(g.protocol)
	r.MemberAssignment = m.assignment
}

// assign writes the leader's assignment. The group then becomes Stable and each waiting member gets its assignment.
// Members that the leader left out get an empty one.
func (g *classicGroup) assign(all []kmsg.SyncGroupRequestGroupAssignment) {
	assignments := make(map[string][]byte, len(g.members))
	for _, a := range all {
		if g.members[a.MemberID] != nil {
			assignments[a.MemberID] = bytes.Clone(a.MemberAssignment)
		}
	}
	g.withhold(assignments)
	g.writingAssignment = true
	generation := g.generation
	g.persist(assignments, func(err *kerr.Error) {
		if g.state != CompletingRebalance || g.generation != generation || !g.writingAssignment {
			return // superseded by another rebalance, which has answered the requests
		}
		g.writingAssignment = false
		if err != nil {
			for _, m := range g.members {
				g.answerSyncError(m, err)
			}
			g.prepareRebalance("failed to write the assignment")
			return
		}
		g.transitionTo(Stable)
		for _, m := range g.members {
			m.assignment = assignments[m.id]
			g.answerSync(m, func(r *kmsg.SyncGroupResponse) { g.fillSync(r, m) })
		}
	})
}
