package group

// After an unclean election, new records get the offsets of lost ones. A consumer that does not notice skips them, and its
// commits would make a topic with retention.consumed.groups delete them. The offset of a named group therefore has a log epoch:
// the latest leader epoch to whose log the group's position is known to refer. It stays below the epoch of an unclean election until
//
//   - a commit has a leader epoch since the election, which shows that the client checks leader epochs (KIP-320), or
//   - the partition's leader has moved the group back while it was stopped.

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/wire"
)

// logEpochTag holds a log epoch in an offset's record, and in a partition of an OffsetFetch response. In a group of the request, it asks for those.
const logEpochTag = 10102

// AskForLogEpochs makes the partitions of the response have what LogEpoch reads.
func AskForLogEpochs(g *kmsg.OffsetFetchRequestGroup) { g.UnknownTags.Set(logEpochTag, []byte{1}) }

// LogEpoch returns the log epoch in the tagged fields of an offset, or 0.
func LogEpoch(tags *kmsg.Tags) int32 {
	return (&kbin.Reader{Src: wire.TaggedField(tags, logEpochTag)}).Int32()
}

func setLogEpoch(tags *kmsg.Tags, epoch int32) {
	if epoch != 0 {
		tags.Set(logEpochTag, kbin.AppendInt32(nil, epoch))
	}
}

// setLogEpochs completes the offsets of a commit, except those of a leader, which checkRaise completes.
func (g *group) setLogEpochs(c *commit) {
	if c.raises || g.sh.svc.opts.Image == nil {
		return
	}
	im := g.sh.svc.opts.Image()
	for i := range c.offsets {
		o := &c.offsets[i]
		t := im.Topic(o.topicPartition.topic)
		if t == nil || int(o.partition) >= len(t.Partitions) {
			continue
		}
		p, named := &t.Partitions[o.partition], namesGroup(t, g.id)
		if !named && p.UncleanEpoch == 0 {
			continue
		}
		stored, _ := g.committed(t.Name, o.topicID, o.partition)
		o.logEpoch = stored.logEpoch
		noticed := p.UncleanEpoch <= o.leaderEpoch && o.leaderEpoch <= p.LeaderEpoch
		if !named || c.copy != nil || noticed || stored.logEpoch >= p.UncleanEpoch {
			o.logEpoch = max(o.logEpoch, p.LeaderEpoch)
		}
		if named {
			o.expireMs = -1 // it would not apply, and a record with it has no tagged fields
		}
	}
}

// Rewind moves a group back to the first offset that an unclean election has given to a new record.
type Rewind struct {
	From        int64 // the committed offset, which must not have changed
	To          int64 // at most From
	LeaderEpoch int32 // of the record before To
	LogEpoch    int32 // the leader's epoch
	// Force moves the offset even if consumers may be running. They can commit their old position again, so the log epoch stays.
	Force bool
}

// NewRewindRequest is like NewRaiseRequest. It fails with NON_EMPTY_GROUP if the group has members, or its consumers assign
// partitions to themselves and so cannot be known to have stopped.
func NewRewindRequest(group string, topic meta.ID, partition int32, r Rewind) *kmsg.OffsetCommitRequest {
	req := NewRaiseRequest(group, topic, partition, r.To, r.LeaderEpoch)
	req.UnknownTags.Set(nodeTag, kbin.AppendBool(kbin.AppendInt32(kbin.AppendInt64(nil, r.From), r.LogEpoch), r.Force))
	return req
}

// rewindOf returns the fields of a Rewind that are not those of an ordinary commit.
func rewindOf(req *kmsg.OffsetCommitRequest) (r Rewind, ok bool) {
	field := kbin.Reader{Src: wire.TaggedField(&req.UnknownTags, nodeTag)}
	return Rewind{From: field.Int64(), LogEpoch: field.Int32(), Force: field.Bool()}, field.Ok()
}

// checkRewind completes o, which replaces stored.
func (g *group) checkRewind(r Rewind, o *commitOffset, stored *offset) *kerr.Error {
	if stored.offset != r.From || stored.logEpoch >= r.LogEpoch {
		return kerr.UnstableOffsetCommit
	}
	if o.offset.offset < stored.offset {
		o.metadata = "" // it may describe the offsets too
	}
	_, memberless := g.membership.(offsetsOnly)
	switch {
	case !memberless && g.isUnused():
		o.logEpoch = r.LogEpoch
	case !r.Force:
		return kerr.NonEmptyGroup
	}
	return nil
}
