package offsets

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/group"
	"millrace/broker/feature/mirror/source"
)

// groupsPerRequest keeps most responses below a megabyte. A batch whose response is too large is divided.
const groupsPerRequest = 200

type topicPartition struct {
	topic     string
	partition int32
}

// position is a position on the source. Only a share group has negative ones, in the partitions in which it has not begun.
type position struct {
	offset   int64
	metadata string
	// finishedBeyond is set if a share group's lag is less than the offsets from its start on. Markers can be the reason too.
	finishedBeyond bool
}

// answer has what the source has said about one group, in the topics of the round.
type answer struct {
	positions map[topicPartition]position
	err       error // the positions are incomplete
}

// answers has an entry for each group that was asked for.
type answers map[string]*answer

func newAnswer() *answer { return &answer{map[topicPartition]position{}, source.ErrMalformed} }

// begin returns the entry for a group in a response, or nil if that group was not asked for.
func (all answers) begin(id string, code int16) *answer {
	g := all[id]
	if g != nil {
		g.err = nil
		if code != kerr.GroupIDNotFound.Code { // the group is gone, or has another type
			g.err = source.CodeError(code)
		}
	}
	return g
}

// add ignores the partitions that are not part of the round. g may be nil.
func (a *attempt) add(g *answer, tp topicPartition, p position, code int16, least int64) {
	switch {
	case g == nil || tp.partition < 0 || int(tp.partition) >= len(a.Limits[tp.topic]):
	case code != 0:
		g.err = cmp.Or(g.err, source.CodeError(code))
	case p.offset >= least:
		g.positions[tp] = p
	}
}

// readGroups reads and copies the groups of one coordinator. It returns nil.
func (a *attempt) readGroups(broker int32, groups []sourceGroup) error {
	for _, share := range []bool{false, true} {
		same := slices.DeleteFunc(slices.Clone(groups), func(g sourceGroup) bool { return g.share != share })
		for batch := range slices.Chunk(same, groupsPerRequest) {
			if !a.readBatch(broker, batch, len(groups)) {
				return nil
			}
		}
	}
	return nil
}

// readBatch reports whether the broker is worth further requests. It has total groups.
func (a *attempt) readBatch(broker int32, batch []sourceGroup, total int) bool {
	var ids []string
	for _, g := range batch {
		ids = append(ids, g.id)
	}
	var all answers
	var err error
	if batch[0].share {
		all, err = a.fetchStarts(broker, ids)
	} else {
		all, err = a.fetchCommitted(broker, ids, total)
	}
	switch half := len(batch) / 2; {
	case errors.Is(err, source.ErrTooLarge) && half > 0:
		return a.readBatch(broker, batch[:half], total) && a.readBatch(broker, batch[half:], total)
	case err != nil:
		a.failedToRead(err, ids...)
		return errors.Is(err, source.ErrUnsupported)
	}
	for _, g := range batch {
		if err := all[g.id].err; err != nil {
			a.failedToRead(err, g.id)
		}
		a.copyGroup(g, all[g.id])
	}
	return true
}

// The bounds of the search for pending offsets, in partitions.
const (
	maxSearchedPerRequest = 20_000
	maxSearchedPerBroker  = 300_000
)

// fetchCommitted reads all offsets of groups. That answer omits a partition whose first offset is pending in a transaction, so a
// final round then names the partitions without an offset. If those are too many, it keeps to the topics that a group consumes.
func (a *attempt) fetchCommitted(broker int32, ids []string, total int) (answers, error) {
	var asked []kmsg.OffsetFetchRequestGroup
	for _, id := range ids {
		asked = append(asked, kmsg.OffsetFetchRequestGroup{Group: id})
	}
	all, err := a.fetchOffsets(broker, asked)
	if err != nil || a.Mode != Final {
		return all, err
	}
	partitions := 0
	for _, limits := range a.Limits {
		partitions += len(limits)
	}
	for len(ids) > 0 {
		asked = nil
		for n := 0; len(ids) > 0 && n < maxSearchedPerRequest; ids = ids[1:] {
			g := kmsg.OffsetFetchRequestGroup{Group: ids[0], Topics: a.uncommitted(all[ids[0]], total*partitions <= maxSearchedPerBroker)}
			for _, t := range g.Topics {
				n += len(t.Partitions)
			}
			if len(g.Topics) > 0 {
				asked = append(asked, g)
			}
		}
		more, err := a.fetchOffsets(broker, asked)
		if err != nil {
			return nil, err
		}
		for id, g := range more {
			maps.Copy(all[id].positions, g.positions)
			all[id].err = cmp.Or(all[id].err, g.err)
		}
	}
	return all, nil
}

