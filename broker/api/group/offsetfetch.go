package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/broker/base/cost"
	"millrace/net/server"
	"millrace/net/wire"
)

// OffsetFetch handles the OffsetFetch request (key 9, versions 1-10; several groups from version 8, topic IDs from
// version 10). An unknown group or partition is not an error and has offset -1. With RequireStable, a partition for which an
// open transaction has committed an offset gets UNSTABLE_OFFSET_COMMIT.
//
// A queue is a topic that deletes records once the groups in its retention.consumed.groups have consumed them. Such a group
// gets the log start offset in place of -1 (see addLogStarts).
//
// OffsetFetch calls reply once. A consumer that is given an outdated offset consumes records twice, so the reply waits for
// two things:
//
//   - The groups' earlier commits have been answered. A client may send OffsetFetch without waiting for its commit.
//   - This broker has confirmed that it is still the coordinator. A successor may have acknowledged later commits.
//
// A client's request has a cost.Ticket, which holds the memory of its response. OffsetFetch blocks for such a request,
// because a ticket may wait for memory only on the caller's goroutine. A request of another node has no ticket.
func (s *Service) OffsetFetch(c server.Client, req *kmsg.OffsetFetchRequest, reply func(*kmsg.OffsetFetchResponse)) {
	// Other nodes use this request, with a tagged field, for two purposes of their own. The leader of a queue's partition
	// asks which groups have changed their committed offsets (moves.go). A mirror, which copies topics between clusters, lists
	// the committed offsets in a topic (Listing).
	if since := nodeField(c, &req.UnknownTags, nodeTag); since != nil {
		reply(s.moves.answer(req, since))
		return
	}
	if field := nodeField(c, &req.UnknownTags, copyTag); field != nil {
		reply(s.serveListing(req, field))
		return
	}
	ticket := cost.TicketOf(c.Context())
	if ticket == nil { // a request of another node, which does not block
		s.awaitCommits(req, func(refused []*kerr.Error) { reply(s.fetchOffsets(req, refused, ticket)) })
		return
	}
	ready := make(chan []*kerr.Error, 1)
	s.awaitCommits(req, func(refused []*kerr.Error) { ready <- refused })
	reply(s.fetchOffsets(req, <-ready, ticket))
}

// awaitCommits calls done when the offsets of the request's groups may be read: each group's latest commit has been
// answered, and its shard has confirmed that this broker is still the coordinator. done gets an error or nil for each
// group, and runs without a lock.
func (s *Service) awaitCommits(req *kmsg.OffsetFetchRequest, done func(refused []*kerr.Error)) {
	// refused is indexed by position in the request. Before version 8, req.Groups is empty and there is one group.
	refused := make([]*kerr.Error, max(len(req.Groups), 1))
	waits := coordinator.NewCountdown(func() { done(refused) }) // calls the function when every Add has had its Release
	awaitGroup := func(i int, group string) {
		sh, g, err := s.lockGroup(group)
		if err != nil {
			refused[i] = err
			return
		}
		defer sh.Unlock()
		if g != nil && g.latestCommit != nil && !g.latestCommit.answered { // later commits do not delay the reply
			waits.Add()
			g.latestCommit.afterReply = append(g.latestCommit.afterReply, waits.Release)
		}
		waits.Add()
		sh.Confirm(ms(s.opts.Config.CommitTimeoutMs), func(err *kerr.Error) {
			refused[i] = err
			sh.AfterUnlock(waits.Release)
		})
	}
	if req.Version < 8 {
		awaitGroup(0, req.Group)
	} else {
		for i, g := range req.Groups {
			awaitGroup(i, g.Group)
		}
	}
	waits.Release() // the Countdown's initial count, which kept done from running before all waits had begun
}

// fetchOffsets builds the response from the offsets written so far. refused has an error or nil for each group. ticket
// may be nil, and then grants everything.
func (s *Service) fetchOffsets(req *kmsg.OffsetFetchRequest, refused []*kerr.Error, ticket *cost.Ticket) *kmsg.OffsetFetchResponse {
	resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	// If the request asks for all offsets, its size says nothing about the size of the response. So first reserve memory for
	// the largest response allowed. If the ticket refuses, here or in add, the dispatcher sends an error in place of resp.
	if asksForAllOffsets(req) && !ticket.Reserve() {
		return resp
	}
	// add completes the response for one group and charges it to the ticket. It reports whether to go on.
	add := func(out *kmsg.OffsetFetchResponseGroup) bool {
		// Only clients get log start offsets in place of missing offsets. A request without a ticket may come from the
		// leader of a queue, which must see that an offset is missing. It must not block either, and addLogStarts can.
		if ticket != nil {
			s.addLogStarts(out)
		}
		return ticket.Add(out)
	}
	if req.Version >= 8 {
		withinRepeatLimit := wire.LimitRepeats[string]() // false once the request has repeated groups too often
		for i, g := range req.Groups {
			if !withinRepeatLimit(g.Group) {
				refused[i] = kerr.InvalidRequest
			}
			out := s.fetchGroup(req, g, refused[i])
			if !add(&out) {
				break
			}
			resp.Groups = append(resp.Groups, out)
		}
		return resp
	}
	// Versions 1-7 name a single group. Answer in the form of the later versions, and convert the result.
	one := singleGroupRequest(req)
	out := s.fetchGroup(req, one, refused[0])
	if add(&out) {
		toSingleGroupResponse(resp, out, one.Topics)
	}
	return resp
}

