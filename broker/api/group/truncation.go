package group

// The topic config retention.consumed.groups lists groups, which are called the topic's named groups. The topic deletes
// the records that its named groups have consumed. A queue is such a topic. This file keeps these topics from deleting
// records that a group has skipped. For example:
//
//  1. A group is at offset 100 when an unclean election cuts the log back to 80.
//  2. New records get the offsets 80 to 99.
//  3. A consumer does not notice, and continues at 100. Its next commit would make the topic delete 80 to 99 unread.
//
// Two leader epochs detect this:
//
//   - Each committed offset of a named group has a log epoch: the latest leader epoch to whose log the offset is known
//     to refer.
//   - Each partition has an UncleanEpoch: the leader epoch that began with its latest unclean election, or 0.
//
// An offset is confirmed if its log epoch is at least the UncleanEpoch. Below an unconfirmed offset, the partition's
// leader keeps the records that the group may have skipped, and tries to move the group back to them (Rewind).
//
// In the example, let the election begin leader epoch 5. Offset 100 was committed in epoch 4, so its log epoch is 4, and it is
// now unconfirmed. A commit of 120 inherits the log epoch 4, so the records from 80 on stay. Once the group has no members, the
// leader moves it back to 80. The next commit of a member gets the log epoch 5, and deletion continues.
//
// The leader epoch in an ordinary commit confirms nothing, because even clients that check epochs (KIP-320) skip records when
// they start or reset. After an unconfirmed offset, only these commits are confirmed:
//
//   - A checked commit. It has naming.CheckedTag, with which Millrace's own tools mark the offsets that they chose on
//     purpose, and its leader epoch is at least the UncleanEpoch.
//   - A member's commit after the partition's leader has moved the group back while the group had no members.
//   - The commit of a mirror, which copies a topic and its groups' offsets from another cluster.
//
// A consumer also skips records if it continues from an offset beyond the log end. Such an offset gets the log epoch
// NoLogEpoch, and so is unconfirmed even without an election. The coordinator sets NoLogEpoch at the commit (logend.go).
// If the topic names the group only after the commit, the partition's leader sets it (Rewind.BeyondEnd).
//
// This file is the coordinator's side. setLineages decides the log epochs of a commit, checkRewind accepts or refuses a
// Rewind, and hideUnconfirmed withholds unconfirmed offsets from a mirror that reads from this cluster.

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/wire"
)

// logEpochTag is the tagged field that holds an offset's lineage (see below), both in the offset's record and in a partition
// of an OffsetFetch response. In a group of an OffsetFetch request, the same tag asks for the lineages.
const logEpochTag = 10102

// confirmedTag is the tagged field that AskForConfirmedOffsets sets in a request.
const confirmedTag = 10104

// NoLogEpoch is the log epoch of a position that was beyond the log end. It is below the UncleanEpoch of every partition.
const NoLogEpoch = -1

// lineage is stored with a committed offset. It says to which leader's log the offset refers, and how it can be confirmed.
type lineage struct {
	logEpoch int32 // the latest leader epoch to whose log the offset is known to refer, or NoLogEpoch
	// rewindEpoch is the leader epoch in which the partition's leader moved the group back while the group was stopped. The
	// next commit of a member is confirmed if rewindEpoch is at least the UncleanEpoch.
	//
	// Without such a move, rewindEpoch is 0, which is below the UncleanEpoch after any unclean election. If logEpoch is
	// NoLogEpoch, the offset is unconfirmed even with an UncleanEpoch of 0, so rewindEpoch is then NoLogEpoch too.
	rewindEpoch int32
	origin      origin
}

// origin says who committed an offset, which decides whether the partition's leader may move the offset back (checkRewind).
// The values are stored, and are in the order of increasing restriction. Rewind.BeyondEnd moves an offset of any origin.
type origin int8

const (
	// fromMember may be moved back once the group has no members, because the consumer has then stopped.
	fromMember origin = iota
	// fromNonMember is moved back only with Rewind.Force, because the coordinator cannot tell whether the consumer has stopped.
	fromNonMember
	// firstAfterElection is a group's first position in a partition that has had an unclean election. Not even Rewind.Force
	// moves it back: the group probably began after the election, and would only get records again.
	firstAfterElection
)