// uncommitted returns the partitions in which a group has no offset.
func (a *attempt) uncommitted(g *answer, allTopics bool) (topics []kmsg.OffsetFetchRequestGroupTopic) {
	searched := a.Limits
	if !allTopics {
		searched = source.Offsets{}
		for tp := range g.positions {
			searched[tp.topic] = a.Limits[tp.topic]
		}
	}
	for name, limits := range searched {
		t := kmsg.OffsetFetchRequestGroupTopic{Topic: name}
		for i := range int32(len(limits)) {
			if _, committed := g.positions[topicPartition{name, i}]; !committed {
				t.Partitions = append(t.Partitions, i)
			}
		}
		if len(t.Partitions) > 0 {
			topics = append(topics, t)
		}
	}
	return topics
}

// fetchOffsets sends one OffsetFetch, or one for each group if the source lacks version 8.
func (a *attempt) fetchOffsets(broker int32, groups []kmsg.OffsetFetchRequestGroup) (all answers, err error) {
	if len(groups) == 0 {
		return nil, nil
	}
	err = a.Source.With(a.ctx, broker, func(conn *source.Conn) error {
		all = answers{}
		for i, g := range groups {
			all[g.Group] = newAnswer()
			group.AskForConfirmedOffsets(&groups[i].UnknownTags)
		}
		if conn.Version(kmsg.OffsetFetch) < 8 {
			return a.fetchSingly(conn, groups, all)
		}
		resp, err := conn.Do(a.ctx, &kmsg.OffsetFetchRequest{Groups: groups, RequireStable: a.Mode == Final})
		if err != nil {
			return err
		}
		for _, r := range resp.(*kmsg.OffsetFetchResponse).Groups {
			g := all.begin(r.Group, r.ErrorCode)
			for _, t := range r.Topics {
				for _, p := range t.Partitions {
					a.add(g, topicPartition{t.Topic, p.Partition}, position{offset: p.Offset, metadata: orEmpty(p.Metadata)}, p.ErrorCode, 0)
				}
			}
		}
		return nil
	})
	return all, err
}

// maxSingleBytes bounds the memory for the offsets that fetchSingly collects from several responses.
const maxSingleBytes = 16 << 20

func (a *attempt) fetchSingly(conn *source.Conn, groups []kmsg.OffsetFetchRequestGroup, all answers) error {
	size := 0
	for _, asked := range groups {
		if size > maxSingleBytes {
			return source.ErrTooLarge
		}
		req := &kmsg.OffsetFetchRequest{Group: asked.Group, RequireStable: a.Mode == Final}
		for _, t := range asked.Topics {
			req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: t.Topic, Partitions: t.Partitions})
		}
		resp, err := conn.Do(a.ctx, req)
		if err != nil {
			return err
		}
		r := resp.(*kmsg.OffsetFetchResponse)
		g := all.begin(asked.Group, r.ErrorCode)
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				a.add(g, topicPartition{t.Topic, p.Partition}, position{offset: p.Offset, metadata: orEmpty(p.Metadata)}, p.ErrorCode, 0)
				size += 64 + len(orEmpty(p.Metadata))
			}
		}
	}
	return nil
}

func (a *attempt) fetchStarts(broker int32, ids []string) (answers, error) {
	all, req := answers{}, kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	if a.Mode != Periodic {
		req.Version = 1 // adds the lag, for which the source asks its leaders
	}
	for _, id := range ids {
		asked := kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: id}
		group.AskForConfirmedOffsets(&asked.UnknownTags)
		all[id], req.Groups = newAnswer(), append(req.Groups, asked)
	}
	resp, err := source.Do[*kmsg.DescribeShareGroupOffsetsResponse](a.ctx, a.Source, broker, req)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Groups {
		g := all.begin(r.GroupID, r.ErrorCode)
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				start := position{offset: max(p.StartOffset, -1)}
				start.finishedBeyond = start.offset >= 0 && p.Lag > 0 && p.Lag < a.Limits.Of(t.Topic, p.Partition)-start.offset
				a.add(g, topicPartition{t.Topic, p.Partition}, start, p.ErrorCode, -1)
			}
		}
	}
	return all, nil
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
