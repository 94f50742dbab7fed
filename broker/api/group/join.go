package group

import (
	"slices"
	"time"

	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file handles JoinGroup, the first request of a rebalance in the classic protocol. Most requests are not answered
// here. They are "parked": the member holds its request (member.join) until the rebalance has a new generation, and
// rebalance.go then answers all members together.

// newMemberJoinTimeout bounds the wait of a new member's JoinGroup. The client cannot send heartbeats yet, and if it
// times out and retries it counts as another member. Without the bound, a long rebalance would fill up with abandoned
// members.
const newMemberJoinTimeout = 5 * time.Minute

// JoinGroup handles the JoinGroup request (key 11, versions 0-9). It calls reply once, either before it returns or much
// later on another goroutine. It retains the request's strings and copies its byte slices.
func (s *Service) JoinGroup(c server.Client, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse)) {
	j := &joinOp{parkedJoin: &parkedJoin{client: c, resp: req.ResponseKind().(*kmsg.JoinGroupResponse), reply: reply}, req: req}
	j.resp.Generation = -1
	var sh *shard
	var err *kerr.Error
	switch config := &s.opts.Config; {
	case req.Group == "":
		err = kerr.InvalidGroupID
	case req.SessionTimeoutMillis < config.MinSessionTimeoutMs || req.SessionTimeoutMillis > config.MaxSessionTimeoutMs:
		err = kerr.InvalidSessionTimeout
	case !fitsGroupRecord(req):
		err = kerr.InvalidRequest
	default:
		sh, err = s.lockShard(c.User(), req.Group)
	}
	if err != nil {
		j.resp.ErrorCode, j.resp.MemberID = err.Code, req.MemberID
		reply(j.resp)
		return
	}
	defer sh.Unlock()
	g, refused := sh.admitAs(c.User(), req.Group, ClassicType) // creates the group if necessary
	if refused != nil {
		j.reject(sh, req.MemberID, refused.err)
		return
	}
	j.route(g)
	g.removeIfUnused() // the group may have been created for a request that was rejected
}

// route hands the request to the group's membership, which is the part of a group that depends on the group's type:
//
//	type of the group   with members                       without members
//	classic             joins                              joins
//	consumer            joins as a classic member          the group becomes a classic group
//	streams             rejected                           the group becomes a classic group
//	share               rejected                           rejected
func (j *joinOp) route(g *group) {
	if g.deleting {
		j.reject(g.sh, j.req.MemberID, kerr.CoordinatorNotAvailable)
		return
	}
	membership, servesClassic := g.membership.(classicServer) // true for classic and consumer groups
	isClassicOrHasMembers := g.membership.kind() == ClassicType || !g.isEmpty()
	switch {
	case servesClassic && isClassicOrHasMembers:
		membership.joinClassic(j)
	case !g.isEmpty() || g.membership.kind() == ShareType: // a streams group with members, or any share group
		j.reject(g.sh, "", kerr.InconsistentGroupProtocol)
	case j.req.MemberID != "": // the group is empty, so it cannot know this ID
		j.reject(g.sh, j.req.MemberID, kerr.UnknownMemberID)
	default:
		classic := newClassicGroup(g)
		g.convert(classic)
		g.flush() // writes the tombstones of the previous membership
		classic.joinClassic(j)
	}
}

// maxMemberDataBytes bounds the metadata of all protocols of one member, and separately its assignment. Kafka applies
// the same limit to the whole group, through max.message.bytes of the offsets topic. A consumer of 10,000 partitions
// needs a tenth of the limit.
const maxMemberDataBytes = 1 << 20

// maxProtocols bounds the protocols (for a consumer, the assignors) that one member lists. They are compared in pairs, which
// takes quadratic time. Clients send only a few.
const maxProtocols = 100

// fitsGroupRecord reports whether the joining member can be stored in a group metadata record.
func fitsGroupRecord(req *kmsg.JoinGroupRequest) bool {
	metadataBytes := 0
	for i := range req.Protocols {
		metadataBytes += len(req.Protocols[i].Metadata)
	}
	if metadataBytes > maxMemberDataBytes || len(req.Protocols) > maxProtocols {
		return false
	}
	if len(req.ProtocolType) > maxStringBytes || len(orEmpty(req.InstanceID)) > maxStringBytes {
		return false
	}
	return !slices.ContainsFunc(req.Protocols, func(p kmsg.JoinGroupRequestProtocol) bool { return len(p.Name) > maxStringBytes })
}

// joinOp is a JoinGroup request in progress.
type joinOp struct {
	*parkedJoin
	req *kmsg.JoinGroupRequest
}

// reject answers with an error. sh is the locked shard. memberID is the member ID in the response, or "" for none.
func (j *joinOp) reject(sh *shard, memberID string, err *kerr.Error) {
	// A JoinGroup response has no field for a message. If the group's type is the cause, explainMismatch logs the reason.
	sh.explainMismatch(j.client, j.req.Group, ClassicType, refusalOf(err))
	j.resp.ErrorCode, j.resp.MemberID = err.Code, memberID
	j.send(sh)
}

