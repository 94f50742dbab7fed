package group

import (
	"maps"
	"slices"

	"millrace/broker/api/group/streams"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// descriptionNotStored is the TopologyDescriptionStatus with which Millrace answers every request for a topology
// description, because it stores no such descriptions.
const descriptionNotStored = 1

// StreamsGroupDescribe handles the StreamsGroupDescribe request (key 89, versions 0-1).
func (s *Service) StreamsGroupDescribe(c server.Client, req *kmsg.StreamsGroupDescribeRequest) *kmsg.StreamsGroupDescribeResponse {
	resp := req.ResponseKind().(*kmsg.StreamsGroupDescribeResponse)
	resp.Groups = describeEach(c, req.Groups, func(name string) kmsg.StreamsGroupDescribeResponseGroup {
		out := kmsg.NewStreamsGroupDescribeResponseGroup()
		out.Group = name
		refused := describeAs(s, name, StreamsType, func(g *streamsGroup) { g.describe(req, &out) })
		if refused != nil { // describe was not called
			out.ErrorCode, out.ErrorMessage = refused.err.Code, refused.message
		}
		return out
	})
	return resp
}

// describe fills in the group's state, topology and members. The caller must hold the shard's lock.
func (g *streamsGroup) describe(req *kmsg.StreamsGroupDescribeRequest, out *kmsg.StreamsGroupDescribeResponseGroup) {
	out.State = g.summary().state.String()
	out.Epoch, out.AssignmentEpoch = g.epoch, g.assignmentEpoch
	out.AssignorName = new(streams.AssignorName)
	if g.topology != nil {
		out.Topology = g.currentLayout(g.image()).Describe()
	}
	if req.IncludeAuthorizedOperations {
		out.AuthorizedOperations = allGroupOperations
	}
	if req.IncludeTopologyDescription {
		out.TopologyDescriptionStatus = descriptionNotStored
	}
	for _, m := range g.sortedMembers() {
		out.Members = append(out.Members, m.describe())
	}
}

func (m *streamsMember) describe() kmsg.StreamsGroupDescribeResponseGroupMember {
	out := kmsg.StreamsGroupDescribeResponseGroupMember{
		MemberID: m.id, MemberEpoch: m.epoch, InstanceID: m.instance, RackID: m.rack, ClientID: m.clientID, ClientHost: m.clientHost,
		TopologyEpoch: m.TopologyEpoch, ProcessID: m.ProcessID, TaskOffsets: m.Offsets.List(), TaskEndOffsets: m.EndOffsets.List(),
		Assignment: m.Assigned().Describe(), TargetAssignment: m.Target.Describe(),
	}
	if e := m.Endpoint; e != nil {
		out.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{Host: e.Host, Port: e.Port}
	}
	for _, key := range slices.Sorted(maps.Keys(m.Tags)) {
		out.ClientTags = append(out.ClientTags, kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{Key: key, Value: m.Tags[key]})
	}
	return out
}
