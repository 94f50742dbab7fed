package group

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/share/sharestate"
	"millrace/broker/base/cost"
	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/net/wire"
)

type (
	describedShareGroup     = kmsg.DescribeShareGroupOffsetsResponseGroup
	describedShareTopic     = kmsg.DescribeShareGroupOffsetsResponseGroupTopic
	describedSharePartition = kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition
)

// DescribeShareGroupOffsets handles the DescribeShareGroupOffsets request (key 90, versions 0-1; the lag from version 1).
// A partition that the group has not consumed, or that does not exist, has the start offset -1. As in Kafka, only a
// request for all topics has to go to the group's coordinator.
//
// A position is a group's start offset in a partition, with its leader epoch and lag. The share coordinators store the positions.
func (s *Service) DescribeShareGroupOffsets(c server.Client, req *kmsg.DescribeShareGroupOffsetsRequest, reply func(*kmsg.DescribeShareGroupOffsetsResponse)) {
	resp := req.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)

	// First build the response without positions, and collect the share partitions to look up.
	lookups := shareLookups{indexes: map[sharestate.Key]int32{}}
	countRepeat := wire.LimitRepeats[string]()
	ticket := cost.TicketOf(c.Context()) // the request's memory limit
	for _, asked := range req.Groups {
		// Null topics ask for all topics of the group. The answer can be large, so repetitions of such an entry beyond
		// wire.MaxRepeats are left out of the response.
		if asked.Topics == nil {
			if withinLimit := countRepeat(asked.GroupID); !withinLimit {
				continue
			}
		}
		out := describedShareGroup{GroupID: asked.GroupID}
		var r *refusal
		out.Topics, r = s.shareTopicsToDescribe(asked)
		if r != nil {
			out.ErrorCode, out.ErrorMessage = r.err.Code, r.message
		}
		if !ticket.Add(&out) {
			reply(resp) // the response is too large, and the dispatcher replaces it with a refusal
			return
		}
		onlyConfirmed := wire.TaggedField(&asked.UnknownTags, confirmedTag) != nil // set by mirrors (AskForConfirmedOffsets)
		for _, t := range out.Topics {
			topic := s.opts.Image().TopicByID(t.TopicID)
			for i, p := range t.Partitions {
				if topic.Partition(p.Partition) == nil {
					continue // the topic or the partition does not exist, so the entry keeps the start offset -1
				}
				key := sharestate.Key{Group: asked.GroupID, TopicID: t.TopicID, Partition: p.Partition}
				lookups.add(key, &t.Partitions[i], onlyConfirmed)
			}
		}
		resp.Groups = append(resp.Groups, out)
	}

	// Then ask the share coordinators for the positions, and fill in the slots.
	keys, slots := lookups.keys, lookups.slots // the callback does not need the map
	withLag := req.Version >= 1
	s.opts.ShareState.Positions(keys, withLag, func(positions []sharestate.Position) {
		s.fillShareSlots(slots, keys, positions)
		reply(resp)
	})
}

// shareLookups collects the positions that one response needs. A partition that is named twice is looked up once, because a
// look-up takes much more memory than its entry in the response, and only the entry counts towards the request's memory limit.
type shareLookups struct {
	keys    []sharestate.Key         // the share partitions to look up
	indexes map[sharestate.Key]int32 // the index of each key in keys
	slots   []shareSlot
}

// shareSlot is an entry of the response that waits for the position of shareLookups.keys[index].
type shareSlot struct {
	out   *describedSharePartition
	index int32
	// onlyConfirmed is set if the sender is a mirror, which copies topics and offsets to another cluster. It wants an
	// error instead of a position that may be too high; see predatesUncleanElection.
	onlyConfirmed bool
}

// add records that out needs the position of key.
func (l *shareLookups) add(key sharestate.Key, out *describedSharePartition, onlyConfirmed bool) {
	if _, repeated := l.indexes[key]; !repeated {
		l.indexes[key] = int32(len(l.keys))
		l.keys = append(l.keys, key)
	}
	l.slots = append(l.slots, shareSlot{out, l.indexes[key], onlyConfirmed})
}

