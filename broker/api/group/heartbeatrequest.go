package group

import (
	"cmp"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
	"millrace/net/server"
)

// heartbeat holds the fields that the heartbeat requests of all protocols have.
type heartbeat struct {
	client      server.Client
	group       string
	memberID    string
	epoch       int32
	instance    *string
	rack        *string
	rebalanceMs int32 // -1 if unchanged

	classicSession time.Duration // set if the request is a JoinGroup; see heartbeatMember.classicSession
}

// checkEnabled refuses the requests of a heartbeat protocol while it is turned off.
func (t Type) checkEnabled(im *meta.Image) *refusal {
	const disabled = "The %s group protocol is disabled, because "
	switch {
	case t == ShareType && im.ShareVersion() == 0:
		return refuse(kerr.UnsupportedVersion, "Share groups are not enabled, because share.version is 0.")
	case t == ConsumerType && im.GroupVersion() == 0:
		return refuse(kerr.UnsupportedVersion, disabled+"the feature group.version is 0.", t)
	case t == StreamsType && im.StreamsVersion() == 0:
		return refuse(kerr.UnsupportedVersion, disabled+"the feature streams.version is 0.", t)
	case t == ConsumerType && !im.Config.Groups.ConsumerProtocol, t == StreamsType && !im.Config.Groups.StreamsProtocol:
		return refuse(kerr.UnsupportedVersion, disabled+"group.coordinator.rebalance.protocols lacks %s.", t, t)
	}
	return nil
}

// validate checks the fields without looking at the group.
func (h *heartbeat) validate() *refusal {
	for _, f := range [...]struct {
		name  string
		value *string
	}{{"MemberId", &h.memberID}, {"GroupId", &h.group}, {"InstanceId", h.instance}, {"RackId", h.rack}} {
		switch {
		case f.value == nil:
		case strings.TrimSpace(*f.value) == "":
			return refuse(kerr.InvalidRequest, "%s can't be empty.", f.name)
		case len(*f.value) > maxString:
			return refuse(kerr.InvalidRequest, "%s is longer than %d bytes.", f.name, maxString)
		}
	}
	switch {
	case h.epoch == staticLeaveEpoch && h.instance == nil:
		return refuse(kerr.InvalidRequest, "InstanceId can't be null.")
	case h.epoch < staticLeaveEpoch:
		return refuse(kerr.InvalidRequest, "MemberEpoch is invalid.")
	}
	return nil
}

// serveHeartbeat calls handle, under the lock, with the group of type t that h names. A joining member creates the
// group. done runs once, without the lock, when the group's changes are written or the request has been refused.
func serveHeartbeat[G membership](s *Service, t Type, h *heartbeat, handle func(G) *refusal, done func(*refusal)) {
	sh, err := s.lockShard(h.client.User(), h.group)
	if err != nil {
		done(refusalOf(err))
		return
	}
	defer sh.Unlock()
	g := sh.groups[h.group]
	var r *refusal
	if h.epoch == joinEpoch {
		if g, r = sh.admitAs(h.client.User(), h.group, t); r == nil {
			defer g.removeIfUnused()
			r = g.prepareJoin(t, h)
		}
	}
	m, notFound := membershipAs[G](g, h.group, t)
	if r = cmp.Or(r, notFound); r != nil {
		if h.epoch == joinEpoch {
			r = sh.explainMismatch(h.client, h.group, t, r)
		}
		sh.AfterUnlock(func() { done(r) })
		return
	}
	r = handle(m)
	g.whenWritten(func(err *kerr.Error) {
		r = cmp.Or(refusalOf(err), r)
		sh.AfterUnlock(func() { done(r) })
	})
}

// prepareJoin converts a classic group to the type t, if that is allowed. As in Kafka, a share group never takes over
// the ID of a group that exists.
func (g *group) prepareJoin(t Type, h *heartbeat) *refusal {
	mayTakeID := t != ShareType || !g.persisted
	switch {
	case g.deleting, g.membership.kind() != ClassicType:
	case g.isEmpty() && mayTakeID:
		g.convert(newMembership(g, t))
	case t == ConsumerType:
		return g.membership.(*classicGroup).upgrade(h)
	}
	return nil
}

// describeAs calls describe, under the lock, with the group that must have the type t.
func describeAs[G membership](s *Service, id string, t Type, describe func(G)) *refusal {
	if r := t.checkEnabled(s.opts.Image()); r != nil {
		return r
	}
	if id == "" {
		return refusalOf(kerr.InvalidGroupID)
	}
	sh, base, err := s.lockGroup(id)
	if err != nil {
		return refusalOf(err)
	}
	defer sh.Unlock()
	g, r := membershipAs[G](base, id, t)
	if r == nil {
		describe(g)
	}
	return r
}

// membershipAs returns the membership of a group that must have the type t. g may be nil.
func membershipAs[G membership](g *group, id string, t Type) (m G, r *refusal) {
	if g == nil {
		name := t.String()
		return m, refuse(kerr.GroupIDNotFound, "%s group %s not found.", strings.ToUpper(name[:1])+name[1:], id)
	}
	if g.deleting {
		return m, refusalOf(kerr.CoordinatorNotAvailable)
	}
	m, ok := g.membership.(G)
	if !ok {
		return m, refuse(kerr.GroupIDNotFound, "Group %s is not a %s group.", id, t)
	}
	return m, nil
}
