package group

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/share/sharestate"
	"millrace/broker/meta"
)

// A mirror copies topics, and the positions of their groups, from another cluster: the source. It sends the positions to
// the coordinator in a Copy (copy.go). This file applies a Copy to a share group.
//
// The position of a share group in a partition is the start offset of its share state. The share coordinators keep that
// state, and do not know who has set it. The group therefore keeps a startMark for each mirrored partition, in the record
// that lists its partitions with state (shareGroup.stored).
//
// To move a start offset, the group replaces the partition's whole share state. decideStartOffset decides when that happens:
//
//   - A start offset that is still where the mirror has set it follows the source in both directions.
//   - A start offset that was set or moved locally only moves forward, so that the progress of local consumers is not undone.
//   - State from before a failback is always replaced.
//
// A failback turns a local topic into a mirrored one again, and truncates its log at an offset called the cut. A Copy with
// the action RewindPosition, a rewind, then moves the start offset back to the cut or below.
//
// copyStartOffsets applies a Copy in four steps. The shard is unlocked while a step waits for the share coordinators or the log.
//
//  1. fetchStartOffsets asks the share coordinators for the present start offsets.
//  2. planStartOffsets calls decideStartOffset for each partition.
//  3. applyStartOffsets has the share coordinators replace the states.
//  4. setStartMarks sets the new marks. The group's record is written, and the mirror gets its reply.

// startMark records how the start offset of a share partition in a mirrored topic was last set. If the present start offset differs
// from the mark, local consumers have moved it. The zero value stands for state from before the topic was mirrored.
type startMark struct {
	copied   bool  // set by the mirror, and not by a local member or administrator
	offset   int64 // the start offset that the mirror has set, or sharestate.NoOffset if copied is false
	storedMs int64 // when the mirror read the offset from its source, or when the state was set locally
}

// startMarkBytes is the size of a mark in the record: the partition (4), copied (1), offset (8) and storedMs (8).
const startMarkBytes = 21

// position converts the mark to a StoredPosition, which has the rules for comparing it with the source's position.
func (m startMark) position(topic meta.ID, partition int32) StoredPosition {
	return StoredPosition{Topic: topic, Partition: partition, Offset: m.offset, LeaderEpoch: -1, Copied: m.copied, StoredMs: m.storedMs}
}

func (t *storedTopic) setMark(partition int32, m startMark) {
	if t.startMarks == nil {
		t.startMarks = map[int32]startMark{}
	}
	t.startMarks[partition] = m
}

// appendMarks appends the tagged fields of a topic in the group's record. The marks are in the field copyTag.
func (t *storedTopic) appendMarks(b []byte) []byte {
	if len(t.startMarks) == 0 {
		return append(b, noTags)
	}
	field := appendArray(nil, slices.Sorted(maps.Keys(t.startMarks)), func(b []byte, partition int32) []byte {
		m := t.startMarks[partition]
		b = kbin.AppendInt32(b, partition)
		b = kbin.AppendBool(b, m.copied)
		b = kbin.AppendInt64(b, m.offset)
		return kbin.AppendInt64(b, m.storedMs)
	})
	b = append(b, 1) // the number of tagged fields
	b = kbin.AppendUvarint(b, copyTag)
	b = kbin.AppendUvarint(b, uint32(len(field)))
	return append(b, field...)
}

// readMarks reads the tagged fields that appendMarks has written.
func (t *storedTopic) readMarks(r *kbin.Reader) {
	field := tagReader(kmsg.ReadTags(r), copyTag)
	for n := field.CompactArrayLen(); n > 0 && field.Ok(); n-- {
		t.setMark(field.Int32(), startMark{copied: field.Bool(), offset: field.Int64(), storedMs: field.Int64()})
	}
}

// isCopy reports whether t is a mirrored topic. t may be nil.
func isCopy(t *meta.Topic) bool { return t != nil && t.Config != nil && t.Config.CopiedBy != "" }

// markLocal notes that a local member or administrator is about to set the state of the partitions in t. Only the
// partitions of mirrored topics have marks.
func (g *shareGroup) markLocal(t *topicCalls) {
	if !isCopy(t.topic) {
		return
	}
	for _, partition := range t.partitionsWithoutError() { // all partitions of t, because no call has been made yet
		g.stored[t.topic.ID].setMark(partition, startMark{offset: sharestate.NoOffset, storedMs: g.sh.svc.opts.ClusterTime().UnixMilli()})
	}
}

