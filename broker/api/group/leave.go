package group

import (
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// LeaveGroup handles the LeaveGroup request (key 13, versions 0-5). It calls reply once, when the members are removed
// and any resulting record is written. The members are removed even if the write fails. A crash would then bring them
// back for one session timeout.
func (s *Service) LeaveGroup(c server.Client, req *kmsg.LeaveGroupRequest, reply func(*kmsg.LeaveGroupResponse)) {
	resp := req.ResponseKind().(*kmsg.LeaveGroupResponse)
	members := req.Members
	if req.Version < 3 {
		members = []kmsg.LeaveGroupRequestMember{{MemberID: req.MemberID}}
	}
	// lockClassic returns UNKNOWN_MEMBER_ID if the group does not exist or cannot have classic members. g is then nil and
	// no lock is held. That error is reported for each member, and not for the whole request.
	sh, g, err := s.lockClassic(c.User(), req.Group)
	if err != nil && err != kerr.UnknownMemberID {
		resp.ErrorCode = err.Code
		reply(resp)
		return
	}
	results, anyRemoved := leaveAll(g, members)
	if req.Version >= 3 {
		resp.Members = results
	} else {
		resp.ErrorCode = results[0].ErrorCode
	}
	if g == nil {
		reply(resp)
		return
	}
	defer sh.Unlock()
	if !anyRemoved {
		sh.AfterUnlock(func() { reply(resp) })
		return
	}

	// Start the rebalance, and reply when the records that the removal has caused are written. appendAfterChanges waits for
	// them even if it is given no records of its own.
	// g is only the group's membership, which membersLeft may replace. base is the group itself.
	base := sh.groups[req.Group]
	g.membersLeft()
	base.appendAfterChanges(nil, func(*kerr.Error) { sh.AfterUnlock(func() { reply(resp) }) })
	base.removeIfUnused()
}

// leaveAll removes members, and returns a result for each. If g is nil, all of them are unknown.
func leaveAll(g classicServer, members []kmsg.LeaveGroupRequestMember) (results []kmsg.LeaveGroupResponseMember, anyRemoved bool) {
	results = make([]kmsg.LeaveGroupResponseMember, 0, len(members))
	_, isClassicGroup := g.(*classicGroup) // otherwise g is nil, or a consumer group that serves classic members
	removed := map[[2]string]bool{}        // by member ID and instance ID
	for _, m := range members {
		r := kmsg.LeaveGroupResponseMember{MemberID: m.MemberID, InstanceID: m.InstanceID}
		err := kerr.UnknownMemberID
		if g != nil {
			err = g.leaveClassic(m.MemberID, m.InstanceID)
		}
		ids := [2]string{m.MemberID, orEmpty(m.InstanceID)}
		switch {
		case err == nil:
			removed[ids] = true
		case removed[ids] && !isClassicGroup:
			// The request names the member twice. As in Kafka, a consumer group reports success both times.
		default:
			r.ErrorCode = err.Code
		}
		results = append(results, r)
	}
	return results, len(removed) > 0
}

// membersLeft starts a rebalance after leaveClassic has removed members, unless the group is in the state Empty.
func (g *classicGroup) membersLeft() {
	if g.state != Empty {
		g.rebalance("members left")
	}
}

// leaveClassic removes a member or a pending member. An administrator names a static member by its instance ID alone. The
// caller must call membersLeft after the last removal.
func (g *classicGroup) leaveClassic(memberID string, instance *string) *kerr.Error {
	if memberID == "" && instance != nil {
		memberID = g.static[*instance]
	} else if p := g.pending[memberID]; p != nil {
		g.removePending(p)
		return nil
	}
	if err := g.validateMember(memberID, instance); err != nil {
		return err
	}
	g.remove(g.members[memberID])
	return nil
}