// fillShareSlots writes the positions into the response. positions[i] is that of keys[i].
func (s *Service) fillShareSlots(slots []shareSlot, keys []sharestate.Key, positions []sharestate.Position) {
	for _, waiting := range slots {
		out, p := waiting.out, positions[waiting.index]
		if waiting.onlyConfirmed && predatesUncleanElection(s.opts.Image(), keys[waiting.index], p) {
			p = sharestate.Position{StartOffset: sharestate.NoOffset, Lag: -1, Err: kerr.CoordinatorLoadInProgress}
		}
		out.StartOffset, out.LeaderEpoch = p.StartOffset, p.LeaderEpoch
		out.Lag = p.Lag
		if p.Err != nil {
			out.ErrorCode, out.ErrorMessage = p.Err.Code, &p.Err.Description
		}
	}
}

// predatesUncleanElection reports whether p is a position in a queue that dates from before the partition's latest
// unclean election. A queue is a topic that deletes the records that the group has finished.
//
// The election may have truncated the log, so p may lie above new records that the group has not read. The partition's
// leader has yet to move the group back. A mirror that copied p could make its own queue delete those records.
func predatesUncleanElection(im *meta.Image, k sharestate.Key, p sharestate.Position) bool {
	t := im.TopicByID(k.TopicID)
	isQueue := t.KeepsFor(k.Group)
	if !isQueue || p.StartOffset <= 0 {
		return false
	}
	// UncleanEpoch is the leader epoch that began with the latest unclean election, or 0 if there was none.
	epoch := max(p.LeaderEpoch, 0) // an unknown epoch (-1) counts as the first
	return epoch < t.Partitions[k.Partition].UncleanEpoch
}

// shareTopicsToDescribe returns the entries of a group's response, without their positions.
func (s *Service) shareTopicsToDescribe(asked kmsg.DescribeShareGroupOffsetsRequestGroup) (topics []describedShareTopic, _ *refusal) {
	if r := ShareType.checkEnabled(s.opts.Image()); r != nil {
		return nil, r
	}
	im := s.opts.Image()
	if asked.Topics != nil {
		named := wire.MergeTopics(asked.Topics,
			func(t *kmsg.DescribeShareGroupOffsetsRequestGroupTopic) (string, *[]int32) {
				return t.Topic, &t.Partitions
			},
			func(p int32) int32 { return p })
		for _, t := range named {
			out := describedShareTopic{Topic: t.Topic, Partitions: withoutPositions(t.Partitions)}
			if topic := im.Topic(t.Topic); topic != nil {
				out.TopicID = topic.ID
			}
			topics = append(topics, out)
		}
		return topics, nil
	}
	// The request is for all topics, which only the group's coordinator knows. A group that is missing, is being deleted or
	// is not a share group has no topics, and gets no error.
	sh, base, err := s.lockGroup(asked.GroupID)
	if err != nil {
		return nil, refusalOf(err)
	}
	defer sh.Unlock()
	if g, r := membershipAs[*shareGroup](base, asked.GroupID, ShareType); r == nil {
		for id, t := range g.stored {
			if len(t.initialized) > 0 && im.TopicByID(id) != nil {
				topics = append(topics, describedShareTopic{Topic: t.name, TopicID: id, Partitions: withoutPositions(t.initialized)})
			}
		}
	}
	slices.SortFunc(topics, func(a, b describedShareTopic) int { return strings.Compare(a.Topic, b.Topic) })
	return topics, nil
}

// withoutPositions returns an entry for each partition, with -1 as its start offset and its lag.
func withoutPositions(partitions []int32) []describedSharePartition {
	out := make([]describedSharePartition, len(partitions))
	for i, p := range partitions {
		out[i] = describedSharePartition{Partition: p, StartOffset: sharestate.NoOffset, Lag: -1}
	}
	return out
}