// copyStartOffsets applies a mirror's Copy to a share group. c is the commit that carries the Copy, and has passed checkCopy.
// Every outcome ends in a call of endCommit, which replies to c.
func (g *shareGroup) copyStartOffsets(c *commit) {
	// Only one operation on the share state runs at a time. While this one runs, no new member can join.
	if g.operation != noOperation {
		g.sh.endCommit(c, kerr.UnstableOffsetCommit)
		return
	}
	g.operation = administering
	g.mark(groupPart | assignmentPart) // the group may be new, and then its own records must be written too
	end := func(err *kerr.Error) {
		g.sh.endCommit(c, err)
		g.endOperation()
		g.removeIfUnused()
	}
	g.fetchStartOffsets(c, func(starts map[sharestate.Key]int64, err *kerr.Error) {
		switch {
		case g.dead:
			end(kerr.NotCoordinator)
		case err != nil:
			end(err)
		case c.answered: // c has timed out, so only the operation remains to be ended
			end(nil)
		default:
			g.applyStartOffsets(c, starts, end)
		}
	})
}

// fetchStartOffsets asks the share coordinators, without the shard's lock, about the partitions of c that have state. done runs
// under the lock, and gets their start offsets and the first error.
func (g *shareGroup) fetchStartOffsets(c *commit, done func(starts map[sharestate.Key]int64, err *kerr.Error)) {
	var keys []sharestate.Key
	for _, o := range c.offsets {
		if g.stored[o.topicID].isInitialized(o.partition) {
			keys = append(keys, sharestate.Key{Group: g.id, TopicID: o.topicID, Partition: o.partition})
		}
	}
	g.sh.AfterUnlock(func() {
		g.sh.svc.opts.ShareState.Positions(keys, false /* withLag */, func(found []sharestate.Position) {
			g.sh.Lock()
			defer g.sh.Unlock()
			var err *kerr.Error
			starts := map[sharestate.Key]int64{}
			for i, p := range found {
				starts[keys[i]] = p.StartOffset
				err = cmp.Or(err, p.Err)
			}
			done(starts, err)
		})
	})
}

// startChange is what a Copy does to one share partition.
type startChange struct {
	commitOffset
	mark startMark
	call *stateCall // nil if only the mark changes
}

// applyStartOffsets sets the start offsets at the share coordinators, and only then stores the marks. If a failover of the
// group coordinator comes in between, the mirror finds the old mark and repeats the change. starts has the present start
// offsets. end runs once, when the marks are written or the operation has failed.
func (g *shareGroup) applyStartOffsets(c *commit, starts map[sharestate.Key]int64, end func(*kerr.Error)) {
	topics, changes := g.planStartOffsets(c, starts)
	finish := func(err *kerr.Error) {
		if err == nil {
			g.setStartMarks(c, changes)
		}
		g.endWhenStored(err, end)
	}
	if len(topics) == 0 { // at most marks change, so no share coordinator is called
		finish(nil)
		return
	}

	// The new state gets the group epoch as its state epoch. Raising the epoch fences a partition leader that still has the
	// old state.
	g.raiseEpoch()
	// A group without members needs no new assignment, so its assignment epoch follows the group epoch at once. The group can
	// have members only in a rewind.
	if len(g.members) == 0 {
		g.setAssignmentEpoch(0 /* atMs */)
	}
	// List the partitions as initializing, call the share coordinators, and then list those that have got their state as
	// initialized. Before the calls, no partition has an error.
	for _, t := range topics {
		g.stored.markInitializing(t.topic, t.partitionsWithoutError())
	}
	g.callInitialize(topics, g.epoch, func(err *kerr.Error) {
		if err == nil {
			for _, t := range topics {
				g.stored.markInitialized(t.topic.ID, t.partitionsWithoutError())
			}
		}
		finish(err)
	})
}

// setStartMarks sets, in memory, the mark of each change that has succeeded. It reports the calls that have failed in the
// response of c.
func (g *shareGroup) setStartMarks(c *commit, changes []startChange) {
	for _, change := range changes {
		t := g.stored[change.topicID]
		if t == nil {
			continue // the topic was deleted meanwhile
		}
		callFailed := change.call != nil && change.call.err != nil
		if !callFailed {
			t.setMark(change.partition, change.mark)
		} else if !c.answered {
			c.setError(change.commitOffset, change.call.err)
		}
	}
}

