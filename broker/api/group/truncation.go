package group

// This file protects queues, and other topics with retention.consumed.groups, from consumers that skip records after an unclean
// election. For example, a group is at offset 100 when the election cuts the log back to 80. New records get the offsets 80 to 99.
// A consumer that does not notice continues at 100, and its next commit would make the topic delete those records unread.
//
// Each offset of a named group therefore has a log epoch: the latest leader epoch to whose log the position is known to refer. An
// offset is confirmed if its log epoch is at least the partition's UncleanEpoch. After an unclean election it stays unconfirmed until
//
//   - a commit has naming.CheckedTag and a leader epoch since the election, or
//   - a member commits after the partition's leader has moved the group back while it had no members.
//
// A leader epoch in a commit proves nothing by itself. Clients that check epochs (KIP-320) also skip records, when they start or reset.
//
// A consumer that continues from an offset beyond the log end skips records too. Such an offset gets NoLogEpoch, which lasts until one
// of the same two events. The coordinator sets NoLogEpoch at the commit (logend.go). If the topic did not name the group at that time,
// the partition's leader sets it later (Rewind.BeyondEnd).

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/wire"
)

// logEpochTag holds a lineage in an offset's record and in a partition of an OffsetFetch response.
// In a group of an OffsetFetch request, it asks for the lineages.
const logEpochTag = 10102

// confirmedTag is the tagged field of AskForConfirmedOffsets.
const confirmedTag = 10104

// NoLogEpoch is the log epoch of a position that was beyond the log end. It is below the UncleanEpoch of every partition.
const NoLogEpoch = -1

// lineage says to which log an offset refers.
type lineage struct {
	logEpoch  int32
	rewoundIn int32 // the leader epoch in which the leader has moved the stopped group back; otherwise 0 or NoLogEpoch
	origin    origin
}

// origin says whether a leader may move an offset back. The values are stored.
type origin int8

const (
	fromMember    origin = iota
	fromNonMember        // the consumer cannot be known to have stopped
	// firstAfterElection is the origin of a group's first position if the partition has had an unclean election. The group probably
	// began afterwards, and moving it back would only repeat records.
	firstAfterElection
)

func lineageOf(tags *kmsg.Tags) lineage {
	r := kbin.Reader{Src: wire.TaggedField(tags, logEpochTag)}
	return lineage{r.Int32(), r.Int32(), origin(r.Int8())}
}

func (l lineage) store(tags *kmsg.Tags) {
	if l != (lineage{}) {
		tags.Set(logEpochTag, kbin.AppendInt8(kbin.AppendInt32(kbin.AppendInt32(nil, l.logEpoch), l.rewoundIn), int8(l.origin)))
	}
}

// AskForLogEpochs asks the coordinator to add each offset's log epoch to the OffsetFetch response. LogEpoch reads it from there.
func AskForLogEpochs(g *kmsg.OffsetFetchRequestGroup) { g.UnknownTags.Set(logEpochTag, []byte{1}) }

// LogEpoch returns the log epoch in the tagged fields of an offset, or 0.
func LogEpoch(tags *kmsg.Tags) int32 { return lineageOf(tags).logEpoch }

// AskForConfirmedOffsets asks the coordinator to withhold each offset below which the group may have skipped records. tags are the
// tagged fields of a group in the request. A mirror needs this: its copy of such an offset would have no lineage, and so would make
// the mirrored queue delete the skipped records.
//
// OffsetFetch returns the log start offset in place of a withheld offset. DescribeShareGroupOffsets fails until the partition's leader
// has moved the group back. Kafka ignores the field.
func AskForConfirmedOffsets(tags *kmsg.Tags) { tags.Set(confirmedTag, []byte{1}) }

// hideUnconfirmed removes the unconfirmed offsets from a response, for addLogStarts to replace. g may be nil.
func (g *group) hideUnconfirmed(im *meta.Image, out *kmsg.OffsetFetchResponseGroup) {
	for _, listed := range out.Topics {
		t := cmp.Or(im.Topic(listed.Topic), im.TopicByID(listed.TopicID))
		if !t.KeepsFor(out.Group) {
			continue
		}
		for i, p := range listed.Partitions {
			o, exists := g.committed(t.Name, t.ID, p.Partition)
			if exists && t.Partition(p.Partition) != nil && o.logEpoch < t.Partitions[p.Partition].UncleanEpoch {
				listed.Partitions[i] = notFetched(p.Partition, p.ErrorCode)
			}
		}
	}
}

// setLineages sets the lineage of each offset of a commit, unless the commit comes from a queue's leader and checkRaise has done so.
// It fails an offset of a named group if the offset had to be compared with the log end and the partition's leader did not answer.
func (g *group) setLineages(c *commit) {
	if c.raises {
		return
	}
	im, kept := g.image(), c.offsets[:0]
	for _, o := range c.offsets {
		switch t := im.Topic(o.topicPartition.topic); {
		case t.Partition(o.partition) == nil:
		case t.KeepsFor(g.id):
			var known bool
			if o.lineage, known = g.nextLineage(c, &o, &t.Partitions[o.partition]); !known {
				c.setError(o, kerr.CoordinatorLoadInProgress) // clients retry, and keep their coordinator
				continue
			}
			// The offsets of a named group never expire, and the record version with an expiry time cannot hold a lineage.
			o.expireMs = -1
		case t.Partitions[o.partition].UncleanEpoch > 0:
			o.logEpoch = t.Partitions[o.partition].LeaderEpoch // the topic may name the group later
		}
		kept = append(kept, o)
	}
	c.offsets = kept
}