// lineageOf decodes the lineage in tags. Without the tagged field it returns the zero lineage.
func lineageOf(tags *kmsg.Tags) lineage {
	r := kbin.Reader{Src: wire.TaggedField(tags, logEpochTag)}
	return lineage{logEpoch: r.Int32(), rewindEpoch: r.Int32(), origin: origin(r.Int8())}
}

// store sets the tagged field that lineageOf reads, unless l is the zero lineage.
func (l lineage) store(tags *kmsg.Tags) {
	if l != (lineage{}) {
		tags.Set(logEpochTag, kbin.AppendInt8(kbin.AppendInt32(kbin.AppendInt32(nil, l.logEpoch), l.rewindEpoch), int8(l.origin)))
	}
}

// AskForLogEpochs asks the coordinator to add each offset's log epoch to the OffsetFetch response, for LogEpoch to read.
func AskForLogEpochs(g *kmsg.OffsetFetchRequestGroup) { g.UnknownTags.Set(logEpochTag, []byte{1}) }

// LogEpoch returns the log epoch in the tagged fields of an offset, or 0.
func LogEpoch(tags *kmsg.Tags) int32 { return lineageOf(tags).logEpoch }

// AskForConfirmedOffsets asks the coordinator to withhold each offset below which the group may have skipped records. tags
// are the tagged fields of a group in the request. A mirror needs this: its copy of such an offset would have no lineage, and
// so would make the mirrored queue delete the skipped records.
//
// OffsetFetch returns the log start offset in place of a withheld offset. DescribeShareGroupOffsets fails until the
// partition's leader has moved the group back. Kafka ignores the field.
func AskForConfirmedOffsets(tags *kmsg.Tags) { tags.Set(confirmedTag, []byte{1}) }

// hideUnconfirmed serves AskForConfirmedOffsets. It makes each unconfirmed offset in an OffsetFetch response look as if the
// group had not committed it. addLogStarts later replaces such missing offsets by the log start offset. g may be nil.
func (g *group) hideUnconfirmed(im *meta.Image, out *kmsg.OffsetFetchResponseGroup) {
	for _, listed := range out.Topics {
		t := cmp.Or(im.Topic(listed.Topic), im.TopicByID(listed.TopicID))
		if !t.KeepsFor(out.Group) { // the topic does not name the group
			continue
		}
		for i, p := range listed.Partitions {
			o, exists := g.committed(t.Name, t.ID, p.Partition)
			if exists && t.Partition(p.Partition) != nil && o.logEpoch < t.Partitions[p.Partition].UncleanEpoch {
				listed.Partitions[i] = noOffsetEntry(p.Partition, p.ErrorCode)
			}
		}
	}
}

// setLineages sets the lineage of each offset of a commit. If the lineage of an offset depends on the log end, and the
// partition's leader has not reported the log end, the offset gets an error and is removed from the commit.
func (g *group) setLineages(c *commit) {
	if c.fromQueueLeader { // a queue's leader moves the group forward or back, and checkLeaderCommit has set the lineages
		return
	}
	im, kept := g.image(), c.offsets[:0]
	for _, o := range c.offsets {
		switch t := im.Topic(o.topicPartition.topic); {
		case t.Partition(o.partition) == nil: // the partition is not in the metadata, so the offset gets no lineage
		case t.KeepsFor(g.id): // g is a named group of the topic
			var known bool
			o.lineage, known = g.nextLineage(c, &o, &t.Partitions[o.partition])
			if !known {
				c.setError(o, kerr.CoordinatorLoadInProgress) // clients retry, and keep their coordinator
				continue
			}
			// The offsets of a named group never expire, and the record version with an expiry time cannot hold a lineage.
			const noExpiry = -1
			o.expireMs = noExpiry
		case t.Partitions[o.partition].UncleanEpoch > 0:
			// The topic may name the group later. With the log epoch 0, the offset would then count as unconfirmed.
			o.logEpoch = t.Partitions[o.partition].LeaderEpoch
		}
		kept = append(kept, o)
	}
	c.offsets = kept
}

