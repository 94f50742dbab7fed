package group

import (
	"slices"

	"millrace/broker/api/group/assign"
	"millrace/broker/meta"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConsumerGroupDescribe handles the ConsumerGroupDescribe request (key 69, versions 0-1). A group of another type is
// reported as not found, and an admin client then tries DescribeGroups.
func (s *Service) ConsumerGroupDescribe(c server.Client, req *kmsg.ConsumerGroupDescribeRequest) *kmsg.ConsumerGroupDescribeResponse {
	resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	resp.Groups = describeEach(c, req.Groups, func(name string) kmsg.ConsumerGroupDescribeResponseGroup {
		out := kmsg.NewConsumerGroupDescribeResponseGroup()
		out.Group = name
		refused := describeAs(s, name, ConsumerType, func(g *consumerGroup) { g.describe(&out) })
		if refused != nil {
			out.ErrorCode, out.ErrorMessage = refused.err.Code, refused.message
		} else if req.IncludeAuthorizedOperations {
			out.AuthorizedOperations = allGroupOperations // package access later removes those that the client may not perform
		}
		return out
	})
	return resp
}

// describe fills in the group's entry of the response. The caller must hold the shard's lock.
func (g *consumerGroup) describe(out *kmsg.ConsumerGroupDescribeResponseGroup) {
	im := g.image()
	out.State = g.state().String()
	out.Epoch, out.AssignmentEpoch = g.epoch, g.assignmentEpoch
	out.AssignorName = g.assignorName(im)
	for _, m := range g.sortedMembers() {
		out.Members = append(out.Members, m.describe(im))
	}
}

// The member types of a ConsumerGroupDescribe response.
const (
	classicMemberType  = 0
	consumerMemberType = 1
)

func (m *consumerMember) describe(im *meta.Image) kmsg.ConsumerGroupDescribeResponseGroupMember {
	x := kmsg.NewConsumerGroupDescribeResponseGroupMember()
	x.MemberID, x.InstanceID = m.id, m.instance
	x.RackID = m.rack
	x.MemberEpoch = m.epoch
	x.ClientID, x.ClientHost = m.clientID, m.clientHost
	x.SubscribedTopics, x.SubscribedTopicRegex = m.topics, kmsg.StringPtr(m.regex)
	owned := slices.Concat(m.assigned, m.revoking).sorted() // the member consumes a partition until it has revoked it
	x.Assignment = describeAssignment(im, owned.assignment())
	x.TargetAssignment = describeAssignment(im, m.target)
	x.MemberType = consumerMemberType
	if m.isClassic() {
		x.MemberType = classicMemberType
	}
	return x
}

// describeAssignment converts an assignment to the form of the response, which also has the names of the topics. It leaves
// out topics that were deleted.
func describeAssignment(im *meta.Image, a assign.Assignment) (out kmsg.Assignment) {
	for _, id := range topicIDs(a) {
		if t := im.TopicByID(id); t != nil {
			out.TopicPartitions = append(out.TopicPartitions, kmsg.AssignmentTopicPartition{TopicID: id, Topic: t.Name, Partitions: a[id]})
		}
	}
	return out
}
