package group

import (
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareAssignorName is Kafka's name for the only assignor of share groups.
const shareAssignorName = "simple"

// ShareGroupDescribe handles the ShareGroupDescribe request (key 77, version 1).
func (s *Service) ShareGroupDescribe(c server.Client, req *kmsg.ShareGroupDescribeRequest) *kmsg.ShareGroupDescribeResponse {
	resp := req.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
	ticket := s.ticketOf(c)
	for _, id := range limitRepeats(req.GroupIDs) {
		out := kmsg.NewShareGroupDescribeResponseGroup()
		out.GroupID = id
		if r := s.describeShareGroup(id, &out); r != nil {
			out.ErrorCode, out.ErrorMessage = r.err.Code, r.message
		} else if req.IncludeAuthorizedOperations {
			out.AuthorizedOperations = allGroupOperations
		}
		if !ticket.Add(&out) {
			break
		}
		resp.Groups = append(resp.Groups, out)
	}
	return resp
}

func (s *Service) describeShareGroup(id string, out *kmsg.ShareGroupDescribeResponseGroup) *refusal {
	if r := s.checkShareGroups(); r != nil {
		return r
	}
	return describeAs(s, id, ShareType, func(g *shareGroup) { g.describe(out) })
}

func (g *shareGroup) describe(out *kmsg.ShareGroupDescribeResponseGroup) {
	out.GroupState, out.GroupEpoch, out.AssignmentEpoch, out.Assignor = g.summary().state.String(), g.epoch, g.assignmentEpoch, shareAssignorName
	im := g.image()
	for _, m := range g.sortedMembers() {
		x := kmsg.ShareGroupDescribeResponseGroupMember{
			MemberID: m.id, RackID: m.rack, MemberEpoch: m.epoch, ClientID: m.clientID, ClientHost: m.clientHost, SubscribedTopicNames: m.topics,
		}
		for _, id := range topicIDs(m.assigned) {
			if t := im.TopicByID(id); t != nil {
				x.Assignment.TopicPartitions = append(x.Assignment.TopicPartitions,
					kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{TopicID: id, Topic: t.Name, Partitions: m.assigned[id]})
			}
		}
		out.Members = append(out.Members, x)
	}
}
