package access

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
)

// OffsetCommit needs Read on the group and on each topic.
var OffsetCommit = rule(func(c caller, req *kmsg.OffsetCommitRequest) decision {
	refusal := c.need(read, group(req.Group))
	return eachItem(&req.Topics, func(t kmsg.OffsetCommitRequestTopic) *kerr.Error {
		if refusal != nil {
			return refusal
		}
		return c.needTopic(read, req.Version >= 10, t.Topic, t.TopicID)
	}, addCode).refusedIf(refusal)
})

// OffsetDelete needs Delete on the group and Read on each topic.
var OffsetDelete = rule(func(c caller, req *kmsg.OffsetDeleteRequest) decision {
	if err := c.need(del, group(req.Group)); err != nil {
		return refuse(func(resp *kmsg.OffsetDeleteResponse) { resp.ErrorCode = err.Code })
	}
	denied := remove(&req.Topics, func(t kmsg.OffsetDeleteRequestTopic) *kerr.Error { return c.need(read, topic(t.Topic)) })
	return amend(func(resp *kmsg.OffsetDeleteResponse) {
		if resp.ErrorCode != 0 {
			return
		}
		for _, d := range denied {
			addCode(resp, d.item, d.code)
		}
	})
})

// OffsetFetch needs Describe on each group and topic. A request for all topics lists those that the client may describe.
var OffsetFetch = rule(func(c caller, req *kmsg.OffsetFetchRequest) decision {
	if req.Version < 8 {
		return c.fetchOffsetsOfOneGroup(req)
	}
	d := eachItem(&req.Groups, func(g kmsg.OffsetFetchRequestGroup) *kerr.Error { return c.needDescribeGroup(g.Group) },
		func(resp *kmsg.OffsetFetchResponse, g kmsg.OffsetFetchRequestGroup, code int16) {
			resp.Groups = append(resp.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: code})
		})
	denied := make([][]denial[kmsg.OffsetFetchRequestGroupTopic], len(req.Groups))
	for i := range req.Groups {
		denied[i] = remove(&req.Groups[i].Topics, func(t kmsg.OffsetFetchRequestGroupTopic) *kerr.Error {
			return c.needTopic(describe, req.Version >= 10, t.Topic, t.TopicID)
		})
	}
	return after(d, func(resp *kmsg.OffsetFetchResponse) {
		for i := range resp.Groups { // in the order of the request
			g := &resp.Groups[i]
			if g.ErrorCode != 0 {
				continue
			}
			if req.Groups[i].Topics == nil {
				g.Topics = slices.DeleteFunc(g.Topics, func(t kmsg.OffsetFetchResponseGroupTopic) bool { return c.hidden(t.Topic, t.TopicID) })
			}
			for _, x := range denied[i] {
				g.Topics = append(g.Topics, kmsg.OffsetFetchResponseGroupTopic{
					Topic: x.item.Topic, TopicID: x.item.TopicID, Partitions: convert(x.item.Partitions, notFetched(x.code)),
				})
			}
		}
	})
})

// fetchOffsetsOfOneGroup decides on the versions before 8. Version 1 has no error code for the group.
func (c caller) fetchOffsetsOfOneGroup(req *kmsg.OffsetFetchRequest) decision {
	refusal := c.needDescribeGroup(req.Group)
	if refusal != nil && req.Version >= 2 {
		return refuse(func(resp *kmsg.OffsetFetchResponse) { resp.ErrorCode = refusal.Code })
	}
	denied := remove(&req.Topics, func(t kmsg.OffsetFetchRequestTopic) *kerr.Error {
		if refusal != nil {
			return refusal
		}
		return c.need(describe, topic(t.Topic))
	})
	return amend(func(resp *kmsg.OffsetFetchResponse) {
		if resp.ErrorCode != 0 && req.Version >= 2 {
			return
		}
		resp.Topics = slices.DeleteFunc(resp.Topics, func(t kmsg.OffsetFetchResponseTopic) bool { return c.hidden(t.Topic, meta.ID{}) })
		for _, x := range denied {
			out := kmsg.OffsetFetchResponseTopic{Topic: x.item.Topic}
			for _, p := range x.item.Partitions {
				out.Partitions = append(out.Partitions, kmsg.OffsetFetchResponseTopicPartition(notFetched(x.code)(p)))
			}
			resp.Topics = append(resp.Topics, out)
		}
	}).refusedIf(refusal)
}

func notFetched(code int16) func(partition int32) kmsg.OffsetFetchResponseGroupTopicPartition {
	return func(p int32) kmsg.OffsetFetchResponseGroupTopicPartition {
		return kmsg.OffsetFetchResponseGroupTopicPartition{Partition: p, Offset: -1, LeaderEpoch: -1, Metadata: new(string), ErrorCode: code}
	}
}
