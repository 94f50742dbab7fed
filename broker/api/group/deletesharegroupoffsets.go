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
	// The first function runs under the lock, as the group's only operation on its share state. The second one gets the
	// result. The argument false says that a missing group is not created.
	administerShareGroup(s, c.User(), req.GroupID, false, func(g *shareGroup, end func(*kerr.Error)) {
		g.deleteShareOffsets(unique(names), resp, end)
	}, func(r *refusal) {
		if r != nil {
			resp.ErrorCode, resp.ErrorMessage = r.err.Code, r.message
			resp.Topics = nil
		}
		reply(resp)
	})
}

// deleteShareOffsets has the share coordinators delete the state of the topics, and adds an entry for each topic to resp.
// It calls end once g.stored, the group's list of topics with state, is written, or with the error that fails the whole
// request.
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
	g.deleteState(topics, func(calls []*topicCalls, err *kerr.Error) {
		for _, t := range calls {
			out := kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: t.topic.Name, TopicID: t.topic.ID}
			if failure := t.err(); failure != nil {
				out.ErrorCode, out.ErrorMessage = failure.Code, &failure.Description
			} else if err == nil {
				g.logInfo("deleted share group offsets", "topic", t.topic.Name)
			}
			resp.Topics = append(resp.Topics, out)
		}
		g.endWhenStored(err, end)
	})
}