// countMarked updates g.markedInFlight, which counts for each partition the offsets that are marked with NoLogEpoch and are
// being written. delta is 1 when the write of the commit begins, and -1 when it ends.
func (g *group) countMarked(c *commit, delta int) {
	for i := range c.offsets {
		if o := &c.offsets[i]; o.logEpoch == NoLogEpoch {
			if g.markedInFlight == nil {
				g.markedInFlight = map[topicPartition]int{}
			}
			g.markedInFlight[o.topicPartition] += delta
		}
	}
}

// previousOffset returns the offset that precedes the new offset o, and whose lineage o may inherit. That is the committed
// offset, unless an offset with NoLogEpoch is pending in a transaction or is being written. The consumer has then continued
// from beyond the log end, and the result has NoLogEpoch.
func (g *group) previousOffset(o *commitOffset) (stored offset, exists bool) {
	stored, exists = g.committed(o.topicPartition.topic, o.topicID, o.partition)
	for _, pending := range g.pendingOffsets[o.topicPartition] {
		if pending.logEpoch == NoLogEpoch {
			stored, exists = pending.offset, true
		}
	}
	if g.markedInFlight[o.topicPartition] > 0 {
		stored.logEpoch, stored.rewindEpoch = NoLogEpoch, NoLogEpoch
		exists = true
	}
	return stored, exists
}

// nextLineage returns the lineage of o, a named group's new offset in the partition p. It takes two steps:
//
//  1. Derive the lineage from the previous offset and the kind of commit, assuming that o is within the log.
//  2. Set NoLogEpoch if o is beyond the log end instead. compareWithLogEnds has put that answer into o.placement.
//
// known is false if step 2 needs the answer, and the partition's leader has not given it.
func (g *group) nextLineage(c *commit, o *commitOffset, p *meta.Partition) (next lineage, known bool) {
	stored, exists := g.previousOffset(o)

	// Step 1. The comment at the top of the file explains the commits that are confirmed.
	isMember := c.req.Generation >= 0 // a client that is not a member commits with the generation -1
	if !isMember {
		next.origin = fromNonMember
	}
	checked := c.hasCheckedTag() && p.UncleanEpoch <= o.leaderEpoch && o.leaderEpoch <= p.LeaderEpoch
	wasConfirmed := stored.logEpoch >= p.UncleanEpoch
	fromMirror := c.copy != nil
	resumesAfterRewind := isMember && stored.rewindEpoch >= p.UncleanEpoch
	knownWithoutLogEnd := false
	switch {
	case wasConfirmed, checked, fromMirror, resumesAfterRewind:
		next.logEpoch = max(stored.logEpoch, p.LeaderEpoch) // confirmed
		repeatsConfirmed := stored.offset == o.offset.offset && wasConfirmed
		knownWithoutLogEnd = repeatsConfirmed || fromMirror // a mirror's offsets are always within the log
	case !exists:
		// The group's first offset keeps the log epoch 0, and is unconfirmed. This case arises only after an unclean
		// election: with an UncleanEpoch of 0, a missing offset counts as wasConfirmed.
		next.origin = firstAfterElection
	default: // the offset stays unconfirmed
		next.logEpoch = stored.logEpoch
		next.origin = max(next.origin, stored.origin)
		// Reset rewindEpoch to a value that confirms nothing: NoLogEpoch if that is the log epoch, and otherwise 0.
		next.rewindEpoch = min(stored.logEpoch, 0)
		// The log end does not matter if the offset has not risen, or has NoLogEpoch already.
		if o.offset.offset <= stored.offset || stored.logEpoch == NoLogEpoch {
			return next, true
		}
	}

	// Step 2.
	if o.placement == beyondLog {
		next.logEpoch, next.rewindEpoch = NoLogEpoch, NoLogEpoch
	}
	compared := o.placement != notCompared
	return next, compared || knownWithoutLogEnd
}