// joinClassic answers or parks a JoinGroup for a classic group.
func (g *classicGroup) joinClassic(j *joinOp) {
	req := j.req
	if !g.hasRoomFor(req.MemberID) {
		// Remove the client if it is a member or a pending member (see joinNew), so that the rebalance does not wait for it.
		if m := g.members[req.MemberID]; m != nil {
			g.removeAndRebalance(m)
		}
		if p := g.pending[req.MemberID]; p != nil {
			g.removePending(p)
			g.completeJoinIfAll()
		}
		j.reject(g.sh, "", kerr.GroupMaxSizeReached)
		return
	}
	if !g.acceptsProtocols(req.ProtocolType, req.Protocols) {
		j.reject(g.sh, req.MemberID, kerr.InconsistentGroupProtocol)
		return
	}
	// Charge the member's memory to the user. That is refused if the user would exceed its share of the memory for groups.
	if refused := g.reserveJoin(j); refused != nil {
		j.reject(g.sh, req.MemberID, kerr.GroupMaxSizeReached)
		return
	}
	if req.MemberID == "" {
		j.joinNew(g)
	} else {
		j.joinKnown(g)
	}
}

// hasRoomFor reports whether group.max.size allows this member. During PreparingRebalance only members that have
// rejoined count, so the last ones to rejoin are rejected.
func (g *classicGroup) hasRoomFor(memberID string) bool {
	limit := int(g.sh.svc.opts.Config.MaxSize)
	m := g.members[memberID]
	switch g.state {
	case PreparingRebalance:
		hasRejoined := m != nil && m.join != nil
		return hasRejoined || g.awaitingJoin < limit // awaitingJoin counts the members that have rejoined
	case CompletingRebalance, Stable:
		return m != nil || len(g.members) < limit
	}
	return true
}

// joinNew handles a JoinGroup without a member ID.
func (j *joinOp) joinNew(g *classicGroup) {
	req := j.req
	id := newMemberID(j.client.ID, req.InstanceID)
	// A known instance ID without a member ID is a static member that has restarted.
	if req.InstanceID != nil {
		if oldID, ok := g.static[*req.InstanceID]; ok {
			j.replaceStatic(g, g.members[oldID], id)
			return
		}
	}
	// A static member joins in one step, and so does a client that is too old for MEMBER_ID_REQUIRED.
	if req.InstanceID != nil || req.Version < 4 {
		j.addMember(g, id)
		return
	}
	// KIP-394: a client that disconnects before it learns its ID must not leave a member behind. It therefore gets the ID
	// first and then joins with it. Until then it is a pending member, for at most one session timeout.
	p := &pendingMember{id: id, user: j.client.User()}
	p.session.Fire = func() { g.expirePending(p) }
	g.pending[id] = p
	g.sh.trackPending(p)
	g.sh.Arm(&p.session, ms(req.SessionTimeoutMillis))
	j.reject(g.sh, id, kerr.MemberIDRequired)
}

// joinKnown handles a JoinGroup with a member ID.
func (j *joinOp) joinKnown(g *classicGroup) {
	req := j.req
	// A pending member returns with the ID that joinNew gave it.
	if p := g.pending[req.MemberID]; p != nil && req.InstanceID == nil {
		g.removePending(p)
		j.addMember(g, p.id)
		return
	}
	if err := g.validateMember(req.MemberID, req.InstanceID); err != nil {
		j.reject(g.sh, req.MemberID, err)
		return
	}
	m := g.members[req.MemberID]
	unchanged := m.hasSameProtocols(req.Protocols) // the request has the member's current protocols and metadata
	switch {
	case g.generationPending && unchanged: // the new generation is being written, and the request is answered after that
		g.parkJoin(m, j.parkedJoin)
	case g.state == CompletingRebalance && unchanged, // the member has missed the last response
		g.state == Stable && unchanged && g.leader != m.id: // the member has nothing new to report
		// Answer with the current generation.
		g.fillGeneration(j.resp, m)
		g.resetSession(m)
		j.send(g.sh)
	default:
		// The member has new metadata, or it is the leader and may have seen new partitions.
		j.updateMember(g, m)
		g.rebalance("member " + m.id + " rejoined: " + j.reason())
	}
}

// addMember adds the client to the group and starts or extends the rebalance.
func (j *joinOp) addMember(g *classicGroup, id string) {
	m := &member{id: id, instance: j.req.InstanceID, isNew: true, idUnknownToClient: j.req.MemberID == ""}
	m.update(j.client, j.req)
	if g.state == PreparingRebalance && g.inInitialDelay {
		g.newMemberAdded = true // extends the initial rebalance delay
	}
	if g.protocolType == "" || g.state == Empty {
		g.protocolType = j.req.ProtocolType
	}
	g.add(m)
	g.parkJoin(m, j.parkedJoin)
	g.rebalance("member " + id + " joined: " + j.reason())
}

// reason returns the client's reason for joining, for the log.
func (j *joinOp) reason() string {
	if j.req.Reason == nil {
		return "no reason given"
	}
	return *j.req.Reason
}

// updateMember updates m from the request and parks the request.
func (j *joinOp) updateMember(g *classicGroup, m *member) {
	// The group counts the members that support each protocol. Subtract m's old protocols, and add its new ones.
	g.countProtocols(m, -1)
	m.update(j.client, j.req)
	g.countProtocols(m, 1)
	g.parkJoin(m, j.parkedJoin)
}