// asksForAllOffsets reports whether the request has a group without a list of topics.
func asksForAllOffsets(req *kmsg.OffsetFetchRequest) bool {
	if req.Version < 8 {
		return req.Topics == nil
	}
	return slices.ContainsFunc(req.Groups, func(g kmsg.OffsetFetchRequestGroup) bool { return g.Topics == nil })
}

// singleGroupRequest returns the group of a request of versions 1-7 in the form of the later versions. A null topic list, which
// asks for all offsets, stays null.
func singleGroupRequest(req *kmsg.OffsetFetchRequest) kmsg.OffsetFetchRequestGroup {
	one := kmsg.NewOffsetFetchRequestGroup()
	one.Group = req.Group
	if req.Topics != nil {
		one.Topics = make([]kmsg.OffsetFetchRequestGroupTopic, 0, len(req.Topics))
	}
	for _, t := range req.Topics {
		one.Topics = append(one.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	return one
}

// toSingleGroupResponse fills in resp, in the form of versions 1-7, from the response for one group. Version 1 has no
// top-level error code, so each partition of the requested topics carries the error.
func toSingleGroupResponse(resp *kmsg.OffsetFetchResponse, g kmsg.OffsetFetchResponseGroup, requested []kmsg.OffsetFetchRequestGroupTopic) {
	resp.ErrorCode = g.ErrorCode
	if g.ErrorCode != 0 && resp.Version < 2 {
		for _, t := range requested {
			g.Topics = append(g.Topics, missingOffsets(t, g.ErrorCode))
		}
	}
	for _, t := range g.Topics {
		x := kmsg.OffsetFetchResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			x.Partitions = append(x.Partitions, kmsg.OffsetFetchResponseTopicPartition(p))
		}
		resp.Topics = append(resp.Topics, x)
	}
}

// fetchGroup builds the response for one group. A null topic list means all topics with committed offsets.
// whole is the request that req is part of. If refused is not nil, the response has only that error.
func (s *Service) fetchGroup(whole *kmsg.OffsetFetchRequest, req kmsg.OffsetFetchRequestGroup, refused *kerr.Error) kmsg.OffsetFetchResponseGroup {
	out := kmsg.OffsetFetchResponseGroup{Group: req.Group}
	if refused != nil {
		out.ErrorCode = refused.Code
		return out
	}
	sh, g, err := s.lockGroup(req.Group)
	if err != nil {
		out.ErrorCode = err.Code
		return out
	}
	defer sh.Unlock()
	if g != nil {
		if err := g.membership.checkFetch(req.MemberID, req.MemberEpoch); err != nil {
			out.ErrorCode = err.Code
			return out
		}
	}
	byID := whole.Version >= 10
	var unstable pendingOffsets // the partitions that get UNSTABLE_OFFSET_COMMIT
	if g != nil && whole.RequireStable {
		unstable = g.pendingOffsets
	}
	if req.Topics == nil {
		out.Topics = g.allOffsets(byID, unstable)
	} else {
		out.Topics = s.requestedOffsets(g, req, byID, unstable)
	}
	// After an unclean election, an offset may lie above records that the group has not read. A mirror must not copy such
	// an offset, and sets confirmedTag to have it hidden (AskForConfirmedOffsets).
	if wire.TaggedField(&req.UnknownTags, confirmedTag) != nil {
		g.hideUnconfirmed(s.opts.Image(), &out)
	}
	return out
}

// requestedOffsets returns an entry for each partition that req names. A partition that is in unstable gets
// UNSTABLE_OFFSET_COMMIT. With byID, req names its topics by ID. g may be nil. The caller holds the lock of the group's shard.
func (s *Service) requestedOffsets(g *group, req kmsg.OffsetFetchRequestGroup, byID bool,
	unstable pendingOffsets) (topics []kmsg.OffsetFetchResponseGroupTopic) {
	// Each committed offset in the response carries its metadata, so a request that repeats a partition could make the
	// response huge. offsetsLeft is how many more committed offsets the response may have.
	offsetsLeft := g.offsetCount() + wire.MaxRepeats
	// The leader of a queue sets logEpochTag to get each offset's lineage: the leader epoch to whose log the offset refers.
	// From the lineage it can tell whether the group may have skipped records after an unclean election (truncation.go).
	withLineage := wire.TaggedField(&req.UnknownTags, logEpochTag) != nil
	for _, t := range req.Topics {
		name, id, topicErr := resolveTopic(s.opts.Topics, byID, t.Topic, t.TopicID)
		if byID && topicErr != nil { // an unknown topic ID is an error, but an unknown name is not
			topics = append(topics, missingOffsets(t, topicErr.Code))
			continue
		}
		x := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, TopicID: t.TopicID}
		x.Partitions = make([]fetchedPartition, 0, len(t.Partitions))
		for _, p := range t.Partitions {
			o, ok := g.committed(name, id, p)
			if ok {
				offsetsLeft--
			}
			switch {
			case offsetsLeft < 0: // the request repeats partitions too often
				x.Partitions = append(x.Partitions, noOffsetEntry(p, kerr.InvalidRequest.Code))
			case unstable.has(topicPartition{name, p}):
				x.Partitions = append(x.Partitions, noOffsetEntry(p, kerr.UnstableOffsetCommit.Code))
			default:
				x.Partitions = append(x.Partitions, offsetEntry(p, o, ok))
				if withLineage {
					o.lineage.store(&x.Partitions[len(x.Partitions)-1].UnknownTags)
				}
			}
		}
		topics = append(topics, x)
	}
	return topics
}