// Rewind is the request of a queue's leader to move a group back to the first record that it may have skipped.
type Rewind struct {
	From        int64 // the committed offset, which must not have changed
	To          int64 // at most From
	LeaderEpoch int32 // of the record before To
	LogEpoch    int32 // the current leader epoch of the partition
	// Force moves the offset even if consumers may be running. They can commit their old position again, so such a move
	// does not let their next commit confirm the offset.
	Force bool
	// BeyondEnd means that From was beyond the log end. The offset is then moved even if consumers may be running or have
	// committed a higher offset than From, and it gets NoLogEpoch.
	BeyondEnd bool
}

// NewRewindRequest returns the commit that carries out r. The coordinator refuses the commit with NON_EMPTY_GROUP if consumers
// may be running or there is nothing to change, except as r.Force and r.BeyondEnd allow.
func NewRewindRequest(group string, topic meta.ID, partition int32, r Rewind) *kmsg.OffsetCommitRequest {
	// NewRaiseRequest builds the commit with which a queue's leader moves a group forward. A Rewind is the same commit, with
	// From, LogEpoch, Force and BeyondEnd in the tagged field nodeTag.
	req := NewRaiseRequest(group, topic, partition, r.To, r.LeaderEpoch)
	field := kbin.AppendBool(kbin.AppendInt32(kbin.AppendInt64(nil, r.From), r.LogEpoch), r.Force)
	req.UnknownTags.Set(nodeTag, kbin.AppendBool(field, r.BeyondEnd))
	return req
}

// rewindOf decodes the tagged field that NewRewindRequest has set. ok is false if req is not a Rewind. r.To and
// r.LeaderEpoch are not set, because they are the offset and the leader epoch of the commit itself.
func rewindOf(req *kmsg.OffsetCommitRequest) (r Rewind, ok bool) {
	field := kbin.Reader{Src: wire.TaggedField(&req.UnknownTags, nodeTag)}
	r = Rewind{From: field.Int64(), LogEpoch: field.Int32(), Force: field.Bool()}
	r.BeyondEnd = len(field.Src) > 0 && field.Bool() // Millrace 1.0.0 does not send it
	return r, field.Ok()
}

// checkRewind returns the error that rejects a Rewind, or else sets the lineage and the metadata of o. o is the new offset,
// r.To, and stored is the committed offset that it replaces.
func (g *group) checkRewind(r Rewind, o *commitOffset, stored *offset) *kerr.Error {
	// A rewind from beyond the log end is accepted whether or not consumers are running, provided that the group has not
	// gone back since, and that its offset does not refer to a later leader's log.
	if r.BeyondEnd && stored.offset >= r.From && stored.logEpoch <= r.LogEpoch {
		o.metadata = ""
		o.logEpoch, o.rewindEpoch = NoLogEpoch, NoLogEpoch
		return nil
	}
	// The request is out of date if the group has moved, or if its offset already refers to this leader's log or a later
	// one.
	if stored.offset != r.From || stored.logEpoch >= r.LogEpoch {
		return kerr.UnstableOffsetCommit
	}
	if o.offset.offset < stored.offset {
		o.metadata = "" // a client may keep offsets in the metadata too, and those would refer to the lost records
	}
	// The consumers are known to have stopped only if they were members, and the group now has none and expects none. A
	// group of the type offsetsOnly never has members, so it tells nothing about its consumers.
	_, neverHasMembers := g.membership.(offsetsOnly)
	stopped := !neverHasMembers && stored.origin == fromMember && g.isUnused()
	changesOffsetOrLineage := o.offset.offset < stored.offset || stored.rewindEpoch < r.LogEpoch
	if stopped && changesOffsetOrLineage {
		o.rewindEpoch = r.LogEpoch // the next commit of a member confirms the offset
		return nil
	}
	if r.Force && stored.origin != firstAfterElection {
		return nil // rewindEpoch does not rise, so this move does not let the next commit confirm the offset
	}
	return kerr.NonEmptyGroup
}
