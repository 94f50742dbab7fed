package group

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/wire"
)

// A mirror copies topics, and the positions of their groups, from a source cluster. This file has the request with which a
// mirror stores those positions, and the rules for replacing a local position. copycommit.go serves the request.
//
// The file uses these terms:
//
//   - A position is a committed offset, or the start offset of a share partition.
//   - A failback turns a local topic into a mirrored one again. It first truncates the log, to remove the records that the
//     source does not have.
//   - The cut is the offset at which a failback has truncated the log.

// copyTag is the tagged field that marks the requests of a mirror, and the positions that they have stored. Kafka skips it.
const copyTag = 10101

// CopyAction is what a Copy does to each of its partitions.
type CopyAction int8

// The actions. Their values are sent between nodes.
const (
	// SetPosition stores the source's position, if StoredPosition.YieldsTo allows that.
	SetPosition CopyAction = iota
	// DeletePosition deletes a committed offset that an earlier SetPosition has stored.
	DeletePosition
	// RewindPosition moves a position back to the cut of a failback, even if the group has members.
	RewindPosition
)

// Copy is a mirror's change to the positions of one group. A partition fails with
//
//	INVALID_TOPIC_EXCEPTION      if the mirror no longer copies the topic
//	NON_EMPTY_GROUP              if the group has members
//	INCONSISTENT_GROUP_PROTOCOL  if Share does not match the type of the existing group
//	UNSTABLE_OFFSET_COMMIT       if another commit is under way, or the stored position comes from a later read of the source
//
// A partition that keeps its position for any other reason succeeds.
type Copy struct {
	Copier    string // the name of the mirror
	Group     string
	Share     bool // the group is a share group
	Action    CopyAction
	ReadMs    int64 // this cluster's time just before the mirror read the positions from the source
	Positions []CopiedPosition
}

// CopiedPosition is one partition of a Copy.
type CopiedPosition struct {
	Topic     meta.ID
	Partition int32
	Offset    int64
	Metadata  string
	// Capped means that the source's position is higher than Offset. The mirror has lowered it, because the local log does
	// not reach that far yet.
	Capped bool
	// FailbackMs is the time at which a failback made the topic a mirrored one, or 0 if there was no failback. A position
	// stored before that time refers to the log as it was before the cut.
	FailbackMs int64
	// CutEpoch, for RewindPosition, is the first leader epoch of the records after the cut.
	CutEpoch int32
}

// Request returns the request for the group's coordinator. It is an OffsetCommit that names no member. The fields that
// OffsetCommit lacks are in copyTag: those of the Copy on the request, and those of a CopiedPosition on its partition.
func (c *Copy) Request() *kmsg.OffsetCommitRequest {
	req := &kmsg.OffsetCommitRequest{Version: 10, Group: c.Group, Generation: -1}
	field := kbin.AppendCompactString(nil, c.Copier)
	field = kbin.AppendInt8(field, int8(c.Action))
	field = kbin.AppendBool(field, c.Share)
	field = kbin.AppendInt64(field, c.ReadMs)
	req.UnknownTags.Set(copyTag, field)
	for i, p := range c.Positions {
		if i == 0 || p.Topic != c.Positions[i-1].Topic {
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{TopicID: p.Topic})
		}
		// The leader epoch is sent as unknown. The source's leader epochs mean nothing here, and a consumer whose offset
		// has a higher epoch than the local partition receives no records.
		out := kmsg.OffsetCommitRequestTopicPartition{Partition: p.Partition, Offset: p.Offset, LeaderEpoch: -1, Metadata: &p.Metadata}
		if p.Capped || p.FailbackMs != 0 { // otherwise the field is left out, and its values read as zeros
			field := kbin.AppendBool(nil, p.Capped)
			field = kbin.AppendInt64(field, p.FailbackMs)
			field = kbin.AppendInt32(field, p.CutEpoch)
			out.UnknownTags.Set(copyTag, field)
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, out)
	}
	return req
}

// decodeCopy decodes the copyTag of a request. The result lacks Group and Positions, which are in the ordinary fields of
// the request. ok is false if the field is malformed or has an invalid action.
func decodeCopy(field []byte) (c Copy, ok bool) {
	r := kbin.Reader{Src: field}
	c.Copier = r.CompactString()
	c.Action = CopyAction(r.Int8())
	c.Share = r.Bool()
	c.ReadMs = r.Int64()
	validDelete := c.Action == DeletePosition && !c.Share // a share group has no committed offsets to delete
	validAction := c.Action == SetPosition || c.Action == RewindPosition || validDelete
	return c, r.Ok() && c.Copier != "" && validAction
}

