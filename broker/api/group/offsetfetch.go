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
// version 10). An unknown group or partition is not an error and has offset -1, except in a queue (see addLogStarts).
// With RequireStable, a partition for which an open transaction has committed an offset gets UNSTABLE_OFFSET_COMMIT.
//
// It calls reply once, after the groups' earlier commits have been answered. A client may send a commit and fetch its
// offsets without waiting for the response. Given the old offset, it would consume records twice.
//
// It also confirms that this broker is still the coordinator, because a successor may have acknowledged later commits.
//
// For a client with a cost.Ticket it blocks, because the memory for the response can be awaited only on the caller's goroutine.
func (s *Service) OffsetFetch(c server.Client, req *kmsg.OffsetFetchRequest, reply func(*kmsg.OffsetFetchResponse)) {
	if since := nodeField(c, &req.UnknownTags, nodeTag); since != nil { // from the leader of a queue
		reply(s.moves.answer(req, since))
		return
	}
	if field := nodeField(c, &req.UnknownTags, copyTag); field != nil { // from a mirror
		reply(s.serveListing(req, field))
		return
	}
	ticket := cost.TicketOf(c.Context())
	if ticket == nil {
		s.awaitCommits(req, func(refused []*kerr.Error) { reply(s.fetchOffsets(req, refused, ticket)) })
		return
	}
	ready := make(chan []*kerr.Error, 1)
	s.awaitCommits(req, func(refused []*kerr.Error) { ready <- refused })
	reply(s.fetchOffsets(req, <-ready, ticket))
}

// awaitCommits calls done when the offsets of the request's groups may be read, with an error or nil for each group.
func (s *Service) awaitCommits(req *kmsg.OffsetFetchRequest, done func(refused []*kerr.Error)) {
	refused := make([]*kerr.Error, max(len(req.Groups), 1)) // by position in the request
	open := coordinator.NewCountdown(func() { done(refused) })
	wait := func(i int, group string) {
		sh, g, err := s.lockGroup(group)
		if err != nil {
			refused[i] = err
			return
		}
		defer sh.Unlock()
		if g != nil && g.latestCommit != nil && !g.latestCommit.answered { // later commits do not delay the reply
			open.Add()
			g.latestCommit.afterReply = append(g.latestCommit.afterReply, open.Release)
		}
		open.Add()
		sh.Confirm(ms(s.opts.Config.CommitTimeoutMs), func(err *kerr.Error) {
			refused[i] = err
			sh.AfterUnlock(open.Release)
		})
	}
	if req.Version < 8 {
		wait(0, req.Group)
	} else {
		for i, g := range req.Groups {
			wait(i, g.Group)
		}
	}
	open.Release()
}

// fetchOffsets builds the response from the offsets written so far. refused has an error or nil for each group.
func (s *Service) fetchOffsets(req *kmsg.OffsetFetchRequest, refused []*kerr.Error, ticket *cost.Ticket) *kmsg.OffsetFetchResponse {
	resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	if asksForAllOffsets(req) && !ticket.Reserve() {
		return resp
	}
	add := func(out *kmsg.OffsetFetchResponseGroup) bool {
		// A node's request has no ticket. The leader of a queue must see that an offset is missing, and its request must not block.
		if ticket != nil {
			s.addLogStarts(out)
		}
		return ticket.Add(out)
	}
	if req.Version >= 8 {
		mayDescribe := wire.LimitRepeats[string]()
		for i, g := range req.Groups {
			if !mayDescribe(g.Group) {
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
	one := kmsg.NewOffsetFetchRequestGroup()
	one.Group = req.Group
	if req.Topics != nil {
		one.Topics = make([]kmsg.OffsetFetchRequestGroupTopic, 0, len(req.Topics))
	}
	for _, t := range req.Topics {
		one.Topics = append(one.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	out := s.fetchGroup(req, one, refused[0])
	if add(&out) {
		flatten(resp, out, one.Topics)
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

// flatten converts the response for one group to the form of versions 1-7. Version 1 has no top-level error code, so
// each partition carries the error.
func flatten(resp *kmsg.OffsetFetchResponse, g kmsg.OffsetFetchResponseGroup, asked []kmsg.OffsetFetchRequestGroupTopic) {
	resp.ErrorCode = g.ErrorCode
	if g.ErrorCode != 0 && resp.Version < 2 {
		for _, t := range asked {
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
	var unstable pendingOffsets
	if g != nil && whole.RequireStable {
		unstable = g.pendingOffsets
	}
	if req.Topics == nil {
		out.Topics = g.allOffsets(byID, unstable)
	}
	left := g.offsetCount() + wire.MaxRepeats                               // how many more committed offsets the response may have
	withLogEpochs := wire.TaggedField(&req.UnknownTags, logEpochTag) != nil // see AskForLogEpochs
	for _, t := range req.Topics {
		name, id, missing := resolveTopic(s.opts.Topics, byID, t.Topic, t.TopicID)
		if byID && missing != nil { // an unknown name is not an error
			out.Topics = append(out.Topics, missingOffsets(t, missing.Code))
			continue
		}
		x := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, TopicID: t.TopicID}
		x.Partitions = make([]fetchedPartition, 0, len(t.Partitions))
		for _, p := range t.Partitions {
			o, ok := g.committed(name, id, p)
			if ok {
				left--
			}
			switch {
			case left < 0: // too many duplicates, each of which would add the commit's metadata
				x.Partitions = append(x.Partitions, notFetched(p, kerr.InvalidRequest.Code))
			case unstable.has(topicPartition{name, p}):
				x.Partitions = append(x.Partitions, notFetched(p, kerr.UnstableOffsetCommit.Code))
			default:
				x.Partitions = append(x.Partitions, fetched(p, o, ok))
				if withLogEpochs {
					o.lineage.store(&x.Partitions[len(x.Partitions)-1].UnknownTags)
				}
			}
		}
		out.Topics = append(out.Topics, x)
	}
	if wire.TaggedField(&req.UnknownTags, confirmedTag) != nil { // from a mirror; see AskForConfirmedOffsets
		g.hideUnconfirmed(s.opts.Image(), &out)
	}
	return out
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

func fetched(partition int32, o offset, ok bool) fetchedPartition {
	if !ok {
		return notFetched(partition, 0)
	}
	return fetchedPartition{Partition: partition, Offset: o.offset, LeaderEpoch: o.leaderEpoch, Metadata: new(o.metadata)}
}

func notFetched(partition int32, code int16) fetchedPartition {
	return fetchedPartition{Partition: partition, Offset: -1, LeaderEpoch: -1, Metadata: new(""), ErrorCode: code}
}

func missingOffsets(t kmsg.OffsetFetchRequestGroupTopic, code int16) kmsg.OffsetFetchResponseGroupTopic {
	x := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, TopicID: t.TopicID}
	for _, p := range t.Partitions {
		x.Partitions = append(x.Partitions, notFetched(p, code))
	}
	return x
}

// allOffsets returns every committed offset, sorted. With byID it leaves out deleted topics, which no longer have an
// ID. As in Kafka, it also leaves out partitions that have only a pending offset. g may be nil.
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
				x.Partitions = append(x.Partitions, notFetched(p, kerr.UnstableOffsetCommit.Code))
			} else if o, ok := g.committed(topic, id, p); ok {
				x.Partitions = append(x.Partitions, fetched(p, o, true))
			}
		}
		if len(x.Partitions) > 0 {
			out = append(out, x)
		}
	}
	return out
}
