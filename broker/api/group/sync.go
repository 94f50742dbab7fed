package group

import (
	"bytes"
	"slices"

	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// SyncGroup handles the SyncGroup request (key 14, versions 0-5), with which the group's leader submits the assignment of a
// generation and every member asks for its part. It calls reply once. If the request has to wait for the leader's
// assignment, reply is called on another goroutine, when the assignment has been written or the wait has failed.
func (s *Service) SyncGroup(c server.Client, req *kmsg.SyncGroupRequest, reply func(*kmsg.SyncGroupResponse)) {
	// parked holds what is needed to answer the request, which may have to wait for the leader's assignment.
	parked := &parkedSync{resp: req.ResponseKind().(*kmsg.SyncGroupResponse), reply: reply, client: c}
	refuse := func(err *kerr.Error) {
		parked.resp.ErrorCode = err.Code
		reply(parked.resp)
	}
	namesProtocol := req.ProtocolType != nil && req.Protocol != nil
	if req.Version >= 5 && !namesProtocol { // version 5 requires both fields
		refuse(kerr.InconsistentGroupProtocol)
		return
	}
	if req.Group == "" {
		refuse(kerr.InvalidGroupID)
		return
	}
	tooLarge := func(a kmsg.SyncGroupRequestGroupAssignment) bool { return len(a.MemberAssignment) > maxMemberDataBytes }
	if slices.ContainsFunc(req.GroupAssignment, tooLarge) {
		refuse(kerr.InvalidRequest)
		return
	}
	sh, g, err := s.lockClassic(c.User(), req.Group)
	if err != nil {
		refuse(err)
		return
	}
	defer sh.Unlock()
	if err := g.syncClassic(req, parked); err != nil {
		sh.AfterUnlock(func() { refuse(err) })
	}
}

// syncClassic serves a SyncGroup under the shard's lock. If it returns an error, the caller must send it.
// Otherwise syncClassic has answered parked, or has left it with the member to be answered later.
func (g *classicGroup) syncClassic(req *kmsg.SyncGroupRequest, parked *parkedSync) *kerr.Error {
	if err := g.checkSync(req); err != nil {
		return err
	}
	m := g.members[req.MemberID]
	if g.state == Stable { // the assignment is already written
		g.markSynced(m)
		g.fillSyncResponse(parked.resp, m)
		parked.send(g.sh)
		return nil
	}
	// The group is in CompletingRebalance, so the request waits for the assignment. The leader's request brings that
	// assignment, unless it is a repetition that arrives while the first one is being written.
	bringsAssignment := g.leader == m.id && !g.writingAssignment
	if bringsAssignment {
		// The group is already charged for assignmentBytes, the size of its previous assignment. Only the excess must fit
		// into the user's share of the memory for groups.
		var size int64
		for _, a := range req.GroupAssignment {
			size += int64(len(a.MemberAssignment))
		}
		const noLaterGrowth = 0 // the request adds nothing beyond the assignment
		refused := g.grow(parked.client.User(), size-g.assignmentBytes, noLaterGrowth)
		if refused != nil {
			return refused.err
		}
		g.assignmentBytes = size
	}
	g.markSynced(m)
	g.parkSync(m, parked)
	if bringsAssignment {
		g.writeAssignment(req.GroupAssignment)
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
	case g.generationPending: // the generation is still being written, so no member has been told of it
		return kerr.RebalanceInProgress
	}
	return nil
}

// markSynced records that the member has sent SyncGroup. After the last member it stops syncTimer, which would remove the
// members that have not sent one.
func (g *classicGroup) markSynced(m *member) {
	delete(g.unsynced, m.id)
	if len(g.unsynced) == 0 {
		g.sh.Disarm(&g.syncTimer)
	}
}

// fillSyncResponse sets the group's protocol and the member's current assignment in a response.
func (g *classicGroup) fillSyncResponse(r *kmsg.SyncGroupResponse, m *member) {
	r.ProtocolType, r.Protocol = new(g.protocolType), new(g.protocol)
	r.MemberAssignment = m.assignment
}

// writeAssignment writes the leader's assignment to the log. The group then becomes Stable and each waiting member gets
// its assignment. Members that the leader left out get an empty one.
func (g *classicGroup) writeAssignment(fromLeader []kmsg.SyncGroupRequestGroupAssignment) {
	assignments := make(map[string][]byte, len(g.members))
	for _, a := range fromLeader {
		if g.members[a.MemberID] != nil {
			assignments[a.MemberID] = bytes.Clone(a.MemberAssignment)
		}
	}
	// In a group with the config "exclusive", at most one member consumes. The others get an empty assignment, whatever the
	// leader has sent.
	g.withholdAssignments(assignments)
	g.writingAssignment = true
	generation := g.generation
	g.persist(assignments, func(err *kerr.Error) {
		if g.state != CompletingRebalance || g.generation != generation || !g.writingAssignment {
			return // another rebalance began during the write, and has answered the waiting SyncGroup requests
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
			g.answerSync(m, func(r *kmsg.SyncGroupResponse) { g.fillSyncResponse(r, m) })
		}
	})
}