// planStartOffsets decides what happens to each partition of c. It returns the calls to the share coordinators by topic, and all
// changes, including those of only a mark. It sets the errors of refused partitions in c. starts has the present start
// offsets of the partitions that have state.
func (g *shareGroup) planStartOffsets(c *commit, starts map[sharestate.Key]int64) (topics []*topicCalls, changes []startChange) {
	im := g.image()
	roomBytes := g.stored.freeBytes(im) // the bytes left in the group's record
	for _, o := range c.offsets {
		topic := im.TopicByID(o.topicID)
		start, hasState := starts[sharestate.Key{Group: g.id, TopicID: o.topicID, Partition: o.partition}]
		mark, replacesState, err := g.decideStartOffset(c.copy, c.copiedPosition(o), start, hasState)
		topicHasCalls := len(topics) > 0 && topics[len(topics)-1].topic == topic
		switch {
		case topic == nil:
			err = kerr.UnknownTopicID
		case replacesState && !topicHasCalls: // the first partition of the topic that needs a call
			if g.reserveCopiedTopic(c, topic, &roomBytes) {
				topics = append(topics, &topicCalls{topic: topic})
			} else {
				err = kerr.GroupMaxSizeReached
			}
		}
		// Record the outcome for the partition.
		switch {
		case err != nil:
			c.setError(o, err)
		case replacesState:
			changes = append(changes, startChange{
				commitOffset: o, mark: mark, call: topics[len(topics)-1].add(g.id, o.partition, mark.offset),
			})
		case mark.copied: // otherwise mark is the zero value, and the partition stays as it is
			changes = append(changes, startChange{commitOffset: o, mark: mark})
		}
	}
	return topics, changes
}

// reserveCopiedTopic makes room for the share state of a topic, and reports whether it fits. The state is charged to the
// mirror's share of the memory, and to *roomBytes, the bytes left in the group's record.
func (g *shareGroup) reserveCopiedTopic(c *commit, topic *meta.Topic, roomBytes *int) bool {
	if r := g.grow(c.user, g.newShareStateBytes(topic), 0 /* expectedBytes */); r != nil {
		return false
	}
	return g.stored.reserve(topic, roomBytes)
}

// decideStartOffset decides what the Copy does to one share partition. wanted is the position in the Copy. start is the
// present start offset, and is valid only if hasState is true.
//
// There are four outcomes:
//   - replacesState is true: the state is replaced by one that begins at next.offset, and next becomes the mark.
//   - replacesState is false, and next.copied is true: the state stays, and next becomes the mark.
//   - All results are zero: nothing changes.
//   - err is not nil: the partition is refused.
func (g *shareGroup) decideStartOffset(
	cp *Copy, wanted CopiedPosition, start int64, hasState bool,
) (next startMark, replacesState bool, err *kerr.Error) {
	next = startMark{copied: true, offset: wanted.Offset, storedMs: cp.ReadMs}
	if !hasState && cp.Action == SetPosition {
		return next, true, nil
	}
	var local StoredPosition // the present mark
	if t := g.stored[wanted.Topic]; t != nil {
		local = t.startMarks[wanted.Partition].position(wanted.Topic, wanted.Partition)
	}
	beforeFailback := local.StoredMs < wanted.FailbackMs // FailbackMs is the time of the failback, or 0
	// Each Copy comes from one read of the source, at ReadMs. The mark may come from a later read than this Copy does.
	markIsNewer := local.isNewerThan(cp.ReadMs, g.sh.svc.opts.ClusterTime().UnixMilli())
	switch {
	case cp.Action == RewindPosition && hasState && beforeFailback:
		// The state is replaced even if the start offset is below the cut, because it may list records beyond the cut as finished.
		return startMark{copied: true, offset: min(start, wanted.Offset), storedMs: wanted.FailbackMs}, true, nil
	case cp.Action == RewindPosition: // there is no state from before the failback
		return startMark{}, false, nil
	case markIsNewer && local.Equals(wanted): // a later read of the source has stored the same offset
		return startMark{}, false, nil
	case local.Copied && !local.YieldsTo(wanted):
		// The wanted offset is below the mirror's mark, but is Capped: the source's position is higher, and the mirror has
		// lowered it because the local log does not reach that far yet. That is no evidence of a reset on the source.
		return startMark{}, false, nil
	case markIsNewer: // the request is out of date, and differs from what is stored
		return startMark{}, false, kerr.UnstableOffsetCommit
	}
	// Compare the source's position with the present start offset. YieldsTo reports whether the source's position wins. For
	// example, with a mark that the mirror has set to 100:
	//   - If the start offset is still 100, it follows the source to 120, and also back to 80.
	//   - If consumers have moved it to 110, it counts as set locally. It follows the source to 120, but not to 105.
	local.Copied = local.Copied && local.Offset == start
	local.Offset = start
	followsSource := start != wanted.Offset && local.YieldsTo(wanted)
	return next, beforeFailback || followsSource, nil
}