// copiedPosition decodes the CopiedPosition for o, which is one of the commit's offsets. The commit must come from
// Copy.Request.
func (c *commit) copiedPosition(o commitOffset) CopiedPosition {
	// o.topicIndex and o.partitionIndex are the indexes of the partition in the request.
	r := kbin.Reader{Src: wire.TaggedField(&c.req.Topics[o.topicIndex].Partitions[o.partitionIndex].UnknownTags, copyTag)}
	return CopiedPosition{
		Topic: o.topicID, Partition: o.partition, Offset: o.offset.offset, Metadata: o.metadata,
		Capped: r.Bool(), FailbackMs: r.Int64(), CutEpoch: r.Int32(), // all zero if the partition has no copyTag
	}
}

// StoredPosition is a group's position in one partition, with the fields that a mirror needs.
type StoredPosition struct {
	Topic        meta.ID
	Partition    int32
	Offset       int64
	LeaderEpoch  int32
	MetadataHash uint64
	// Copied is set if a mirror has stored the position. StoredMs is then the ReadMs of its Copy, and otherwise the time at
	// which the position was set locally.
	Copied   bool
	StoredMs int64
}

// position returns a committed offset as a StoredPosition.
func (o *offset) position(partition int32) StoredPosition {
	return StoredPosition{
		Topic: o.topicID, Partition: partition, Offset: o.offset, LeaderEpoch: o.leaderEpoch,
		MetadataHash: hashMetadata(o.metadata), Copied: o.copied, StoredMs: o.commitMs,
	}
}

// hashMetadata returns the hash of a committed offset's metadata, or 0 if the metadata is empty.
func hashMetadata(metadata string) uint64 {
	if metadata == "" {
		return 0
	}
	return hash64([]byte(metadata))
}

// Equals reports whether p already has the offset and the metadata of c.
func (p StoredPosition) Equals(c CopiedPosition) bool {
	return p.Offset == c.Offset && p.MetadataHash == hashMetadata(c.Metadata)
}

// YieldsTo reports whether the source's position may replace the stored position p. The first case that applies decides:
//
//   - If p was stored before a failback, it is replaced.
//   - If p was set locally, it is replaced only by a higher position.
//   - If p was stored by the mirror, it is replaced, unless the source's position is both lower and Capped.
func (p StoredPosition) YieldsTo(source CopiedPosition) bool {
	switch {
	case p.StoredMs < source.FailbackMs: // p refers to the log before a failback
		return true
	case !p.Copied: // the progress of local consumers is never undone
		return source.Offset > p.Offset
	}
	// A lower offset means that the group was reset on the source, and the local position follows. A capped offset is no
	// evidence of a reset, because the source's position is higher.
	lowerOnlyByCap := source.Offset < p.Offset && source.Capped
	return !lowerOnlyByCap
}

// IsBeyond reports whether a committed offset refers to records that a failback has removed. cut comes from a Copy
// with the action RewindPosition, and its Offset is where the log was truncated.
//
// An offset above the cut refers to such records if it was stored before the failback. But a consumer that kept running
// can also commit such an offset afterwards. That commit is recognized by its leader epoch, which is below cut.CutEpoch.
func (p StoredPosition) IsBeyond(cut CopiedPosition) bool {
	storedBeforeCut := p.StoredMs < cut.FailbackMs
	hasEpochBeforeCut := p.LeaderEpoch >= 0 && p.LeaderEpoch < cut.CutEpoch
	refersToOldLog := storedBeforeCut || hasEpochBeforeCut
	return p.Offset > cut.Offset && refersToOldLog
}

// maxClockLeadMs is how far the cluster's time on another broker may be ahead of the time on this one.
const maxClockLeadMs = 5000

// isNewerThan reports whether p comes from a later read of the source than the one at readMs. A StoredMs more than
// maxClockLeadMs in the future does not count as later, because it means that the clock was set back.
func (p StoredPosition) isNewerThan(readMs, nowMs int64) bool {
	return p.Copied && p.StoredMs > readMs && p.StoredMs <= nowMs+maxClockLeadMs
}
