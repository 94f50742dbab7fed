package access

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareGroupHeartbeat needs Read on the group and Describe on the subscribed topics.
var ShareGroupHeartbeat = rule(func(c caller, req *kmsg.ShareGroupHeartbeatRequest) decision {
	return refuseIf(c.needMember(req.GroupID, req.SubscribedTopicNames), setCode)
})

// ShareFetch and ShareAcknowledge need Read on the group. Their handlers check each topic of the session with MayConsume.
var (
	ShareFetch = rule(func(c caller, req *kmsg.ShareFetchRequest) decision {
		return refuseIf(c.need(read, group(orEmpty(req.GroupID))), setCode)
	})
	ShareAcknowledge = rule(func(c caller, req *kmsg.ShareAcknowledgeRequest) decision {
		return refuseIf(c.need(read, group(orEmpty(req.GroupID))), setCode)
	})
)

// ShareGroupDescribe needs Describe on each group, and on the topics that are assigned in it.
var ShareGroupDescribe = rule(func(c caller, req *kmsg.ShareGroupDescribeRequest) decision {
	d := eachItem(&req.GroupIDs, c.needDescribeGroup, addCode)
	return after(d, func(resp *kmsg.ShareGroupDescribeResponse) {
		for i := range resp.Groups {
			g := &resp.Groups[i]
			c.narrow(&g.AuthorizedOperations, group(g.GroupID))
			var topics []string
			for _, m := range g.Members {
				for _, t := range m.Assignment.TopicPartitions {
					topics = append(topics, t.Topic)
				}
			}
			if err := c.needEach(describe, topics); err != nil {
				out := kmsg.NewShareGroupDescribeResponseGroup()
				out.GroupID, out.ErrorCode, out.ErrorMessage = g.GroupID, err.Code, usesHiddenTopics
				*g = out
			}
		}
	})
})

// DescribeShareGroupOffsets needs Describe on each group and topic. A request for all topics lists those that the client
// may describe.
var DescribeShareGroupOffsets = rule(func(c caller, req *kmsg.DescribeShareGroupOffsetsRequest) decision {
	type (
		requestedGroup = kmsg.DescribeShareGroupOffsetsRequestGroup
		requestedTopic = kmsg.DescribeShareGroupOffsetsRequestGroupTopic
		describedTopic = kmsg.DescribeShareGroupOffsetsResponseGroupTopic
	)
	d := eachItem(&req.Groups, func(g requestedGroup) *kerr.Error { return c.needDescribeGroup(g.GroupID) }, addError)
	denied := map[string][]describedTopic{} // by group
	for i := range req.Groups {
		g := &req.Groups[i]
		topics := denied[g.GroupID] // looked up once, because the ID may have megabytes
		for _, x := range remove(&g.Topics, func(t requestedTopic) *kerr.Error { return c.need(describe, topic(t.Topic)) }) {
			out := describedTopic{Topic: x.item.Topic}
			for _, p := range x.item.Partitions {
				out.Partitions = append(out.Partitions, kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{
					Partition: p, StartOffset: -1, Lag: -1, ErrorCode: x.code,
				})
			}
			topics = append(topics, out)
		}
		denied[g.GroupID] = topics
	}
	return after(d, func(resp *kmsg.DescribeShareGroupOffsetsResponse) {
		for i := range resp.Groups {
			if g := &resp.Groups[i]; g.ErrorCode == 0 {
				g.Topics = slices.DeleteFunc(g.Topics, func(t describedTopic) bool { return c.hidden(t.Topic, t.TopicID) })
				g.Topics = append(g.Topics, denied[g.GroupID]...)
				delete(denied, g.GroupID)
			}
		}
	})
})

// AlterShareGroupOffsets needs Read on the group and on each topic.
var AlterShareGroupOffsets = rule(func(c caller, req *kmsg.AlterShareGroupOffsetsRequest) decision {
	if err := c.need(read, group(req.GroupID)); err != nil {
		return refuseIf(err, setError)
	}
	denied := remove(&req.Topics, func(t kmsg.AlterShareGroupOffsetsRequestTopic) *kerr.Error { return c.need(read, topic(t.Topic)) })
	return amend(func(resp *kmsg.AlterShareGroupOffsetsResponse) {
		if resp.ErrorCode != 0 {
			return
		}
		for _, d := range denied {
			addCode(resp, d.item, d.code)
		}
	})
})

// DeleteShareGroupOffsets needs Delete on the group and Read on each topic.
var DeleteShareGroupOffsets = rule(func(c caller, req *kmsg.DeleteShareGroupOffsetsRequest) decision {
	if err := c.need(del, group(req.GroupID)); err != nil {
		return refuseIf(err, setError)
	}
	denied := remove(&req.Topics, func(t kmsg.DeleteShareGroupOffsetsRequestTopic) *kerr.Error { return c.need(read, topic(t.Topic)) })
	return amend(func(resp *kmsg.DeleteShareGroupOffsetsResponse) {
		if resp.ErrorCode != 0 {
			return
		}
		for _, d := range denied {
			addError(resp, d.item, d.code)
		}
	})
})
