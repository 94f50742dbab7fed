package group

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/wire"
)

// A mirror replicates topics from another cluster, its source, together with the positions of the groups that consume them.
// A position is a committed offset or, for a share group, a start offset.
//
// This file has both sides of the request with which a mirror reads the local positions, to compare them with those of its
// source. The request is an OffsetFetch whose ordinary fields are empty. The content of the request and of the response is
// entirely in the tagged field copyTag:
//
//	request:  Copier | Partitions | Groups
//	response: error code int16 | number of Partitions covered int32 | ListedGroups, up to the end of the field

// Listing is a mirror's request for the positions of a coordinator's groups in the mirrored topics. Unlike for an ordinary
// OffsetFetch, the broker does not confirm that it is still the coordinator, so the answer may be out of date.
type Listing struct {
	Copier string // the name of the mirror
	// Partitions are the partitions of __consumer_offsets whose groups are wanted. An answer covers the first one or more
	// of them, so the mirror repeats Request and Advance until none is left.
	Partitions []int32
	// Groups, unless it is empty, asks for only these groups, with their positions in all topics, mirrored or not.
	Groups []string
}

// ListedGroup is one group in the answer to a Listing.
type ListedGroup struct {
	Group             string
	Share, HasMembers bool
	// Positions has the committed offsets. For a share group it has the start offsets as they were last set (see
	// startMark). Consumers may have advanced beyond those offsets.
	Positions []StoredPosition
}

// maxListingBytes bounds an answer: once it has this size, no further partition of the offsets topic is added.
const maxListingBytes = 1 << 20

// Request returns the request to send to the coordinator, which is the leader of l.Partitions.
func (l Listing) Request() kmsg.Request {
	req := &kmsg.OffsetFetchRequest{Version: 10}
	field := appendArray(kbin.AppendCompactString(nil, l.Copier), l.Partitions, kbin.AppendInt32)
	req.UnknownTags.Set(copyTag, appendArray(field, l.Groups, kbin.AppendCompactString))
	return req
}

// Advance returns the groups in the response to Request, and removes the partitions that the response covers from l.Partitions.
func (l *Listing) Advance(resp kmsg.Response) (groups []ListedGroup, _ error) {
	r := &kbin.Reader{Src: wire.TaggedField(&resp.(*kmsg.OffsetFetchResponse).UnknownTags, copyTag)}
	code, covered := r.Int16(), int(r.Int32())
	if code != 0 {
		return nil, kerr.ErrorForCode(code)
	}
	for r.Ok() && len(r.Src) > 0 {
		// The fields are read in the order in which appendTo writes them.
		groups = append(groups, ListedGroup{
			Group: r.CompactString(), Share: r.Bool(), HasMembers: r.Bool(),
			Positions: readArray(r, func(r *kbin.Reader) StoredPosition {
				return StoredPosition{
					Topic: r.Uuid(), Partition: r.Int32(), Offset: r.Int64(), LeaderEpoch: r.Int32(),
					MetadataHash: uint64(r.Int64()), Copied: r.Bool(), StoredMs: r.Int64(),
				}
			}),
		})
	}
	if !r.Ok() || covered < 1 || covered > len(l.Partitions) {
		return nil, errors.New("the coordinator has sent a malformed list of groups")
	}
	l.Partitions = l.Partitions[covered:]
	return groups, nil
}

func (g ListedGroup) appendTo(b []byte) []byte {
	b = kbin.AppendCompactString(b, g.Group)
	b = kbin.AppendBool(b, g.Share)
	b = kbin.AppendBool(b, g.HasMembers)
	return appendArray(b, g.Positions, func(b []byte, p StoredPosition) []byte {
		b = kbin.AppendUuid(b, p.Topic)
		b = kbin.AppendInt32(b, p.Partition)
		b = kbin.AppendInt64(b, p.Offset)
		b = kbin.AppendInt32(b, p.LeaderEpoch)
		b = kbin.AppendInt64(b, int64(p.MetadataHash))
		b = kbin.AppendBool(b, p.Copied)
		return kbin.AppendInt64(b, p.StoredMs)
	})
}

// serveListing answers an OffsetFetch that Listing.Request has built. field is the value of its copyTag. If one partition
// cannot be served, the answer has that error and no groups.
func (s *Service) serveListing(req *kmsg.OffsetFetchRequest, field []byte) *kmsg.OffsetFetchResponse {
	r := &kbin.Reader{Src: field}
	l := Listing{
		Copier:     r.CompactString(),
		Partitions: readArray(r, (*kbin.Reader).Int32),
		Groups:     readArray(r, (*kbin.Reader).CompactString),
	}
	var encodedGroups []byte
	var code int16
	shards := s.Machines() // by partition of the offsets topic
	covered := 0
	for _, partition := range l.Partitions {
		covered++
		err := kerr.NotCoordinator // the answer if there is no such partition
		if i := int(partition); i >= 0 && i < len(shards) {
			encodedGroups, err = shards[i].appendListedGroups(encodedGroups, l)
		}
		if err != nil {
			encodedGroups, code = nil, err.Code
			break
		}
		if len(encodedGroups) >= maxListingBytes {
			break // the mirror asks again for the remaining partitions
		}
	}
	resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	resp.UnknownTags.Set(copyTag, append(kbin.AppendInt32(kbin.AppendInt16(nil, code), int32(covered)), encodedGroups...))
	return resp
}

// appendListedGroups appends the shard's groups that l asks for: those in l.Groups, or else all that have a position in a topic
// of the mirror.
func (sh *shard) appendListedGroups(b []byte, l Listing) ([]byte, *kerr.Error) {
	sh.Lock()
	defer sh.Unlock()
	if err := sh.Ready(); err != nil {
		return nil, err
	}
	if len(l.Groups) > 0 {
		anyTopic := func(*meta.Topic) bool { return true }
		for _, id := range l.Groups {
			if g := sh.groups[id]; g != nil {
				b = g.toListedGroup(anyTopic).appendTo(b)
			}
		}
		return b, nil
	}
	mirrored := func(t *meta.Topic) bool { return t.Config.CopiedBy == l.Copier }
	for _, g := range sh.groups {
		if listed := g.toListedGroup(mirrored); len(listed.Positions) > 0 {
			b = listed.appendTo(b)
		}
	}
	return b, nil
}

// toListedGroup returns the group with its positions in the topics for which include is true. For a view, which is a topic
// without records of its own, include is called with the topic that the view reads from.
func (g *group) toListedGroup(include func(*meta.Topic) bool) ListedGroup {
	im := g.image()
	share, isShare := g.membership.(*shareGroup)
	out := ListedGroup{Group: g.id, Share: isShare, HasMembers: !g.isUnused()}
	for name, partitions := range g.offsets {
		t := im.Topic(name)
		if t == nil || !include(im.Source(t)) {
			continue
		}
		for partition := range partitions {
			if o, ok := g.committed(name, t.ID, partition); ok {
				o.topicID = t.ID // an offset that was loaded from an old record has no topic ID
				out.Positions = append(out.Positions, o.position(partition))
			}
		}
	}
	if !isShare {
		return out
	}
	// A share group has no committed offsets. Its positions are the start offsets that were last set (marks), for the
	// partitions that have share state.
	for id, stored := range share.stored {
		if t := im.TopicByID(id); t != nil && include(t) {
			for _, partition := range stored.initialized {
				out.Positions = append(out.Positions, stored.startMarks[partition].position(id, partition))
			}
		}
	}
	return out
}
