package access

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The requests of a classic group's members need Read on the group.
var (
	JoinGroup = rule(func(c caller, req *kmsg.JoinGroupRequest) decision {
		return refuseIf(c.need(read, group(req.Group)), func(resp *kmsg.JoinGroupResponse, code int16) {
			resp.ErrorCode, resp.Generation = code, -1
			if req.Version < 7 {
				resp.Protocol = new(string)
			}
		})
	})
	SyncGroup = rule(func(c caller, req *kmsg.SyncGroupRequest) decision {
		return refuseIf(c.need(read, group(req.Group)), setCode)
	})
	Heartbeat = rule(func(c caller, req *kmsg.HeartbeatRequest) decision {
		return refuseIf(c.need(read, group(req.Group)), setCode)
	})
	LeaveGroup = rule(func(c caller, req *kmsg.LeaveGroupRequest) decision {
		return refuseIf(c.need(read, group(req.Group)), setCode)
	})
)

// needMember checks for Read on a group and Describe on the topics to which a member subscribes.
func (c caller) needMember(id string, topics []string) *kerr.Error {
	if err := c.need(read, group(id)); err != nil {
		return err
	}
	return c.needEach(describe, topics)
}

// ConsumerGroupHeartbeat needs Read on the group and Describe on the subscribed topics. A regular expression matches only
// the topics that MayMatch allows.
var ConsumerGroupHeartbeat = rule(func(c caller, req *kmsg.ConsumerGroupHeartbeatRequest) decision {
	return refuseIf(c.needMember(req.Group, req.SubscribedTopicNames), setCode)
})

func (c caller) needDescribeGroup(id string) *kerr.Error { return c.need(describe, group(id)) }

// DescribeGroups needs Describe on each group.
var DescribeGroups = rule(func(c caller, req *kmsg.DescribeGroupsRequest) decision {
	d := eachItem(&req.Groups, c.needDescribeGroup, addCode)
	return after(d, func(resp *kmsg.DescribeGroupsResponse) {
		for i := range resp.Groups {
			c.narrow(&resp.Groups[i].AuthorizedOperations, group(resp.Groups[i].Group))
		}
	})
})

// usesHiddenTopics is the message for a group whose description would name a topic that the client may not describe.
var usesHiddenTopics = kmsg.StringPtr("The group uses topics that the client may not describe.")

// ConsumerGroupDescribe needs Describe on each group, and on the topics that are assigned in it.
var ConsumerGroupDescribe = rule(func(c caller, req *kmsg.ConsumerGroupDescribeRequest) decision {
	d := eachItem(&req.Groups, c.needDescribeGroup, addCode)
	return after(d, func(resp *kmsg.ConsumerGroupDescribeResponse) {
		for i := range resp.Groups {
			g := &resp.Groups[i]
			c.narrow(&g.AuthorizedOperations, group(g.Group))
			var topics []string
			for _, m := range g.Members {
				for _, t := range slices.Concat(m.Assignment.TopicPartitions, m.TargetAssignment.TopicPartitions) {
					topics = append(topics, t.Topic)
				}
			}
			if err := c.needEach(describe, topics); err != nil {
				out := kmsg.NewConsumerGroupDescribeResponseGroup()
				out.Group, out.ErrorCode, out.ErrorMessage = g.Group, err.Code, usesHiddenTopics
				*g = out
			}
		}
	})
})

// ListGroups lists all groups with Describe on the cluster, and otherwise those that the client may describe.
var ListGroups = rule(func(c caller, _ *kmsg.ListGroupsRequest) decision {
	if c.may(describe, cluster) {
		return serve
	}
	return amend(func(resp *kmsg.ListGroupsResponse) {
		resp.Groups = slices.DeleteFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return !c.may(describe, group(g.Group)) })
	})
})

// DeleteGroups needs Delete on each group.
var DeleteGroups = rule(func(c caller, req *kmsg.DeleteGroupsRequest) decision {
	return eachItem(&req.Groups, func(id string) *kerr.Error { return c.need(del, group(id)) }, addCode)
})
