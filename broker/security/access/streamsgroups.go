package access

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// StreamsGroupHeartbeat needs Read on the group and Describe on all topics of the topology. The coordinator creates
// missing internal topics under the rule of CreateTopics.
var StreamsGroupHeartbeat = rule(func(c caller, req *kmsg.StreamsGroupHeartbeatRequest) decision {
	var topics []string
	if req.Topology != nil {
		for _, s := range req.Topology.Subtopologies {
			topics = append(topics, topicsOf(s.SourceTopics, s.RepartitionSinkTopics, s.RepartitionSourceTopics, s.StateChangelogTopics)...)
		}
	}
	return refuseIf(c.needMember(req.Group, topics), func(resp *kmsg.StreamsGroupHeartbeatResponse, code int16) {
		resp.ErrorCode, resp.Status = code, []kmsg.StreamsGroupHeartbeatResponseStatus{}
	})
})

// topicsOf returns the topics of a subtopology.
func topicsOf(sources, sinks []string, repartitions, changelogs []kmsg.TopicInfo) []string {
	name := func(t kmsg.TopicInfo) string { return t.Topic }
	return slices.Concat(sources, sinks, convert(repartitions, name), convert(changelogs, name))
}

// StreamsGroupTopologyDescriptionUpdate needs Read on the group.
var StreamsGroupTopologyDescriptionUpdate = rule(func(c caller, req *kmsg.StreamsGroupTopologyDescriptionUpdateRequest) decision {
	return refuseIf(c.need(read, group(req.Group)), setCode)
})

// StreamsGroupDescribe needs Describe on each group, and on all topics of its topology.
var StreamsGroupDescribe = rule(func(c caller, req *kmsg.StreamsGroupDescribeRequest) decision {
	d := eachItem(&req.Groups, c.needDescribeGroup, addCode)
	return after(d, func(resp *kmsg.StreamsGroupDescribeResponse) {
		for i := range resp.Groups {
			g := &resp.Groups[i]
			c.narrow(&g.AuthorizedOperations, group(g.Group))
			if g.Topology == nil {
				continue
			}
			var topics []string
			for _, s := range g.Topology.Subtopologies {
				topics = append(topics, topicsOf(s.SourceTopics, s.RepartitionSinkTopics, s.RepartitionSourceTopics, s.StateChangelogTopics)...)
			}
			if err := c.needEach(describe, topics); err != nil {
				out := kmsg.NewStreamsGroupDescribeResponseGroup()
				out.Group, out.ErrorCode, out.ErrorMessage = g.Group, err.Code, usesHiddenTopics
				*g = out
			}
		}
	})
})
