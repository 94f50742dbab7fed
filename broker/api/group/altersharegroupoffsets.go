package group

import (
	"slices"

	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterShareGroupOffsets handles the AlterShareGroupOffsets request (key 91, version 0), which sets the start offsets of
// a share group that has no members. It creates the group if necessary. The delivery state of the named partitions is
// discarded.
func (s *Service) AlterShareGroupOffsets(c server.Client, req *kmsg.AlterShareGroupOffsetsRequest, reply func(*kmsg.AlterShareGroupOffsetsResponse)) {
	resp := req.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
	answer := func(r *refusal) {
		if r != nil {
			resp.ErrorCode, resp.ErrorMessage = r.err.Code, r.message
			resp.Topics = nil
		}
		reply(resp)
	}
	// With the tagged field nodeTag, which only nodes can send, the request has another meaning: the leader of a partition
	// asks for share state to be created. It does so because the state was lost, or for the share group of a queue. A queue
	// is a topic that deletes its records once they are consumed.
	if field := nodeField(c, &req.UnknownTags, nodeTag); len(field) > 0 {
		s.startShareGroup(req, field, func(err *kerr.Error) { answer(refusalOf(err)) })
		return
	}
	im := s.opts.Image()
	// A topic that names this group in retention.consumed.groups deletes the records below the group's start offset.
	// Raising the start offset there could delete unprocessed records. targets has the requested start offsets in such topics.
	targets := targetsThatDelete(im, req)
	if len(targets) == 0 {
		s.alterShareGroup(c, req, resp, answer)
		return
	}
	// checkNoSkip refuses a target that would skip unfinished records. The check blocks, so it gets its own goroutine.
	go func() {
		if r := s.checkNoSkip(im, targets); r != nil {
			answer(r)
			return
		}
		s.alterShareGroup(c, req, resp, answer)
	}()
}

// alterShareGroup makes the change as an operation of the group: under the shard's lock, after earlier operations have
// ended, and only if the group has no members. It calls done without the lock.
func (s *Service) alterShareGroup(c server.Client, req *kmsg.AlterShareGroupOffsetsRequest, resp *kmsg.AlterShareGroupOffsetsResponse,
	done func(*refusal)) {
	const create = true // the group need not exist
	administerShareGroup(s, c.User(), req.GroupID, create, func(g *shareGroup, end func(*kerr.Error)) {
		// Charge the user for the share state that may be new. In each topic, that is at most the partitions that have no
		// state yet, and at most the partitions that the request names.
		var growth int64
		for _, t := range req.Topics {
			if topic := g.image().Topic(t.Topic); topic != nil {
				growth += min(g.newShareStateBytes(topic), g.shareStateBytes(len(t.Partitions)))
			}
		}
		if g.grow(c.User(), growth, 0 /* expectedBytes */) != nil {
			end(kerr.GroupMaxSizeReached)
			return
		}
		g.alterOffsets(req, resp, end)
	}, done)
}

// alterOffsets has the share coordinators replace the state of the requested partitions, and puts their errors in resp.
// It calls end after g.stored, the group's list of partitions with state, has been written, or after a write has failed.
func (g *shareGroup) alterOffsets(req *kmsg.AlterShareGroupOffsetsRequest, resp *kmsg.AlterShareGroupOffsetsResponse, end func(*kerr.Error)) {
	topics, results := g.planAlteration(req, resp)
	g.mark(groupPart | assignmentPart) // the group may be new, and then its own records must be written too
	if len(g.stored) > 0 {             // some partition already has state
		// The group epoch becomes the state epoch of the new state. Raising it fences a partition leader that still has
		// the old state.
		g.raiseEpoch()
		// The group has no members, so the assignment epoch follows at once. With an assignment time of 0, the next
		// assignment need not wait for the assignment interval.
		g.setAssignmentEpoch(0 /* atMs */)
	}
	g.setState(topics, func(err *kerr.Error) {
		if err == nil {
			// List the partitions that now have state, and report the errors of the others.
			for _, t := range topics {
				g.stored.markInitialized(t.topic.ID, t.partitionsWithoutError())
			}
			for entry, call := range results {
				if call.err != nil {
					entry.ErrorCode, entry.ErrorMessage = call.err.Code, &call.err.Description
				}
			}
			g.logInfo("altered share group offsets", "topics", len(topics))
		}
		g.endWhenStored(err, end)
	})
}

// alteredSharePartition is the entry of one partition in the response.
type alteredSharePartition = kmsg.AlterShareGroupOffsetsResponseTopicPartition

// planAlteration adds an entry for each requested partition to resp, and sets the error of those that it refuses. For the
// others, it returns the calls to make to the share coordinators, by topic. results maps each of their entries in resp to
// its call.
func (g *shareGroup) planAlteration(req *kmsg.AlterShareGroupOffsetsRequest, resp *kmsg.AlterShareGroupOffsetsResponse) (
	topics []*topicCalls, results map[*alteredSharePartition]*stateCall,
) {
	im := g.image()
	// g.stored is written as a single record, whose size is limited. A topic that does not fit in the rest is refused.
	roomBytes := g.stored.freeBytes(im)
	results = map[*alteredSharePartition]*stateCall{}
	resp.Topics = slices.Grow(resp.Topics, len(req.Topics))
	for _, asked := range req.Topics {
		out := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: asked.Topic, Partitions: make([]alteredSharePartition, len(asked.Partitions))}
		t := &topicCalls{topic: im.Topic(asked.Topic)}
		fits := false
		if t.topic != nil {
			out.TopicID = t.topic.ID
			fits = g.stored.reserve(t.topic, &roomBytes)
		}
		for i, p := range asked.Partitions {
			entry := &out.Partitions[i]
			entry.Partition = p.Partition
			switch {
			case t.topic.Partition(p.Partition) == nil: // also if t.topic is nil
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
