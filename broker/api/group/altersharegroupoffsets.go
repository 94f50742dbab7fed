package group

import (
	"slices"

	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterShareGroupOffsets handles the AlterShareGroupOffsets request (key 91, version 0). It creates the group if
// necessary. The delivery state of the named partitions is discarded.
func (s *Service) AlterShareGroupOffsets(c server.Client, req *kmsg.AlterShareGroupOffsetsRequest, reply func(*kmsg.AlterShareGroupOffsetsResponse)) {
	resp := req.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
	answer := func(r *refusal) {
		if r != nil {
			resp.ErrorCode, resp.ErrorMessage = r.err.Code, r.message
			resp.Topics = nil
		}
		reply(resp)
	}
	if field := nodeField(c, &req.UnknownTags, nodeTag); len(field) > 0 { // from the leader of a queue
		s.startShareGroup(req, field, func(err *kerr.Error) { answer(refusalOf(err)) })
		return
	}
	im := s.opts.Image()
	targets := keptTargets(im, req)
	if len(targets) == 0 {
		s.alterShareGroup(c, req, resp, answer)
		return
	}
	// In a queue, a higher start offset deletes records. The check for that blocks, so it gets its own goroutine.
	go func() {
		if r := s.checkNoSkip(im, targets); r != nil {
			answer(r)
			return
		}
		s.alterShareGroup(c, req, resp, answer)
	}()
}

func (s *Service) alterShareGroup(c server.Client, req *kmsg.AlterShareGroupOffsetsRequest, resp *kmsg.AlterShareGroupOffsetsResponse,
	done func(*refusal)) {
	administerShareGroup(s, c.User(), req.GroupID, true, func(g *shareGroup, end func(*kerr.Error)) {
		var growth int64
		for _, t := range req.Topics {
			if topic := g.image().Topic(t.Topic); topic != nil {
				growth += min(g.newStatesBytes(topic), g.statesBytes(len(t.Partitions)))
			}
		}
		if g.grow(c.User(), growth, 0) != nil {
			end(kerr.GroupMaxSizeReached)
			return
		}
		g.alterOffsets(req, resp, end)
	}, done)
}

func (g *shareGroup) alterOffsets(req *kmsg.AlterShareGroupOffsetsRequest, resp *kmsg.AlterShareGroupOffsetsResponse, end func(*kerr.Error)) {
	topics, results := g.planAlteration(req, resp)
	g.mark(groupPart | assignmentPart) // the group may be new
	if len(g.stored) > 0 {
		g.raiseEpoch() // so that the state epoch fences a leader that still has the old state
		g.setAssignmentEpoch(0)
	}
	g.setState(topics, func(err *kerr.Error) {
		if err == nil {
			for _, t := range topics {
				g.stored.complete(t.topic.ID, t.succeeded())
			}
			for out, c := range results {
				if c.err != nil {
					out.ErrorCode, out.ErrorMessage = c.err.Code, &c.err.Description
				}
			}
			g.logInfo("altered share group offsets", "topics", len(topics))
		}
		g.endWhenStored(err, end)
	})
}

type alteredSharePartition = kmsg.AlterShareGroupOffsetsResponseTopicPartition

// planAlteration adds an entry for each partition to resp. It returns the calls to make, and the call that decides the
// result of each entry that it has not refused.
func (g *shareGroup) planAlteration(req *kmsg.AlterShareGroupOffsetsRequest, resp *kmsg.AlterShareGroupOffsetsResponse) (topics []*topicCalls, results map[*alteredSharePartition]*stateCall) {
	im := g.image()
	room := g.stored.room(im)
	results = map[*alteredSharePartition]*stateCall{}
	resp.Topics = slices.Grow(resp.Topics, len(req.Topics))
	for _, asked := range req.Topics {
		out := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: asked.Topic, Partitions: make([]alteredSharePartition, len(asked.Partitions))}
		t := &topicCalls{topic: im.Topic(asked.Topic)}
		if t.topic != nil {
			out.TopicID = t.topic.ID
		}
		fits := t.topic != nil && g.stored.reserve(t.topic, &room)
		for i, p := range asked.Partitions {
			entry := &out.Partitions[i]
			entry.Partition = p.Partition
			switch {
			case t.topic.Partition(p.Partition) == nil:
				entry.ErrorCode, entry.ErrorMessage = kerr.UnknownTopicOrPartition.Code, &kerr.UnknownTopicOrPartition.Description
			case !fits:
				entry.ErrorCode, entry.ErrorMessage = kerr.PolicyViolation.Code, &kerr.PolicyViolation.Description
			default:
				results[entry] = t.add(g.id, p.Partition, p.StartOffset)
			}
		}
		if len(t.calls) > 0 {
			topics = append(topics, t)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return topics, results
}
