package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/cost"
	"millrace/net/server"
	"millrace/net/wire"
)

// allGroupOperations has a bit for each ACL operation on a group: READ 3, DELETE 6, DESCRIBE 8, DESCRIBE_CONFIGS 10 and
// ALTER_CONFIGS 11. Handlers report all of them, and package access then removes those that the client lacks.
const allGroupOperations = 1<<3 | 1<<6 | 1<<8 | 1<<10 | 1<<11

// describeEach calls describe for each name and collects the results. As in Kafka, a group that is named twice is described
// twice, but a request gets at most wire.MaxRepeats such repetitions.
//
// Each result is counted against the request's memory limit, its cost.Ticket. describeEach stops when the response is too
// large. The dispatcher then refuses the request, so the client never sees the incomplete list.
func describeEach[G any](c server.Client, names []string, describe func(name string) G) (groups []G) {
	mayDescribe := wire.LimitRepeats[string]()
	ticket := cost.TicketOf(c.Context())
	for _, name := range names {
		if !mayDescribe(name) {
			continue
		}
		g := describe(name)
		if !ticket.Add(&g) {
			break
		}
		groups = append(groups, g)
	}
	return groups
}

// DescribeGroups handles the DescribeGroups request (key 15, versions 0-6). A group that does not exist or is not a classic
// group is reported as Dead, and from version 6 also as an error.
func (s *Service) DescribeGroups(c server.Client, req *kmsg.DescribeGroupsRequest) *kmsg.DescribeGroupsResponse {
	resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
	resp.Groups = describeEach(c, req.Groups, func(name string) kmsg.DescribeGroupsResponseGroup {
		g := s.describe(req.Version, name)
		if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
			g.AuthorizedOperations = allGroupOperations
		}
		return g
	})
	return resp
}

// describe returns the entry of one group for a DescribeGroups response of the given version.
func (s *Service) describe(version int16, name string) kmsg.DescribeGroupsResponseGroup {
	out := kmsg.NewDescribeGroupsResponseGroup()
	out.Group = name
	sh, g, err := s.lockGroup(name)
	if err != nil {
		out.ErrorCode = err.Code
		return out
	}
	defer sh.Unlock()
	if g == nil || g.membership.kind() != ClassicType {
		out.State = Dead.String()
		if version >= 6 {
			message := "Group " + name + " not found."
			if g != nil {
				message = "Group " + name + " is not a classic group."
			}
			out.ErrorCode, out.ErrorMessage = kerr.GroupIDNotFound.Code, &message
		}
		return out
	}
	classic, ok := g.membership.(*classicGroup)
	if !ok {
		out.State = Empty.String() // the group has only offsets; such a group has the kind ClassicType too
		return out
	}
	classic.describe(&out)
	return out
}

// describe fills in the group's state, protocol and members.
func (g *classicGroup) describe(out *kmsg.DescribeGroupsResponseGroup) {
	out.State, out.ProtocolType = g.state.String(), g.protocolType
	stable := g.state == Stable
	if stable {
		out.Protocol = g.protocol
	}
	for _, m := range g.membersInJoinOrder() {
		x := kmsg.DescribeGroupsResponseGroupMember{MemberID: m.id, InstanceID: m.instance, ClientID: m.clientID, ClientHost: m.clientHost}
		if stable { // other states have no agreed protocol and no assignment
			x.ProtocolMetadata, x.MemberAssignment = m.metadata(g.protocol), m.assignment
		}
		out.Members = append(out.Members, x)
	}
}
