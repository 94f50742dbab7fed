package group

import (
	"cmp"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
	"millrace/net/server"
)

// This file has what ConsumerGroupHeartbeat, ShareGroupHeartbeat and StreamsGroupHeartbeat have in common. Each of these
// protocols has its own group Type. The part of a group that depends on the type is called its membership.

// heartbeat holds the fields that the three requests share.
type heartbeat struct {
	client             server.Client
	group              string
	memberID           string
	epoch              int32   // the member epoch, or a special value such as joinEpoch
	instance           *string // the instance ID of a static member, or nil
	rack               *string
	rebalanceTimeoutMs int32 // the rebalance timeout, or -1 if unchanged

	// classicSessionTimeout is set only for a JoinGroup that a consumer group handles as a heartbeat. It is otherwise 0.
	classicSessionTimeout time.Duration
}

// checkEnabled returns a refusal if the protocol for groups of this type is turned off.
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
		case f.value == nil: // the instance ID and the rack are optional
		case strings.TrimSpace(*f.value) == "":
			return refuse(kerr.InvalidRequest, "%s can't be empty.", f.name)
		case len(*f.value) > maxStringBytes: // too long for a record
			return refuse(kerr.InvalidRequest, "%s is longer than %d bytes.", f.name, maxStringBytes)
		}
	}
	switch {
	case h.epoch == staticLeaveEpoch && h.instance == nil: // only a static member can leave for a restart
		return refuse(kerr.InvalidRequest, "InstanceId can't be null.")
	case h.epoch < staticLeaveEpoch: // -2 is the lowest epoch with a meaning
		return refuse(kerr.InvalidRequest, "MemberEpoch is invalid.")
	}
	return nil
}

// serveHeartbeat is the common part of the consumer, share and streams heartbeats. It calls handle, under the shard's lock,
// with the membership of the group that h names. want is the group type that the request is for, and G is the matching
// membership, such as *shareGroup for ShareType. done runs once, without the lock, when the group's changes are written or
// the request has been refused.
func serveHeartbeat[G membership](s *Service, want Type, h *heartbeat, handle func(G) *refusal, done func(*refusal)) {
	sh, err := s.lockShard(h.client.User(), h.group)
	if err != nil {
		done(refusalOf(err))
		return
	}
	defer sh.Unlock()
	g := sh.groups[h.group]
	var r *refusal

	// A joining member creates the group, or converts a classic one.
	if h.epoch == joinEpoch {
		g, r = sh.admitAs(h.client.User(), h.group, want)
		if r == nil {
			defer g.removeIfUnused() // removes a new group again if the join is refused
			r = g.prepareJoin(want, h)
		}
	}

	// The group must now exist and have the wanted type.
	typed, notFound := membershipAs[G](g, h.group, want)
	r = cmp.Or(r, notFound) // a refusal of the join takes precedence
	if r != nil {
		if h.epoch == joinEpoch {
			r = sh.explainMismatch(h.client, h.group, want, r) // logs and explains a refusal that is due to the group's type
		}
		sh.AfterUnlock(func() { done(r) })
		return
	}

	// The response may report only what is written. A failed write takes precedence over a refusal from handle.
	r = handle(typed)
	g.whenWritten(func(err *kerr.Error) {
		r = cmp.Or(refusalOf(err), r)
		sh.AfterUnlock(func() { done(r) })
	})
}

// prepareJoin converts a classic group to the wanted type, if that is allowed. A new group, and one with only offsets,
// counts as an empty classic group. As in Kafka, a share group never takes over the ID of a group that has records in the log.
//
// A nil result does not mean that the group has the wanted type. The caller checks that with membershipAs.
func (g *group) prepareJoin(want Type, h *heartbeat) *refusal {
	if g.deleting || g.membership.kind() != ClassicType {
		return nil // nothing to convert
	}
	mayTakeID := want != ShareType || !g.persisted
	switch {
	case g.isEmpty() && mayTakeID:
		g.convert(newMembership(g, want))
	case want == ConsumerType: // only the consumer protocol can take over the members of a classic group
		// The assertion holds: the other membership of ClassicType, offsetsOnly, is empty and so took the case above.
		return g.membership.(*classicGroup).upgrade(h)
	}
	return nil
}

// describeAs calls describe, under the shard's lock, with the group of the given ID. It returns a refusal instead if the
// protocol is disabled, or the group is unavailable or does not have the wanted type.
func describeAs[G membership](s *Service, id string, want Type, describe func(G)) *refusal {
	if r := want.checkEnabled(s.opts.Image()); r != nil {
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
	g, r := membershipAs[G](base, id, want)
	if r == nil {
		describe(g)
	}
	return r
}

// membershipAs returns the membership of g, or a refusal unless the group is available and has the wanted type.
// g is nil if no group has the given ID.
func membershipAs[G membership](g *group, id string, want Type) (m G, r *refusal) {
	if g == nil {
		name := want.String()
		return m, refuse(kerr.GroupIDNotFound, "%s group %s not found.", strings.ToUpper(name[:1])+name[1:], id)
	}
	if g.deleting {
		return m, refusalOf(kerr.CoordinatorNotAvailable)
	}
	m, ok := g.membership.(G)
	if !ok {
		return m, refuse(kerr.GroupIDNotFound, "Group %s is not a %s group.", id, want)
	}
	return m, nil
}
