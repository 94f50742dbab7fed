package group

import (
	"millrace/broker/meta"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DeleteShareGroupOffsets handles the DeleteShareGroupOffsets request (key 92, version 0). It deletes the group's share
// state in all partitions of the named topics. The group must exist and have no members. It calls reply once.
func (s *Service) DeleteShareGroupOffsets(c server.Client, req *kmsg.DeleteShareGroupOffsetsRequest, reply func(*kmsg.DeleteShareGroupOffsetsResponse)) {
	resp := req.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse)
	var names []string
	for _, t := range req.Topics {
		names = append(names, t.Topic)
	}
	// deleteOffsets runs under the shard's lock, when no other operation on the group's share state is running.
	deleteOffsets := func(g *shareGroup, end func(*kerr.Error)) { g.deleteShareOffsets(unique(names), resp, end) }
	respond := func(r *refusal) {
		if r != nil {
			resp.ErrorCode, resp.ErrorMessage = r.err.Code, r.message
			resp.Topics = nil
		}
		reply(resp)
	}
	administerShareGroup(s, c.User(), req.GroupID, false /* create */, deleteOffsets, respond)
}

// deleteShareOffsets asks the share coordinators to delete the group's state in the named topics, and adds an entry for each
// topic to resp. The deleted topics leave g.stored, the list of the topics in which the group has state.
//
// It calls end once: with nil when the new list has been written, or else with the error that fails the whole request.
func (g *shareGroup) deleteShareOffsets(names []string, resp *kmsg.DeleteShareGroupOffsetsResponse, end func(*kerr.Error)) {
	im := g.image()
	noState := "There is no offset information to delete."
	var topics []*meta.Topic
	for _, name := range names {
		if t := im.Topic(name); t != nil && g.stored[t.ID] != nil {
			topics = append(topics, t)
		} else {
			resp.Topics = append(resp.Topics, kmsg.DeleteShareGroupOffsetsResponseTopic{
				Topic: name, ErrorCode: kerr.UnknownTopicOrPartition.Code, ErrorMessage: &noState,
			})
		}
	}
	g.deleteState(topics, func(results []*topicCalls, requestErr *kerr.Error) {
		for _, t := range results {
			out := kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: t.topic.Name, TopicID: t.topic.ID}
			if topicErr := t.err(); topicErr != nil {
				out.ErrorCode, out.ErrorMessage = topicErr.Code, &topicErr.Description
			} else if requestErr == nil {
				g.logInfo("deleted share group offsets", "topic", t.topic.Name)
			}
			resp.Topics = append(resp.Topics, out)
		}
		g.endWhenStored(requestErr, end)
	})
}