// countMarked updates g.writingMarked when the write of c begins or ends.
func (g *group) countMarked(c *commit, delta int) {
	for i := range c.offsets {
		if o := &c.offsets[i]; o.logEpoch == NoLogEpoch {
			if g.writingMarked == nil {
				g.writingMarked = map[topicPartition]int{}
			}
			g.writingMarked[o.topicPartition] += delta
		}
	}
}

// nextLineage returns the lineage of o, a named group's new offset in the partition p. known is false if the lineage depends on
// whether o is beyond the log end, and compareWithLogEnds could not find that out.
func (g *group) nextLineage(c *commit, o *commitOffset, p *meta.Partition) (next lineage, known bool) {
	stored, exists := g.committed(o.topicPartition.topic, o.topicID, o.partition)
	for _, pending := range g.pendingOffsets[o.topicPartition] {
		if pending.logEpoch == NoLogEpoch { // o may continue from there
			stored, exists = pending.offset, true
		}
	}
	if g.writingMarked[o.topicPartition] > 0 {
		stored.logEpoch, stored.rewoundIn = NoLogEpoch, NoLogEpoch
		exists = true
	}
	member := c.req.Generation >= 0
	if !member {
		next.origin = fromNonMember
	}
	checked := c.isChecked() && p.UncleanEpoch <= o.leaderEpoch && o.leaderEpoch <= p.LeaderEpoch
	wasConfirmed := stored.logEpoch >= p.UncleanEpoch
	fromMirror := c.copy != nil
	resumesAfterRewind := member && stored.rewoundIn >= p.UncleanEpoch
	switch {
	case wasConfirmed, checked, fromMirror, resumesAfterRewind:
		unchanged := stored.offset == o.offset.offset && wasConfirmed
		known = unchanged || fromMirror
		next.logEpoch = max(stored.logEpoch, p.LeaderEpoch)
	case !exists:
		next.origin = firstAfterElection
	default: // the offset stays unconfirmed
		next.logEpoch = stored.logEpoch
		next.origin = max(next.origin, stored.origin)
		next.rewoundIn = min(stored.logEpoch, 0) // 0 would confirm the next commit if there has been no unclean election
		if o.offset.offset <= stored.offset || stored.logEpoch == NoLogEpoch {
			return next, true
		}
	}
	if o.placement == beyondLog {
		next.logEpoch, next.rewoundIn = NoLogEpoch, NoLogEpoch
	}
	return next, known || o.placement != notCompared
}

// Rewind is the request of a queue's leader to move a group back to the first record that it may have skipped.
type Rewind struct {
	From        int64 // the committed offset, which must not have changed
	To          int64 // at most From
	LeaderEpoch int32 // of the record before To
	LogEpoch    int32 // the leader's epoch
	// Force moves the offset even if consumers may be running. They can commit their old position again, so that confirms nothing.
	Force bool
	// BeyondEnd means that From was beyond the log end. The offset is moved as by Force, even if it has risen, and gets NoLogEpoch.
	BeyondEnd bool
}

// NewRewindRequest returns the commit that carries out r. It fails with NON_EMPTY_GROUP if consumers may be running, or there is
// nothing to change.
func NewRewindRequest(group string, topic meta.ID, partition int32, r Rewind) *kmsg.OffsetCommitRequest {
	req := NewRaiseRequest(group, topic, partition, r.To, r.LeaderEpoch)
	field := kbin.AppendBool(kbin.AppendInt32(kbin.AppendInt64(nil, r.From), r.LogEpoch), r.Force)
	req.UnknownTags.Set(nodeTag, kbin.AppendBool(field, r.BeyondEnd))
	return req
}

// rewindOf returns the fields of a Rewind that are not those of an ordinary commit.
func rewindOf(req *kmsg.OffsetCommitRequest) (r Rewind, ok bool) {
	field := kbin.Reader{Src: wire.TaggedField(&req.UnknownTags, nodeTag)}
	r = Rewind{From: field.Int64(), LogEpoch: field.Int32(), Force: field.Bool()}
	r.BeyondEnd = len(field.Src) > 0 && field.Bool() // version 1.0.0 does not send it
	return r, field.Ok()
}

// checkRewind returns the error that rejects a Rewind, or else sets the lineage and the metadata of o, which replaces stored.
func (g *group) checkRewind(r Rewind, o *commitOffset, stored *offset) *kerr.Error {
	if r.BeyondEnd && stored.offset >= r.From && stored.logEpoch <= r.LogEpoch {
		o.metadata = ""
		o.logEpoch, o.rewoundIn = NoLogEpoch, NoLogEpoch
		return nil
	}
	if stored.offset != r.From || stored.logEpoch >= r.LogEpoch {
		return kerr.UnstableOffsetCommit
	}
	if o.offset.offset < stored.offset {
		o.metadata = "" // a client may keep offsets in the metadata too, and those would refer to the lost records
	}
	_, memberless := g.membership.(offsetsOnly)
	stopped := !memberless && stored.origin == fromMember && g.isUnused()
	changesOffsetOrLineage := o.offset.offset < stored.offset || stored.rewoundIn < r.LogEpoch
	switch {
	case stopped && changesOffsetOrLineage:
		o.rewoundIn = r.LogEpoch
	case !r.Force || stored.origin == firstAfterElection:
		return kerr.NonEmptyGroup
	}
	return nil
}
