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
	resp.Groups = describeEach(c, req.GroupIDs, func(id string) kmsg.ShareGroupDescribeResponseGroup {
		out := kmsg.NewShareGroupDescribeResponseGroup()
		out.GroupID = id
		// describeAs finds the share group, and calls the function under the shard's lock.
		if refused := describeAs(s, id, ShareType, func(g *shareGroup) { g.describe(&out) }); refused != nil {
			out.ErrorCode, out.ErrorMessage = refused.err.Code, refused.message
		} else if req.IncludeAuthorizedOperations {
			out.AuthorizedOperations = allGroupOperations // package access then removes those that the client lacks
		}
		return out
	})
	return resp
}

// describe fills in the group's state and members. The caller must hold the shard's lock.
func (g *shareGroup) describe(out *kmsg.ShareGroupDescribeResponseGroup) {
	out.GroupState = g.summary().state.String()
	out.GroupEpoch, out.AssignmentEpoch = g.epoch, g.assignmentEpoch
	out.Assignor = shareAssignorName
	im := g.image()
	for _, m := range g.sortedMembers() {
		described := kmsg.ShareGroupDescribeResponseGroupMember{
			MemberID: m.id, RackID: m.rack, MemberEpoch: m.epoch, ClientID: m.clientID, ClientHost: m.clientHost, SubscribedTopicNames: m.topics,
		}
		for _, t := range describeAssignment(im, m.assigned).TopicPartitions {
			described.Assignment.TopicPartitions = append(described.Assignment.TopicPartitions,
				kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition(t))
		}
		out.Members = append(out.Members, described)
	}
}