// committed returns the committed offset of a partition. It ignores an offset committed for an earlier topic of the
// same name. g may be nil.
func (g *group) committed(topic string, id [16]byte, partition int32) (offset, bool) {
	if g == nil {
		return offset{}, false
	}
	o, ok := g.offsets[topic][partition]
	if !ok {
		return offset{}, false
	}
	bothIDsKnown := id != [16]byte{} && o.topicID != [16]byte{}
	if bothIDsKnown && o.topicID != id {
		return offset{}, false
	}
	return *o, true
}

type fetchedPartition = kmsg.OffsetFetchResponseGroupTopicPartition

// offsetEntry returns the response's entry for a partition, given the results of group.committed.
func offsetEntry(partition int32, o offset, ok bool) fetchedPartition {
	if !ok {
		return noOffsetEntry(partition, 0)
	}
	return fetchedPartition{Partition: partition, Offset: o.offset, LeaderEpoch: o.leaderEpoch, Metadata: new(o.metadata)}
}

// noOffsetEntry returns the response's entry for a partition without an offset. code is the error code, or 0 if the group has
// simply not committed an offset.
func noOffsetEntry(partition int32, code int16) fetchedPartition {
	return fetchedPartition{Partition: partition, Offset: -1, LeaderEpoch: -1, Metadata: new(""), ErrorCode: code}
}

// missingOffsets returns a topic in which every requested partition has the error code.
func missingOffsets(t kmsg.OffsetFetchRequestGroupTopic, code int16) kmsg.OffsetFetchResponseGroupTopic {
	x := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, TopicID: t.TopicID}
	for _, p := range t.Partitions {
		x.Partitions = append(x.Partitions, noOffsetEntry(p, code))
	}
	return x
}

// allOffsets returns every committed offset, sorted. A partition that is also in unstable gets UNSTABLE_OFFSET_COMMIT.
// With byID, allOffsets leaves out deleted topics, which no longer have an ID. As in Kafka, it also leaves out partitions
// that have only a pending offset. g may be nil.
func (g *group) allOffsets(byID bool, unstable pendingOffsets) []kmsg.OffsetFetchResponseGroupTopic {
	if g == nil {
		return nil
	}
	var out []kmsg.OffsetFetchResponseGroupTopic
	for _, topic := range slices.Sorted(maps.Keys(g.offsets)) {
		id, exists := g.sh.svc.opts.Topics.TopicID(topic)
		if byID && !exists {
			continue
		}
		x := kmsg.NewOffsetFetchResponseGroupTopic()
		if byID {
			x.TopicID = id
		} else {
			x.Topic = topic
		}
		for _, p := range slices.Sorted(maps.Keys(g.offsets[topic])) {
			if unstable.has(topicPartition{topic, p}) {
				x.Partitions = append(x.Partitions, noOffsetEntry(p, kerr.UnstableOffsetCommit.Code))
			} else if o, ok := g.committed(topic, id, p); ok {
				x.Partitions = append(x.Partitions, offsetEntry(p, o, ok))
			}
		}
		if len(x.Partitions) > 0 {
			out = append(out, x)
		}
	}
	return out
}
