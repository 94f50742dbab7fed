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

// startMark records how the start offset of a share partition in a mirrored topic was last set. If the present start offset differs
// from the mark, local consumers have moved it. The zero value stands for state from before the topic was mirrored.
type startMark struct {
	copied   bool // set by the mirror, and not by a local member or administrator
	offset   int64
	storedMs int64
}

// startMarkBytes is the size of a mark in the record, with its partition.
const startMarkBytes = 21

func (m startMark) position(topic meta.ID, partition int32) StoredPosition {
	return StoredPosition{Topic: topic, Partition: partition, Offset: m.offset, LeaderEpoch: -1, Copied: m.copied, StoredMs: m.storedMs}
}

func (t *storedTopic) setMark(partition int32, m startMark) {
	if t.marks == nil {
		t.marks = map[int32]startMark{}
	}
	t.marks[partition] = m
}

// appendMarks appends the tagged fields of a stored topic.
func (t *storedTopic) appendMarks(b []byte) []byte {
	if len(t.marks) == 0 {
		return append(b, noTags)
	}
	field := appendArray(nil, slices.Sorted(maps.Keys(t.marks)), func(b []byte, partition int32) []byte {
		m := t.marks[partition]
		return kbin.AppendInt64(kbin.AppendInt64(kbin.AppendBool(kbin.AppendInt32(b, partition), m.copied), m.offset), m.storedMs)
	})
	return append(kbin.AppendUvarint(kbin.AppendUvarint(append(b, 1), copyTag), uint32(len(field))), field...)
}

func (t *storedTopic) readMarks(r *kbin.Reader) {
	field := tagReader(kmsg.ReadTags(r), copyTag)
	for n := field.CompactArrayLen(); n > 0 && field.Ok(); n-- {
		t.setMark(field.Int32(), startMark{field.Bool(), field.Int64(), field.Int64()})
	}
}

// isCopy reports whether a mirror writes t. t may be nil.
func isCopy(t *meta.Topic) bool { return t != nil && t.Config != nil && t.Config.CopiedBy != "" }

// markLocal notes that a local member or administrator sets the state of partitions.
func (g *shareGroup) markLocal(t *topicCalls) {
	if !isCopy(t.topic) {
		return
	}
	for _, partition := range t.succeeded() {
		g.stored[t.topic.ID].setMark(partition, startMark{offset: sharestate.NoOffset, storedMs: g.sh.svc.opts.ClusterTime().UnixMilli()})
	}
}

// copyStarts applies a mirror's Copy, which checkCopy has allowed, to a share group. It first asks the share coordinators for the
// present start offsets.
func (g *shareGroup) copyStarts(c *commit) {
	if g.operation != noOperation {
		g.sh.endCommit(c, kerr.UnstableOffsetCommit)
		return
	}
	g.operation = administering
	g.mark(groupPart | assignmentPart) // the group may be new
	end := func(err *kerr.Error) {
		g.sh.endCommit(c, err)
		g.endOperation()
		g.removeIfUnused()
	}
	var keys []sharestate.Key
	for _, o := range c.offsets {
		if g.stored[o.topicID].has(o.partition) {
			keys = append(keys, sharestate.Key{Group: g.id, TopicID: o.topicID, Partition: o.partition})
		}
	}
	g.sh.AfterUnlock(func() {
		g.sh.svc.opts.ShareState.Positions(keys, false, func(found []sharestate.Position) {
			g.sh.Lock()
			defer g.sh.Unlock()
			var err *kerr.Error
			starts := map[sharestate.Key]int64{}
			for i, p := range found {
				starts[keys[i]] = p.StartOffset
				err = cmp.Or(err, p.Err)
			}
			switch {
			case g.dead:
				end(kerr.NotCoordinator)
			case err != nil || c.answered:
				end(err)
			default:
				g.applyStarts(c, starts, end)
			}
		})
	})
}

// startChange is what a Copy does to one share partition.
type startChange struct {
	commitOffset
	mark startMark
	call *stateCall // nil if only the mark changes
}

// applyStarts sets the start offsets at the share coordinators, and only then stores the marks. If a failover comes in between, the
// mirror finds the old mark and repeats the change.
func (g *shareGroup) applyStarts(c *commit, starts map[sharestate.Key]int64, end func(*kerr.Error)) {
	topics, changes := g.planStarts(c, starts)
	finish := func(err *kerr.Error) {
		for _, change := range changes {
			switch t := g.stored[change.topicID]; {
			case err != nil || t == nil:
			case change.call == nil || change.call.err == nil:
				t.setMark(change.partition, change.mark)
			case !c.answered:
				c.setError(change.commitOffset, change.call.err)
			}
		}
		g.endWhenStored(err, end)
	}
	if len(topics) == 0 {
		finish(nil)
		return
	}
	g.raiseEpoch() // so that the state epoch fences a leader that still has the old state
	if len(g.members) == 0 {
		g.setAssignmentEpoch(0)
	}
	for _, t := range topics {
		g.stored.begin(t.topic, t.succeeded())
	}
	g.callInitialize(topics, g.epoch, func(err *kerr.Error) {
		for _, t := range topics {
			if err == nil {
				g.stored.complete(t.topic.ID, t.succeeded())
			}
		}
		finish(err)
	})
}

// planStarts returns the calls to make. starts has the partitions that have state.
func (g *shareGroup) planStarts(c *commit, starts map[sharestate.Key]int64) (topics []*topicCalls, changes []startChange) {
	im := g.image()
	room := g.stored.room(im)
	for _, o := range c.offsets {
		topic := im.TopicByID(o.topicID)
		start, hasState := starts[sharestate.Key{Group: g.id, TopicID: o.topicID, Partition: o.partition}]
		mark, resets, err := g.judgeStart(c.copy, c.copiedPosition(o), start, hasState)
		sameTopic := len(topics) > 0 && topics[len(topics)-1].topic == topic
		switch {
		case topic == nil:
			err = kerr.UnknownTopicID
		case !resets || sameTopic:
		case g.grow(c.user, g.newStatesBytes(topic), 0) != nil || !g.stored.reserve(topic, &room):
			err = kerr.GroupMaxSizeReached
		default:
			topics = append(topics, &topicCalls{topic: topic})
		}
		switch {
		case err != nil:
			c.setError(o, err)
		case resets:
			changes = append(changes, startChange{o, mark, topics[len(topics)-1].add(g.id, o.partition, mark.offset)})
		case mark.copied:
			changes = append(changes, startChange{o, mark, nil})
		}
	}
	return topics, changes
}

// judgeStart returns the next mark of a share partition, or the zero value if it keeps its mark. resets means that its state is
// replaced by one that begins at the mark.
func (g *shareGroup) judgeStart(m *Copy, wanted CopiedPosition, start int64, hasState bool) (next startMark, resets bool, err *kerr.Error) {
	next = startMark{copied: true, offset: wanted.Offset, storedMs: m.ReadMs}
	if !hasState && m.Action == SetPosition {
		return next, true, nil
	}
	var p StoredPosition
	if t := g.stored[wanted.Topic]; t != nil {
		p = t.marks[wanted.Partition].position(wanted.Topic, wanted.Partition)
	}
	beforeFailback := p.StoredMs < wanted.SinceMs
	fromLaterRead := p.isNewerThan(m.ReadMs, g.sh.svc.opts.ClusterTime().UnixMilli())
	switch {
	case m.Action == RewindPosition && hasState && beforeFailback:
		// The state is replaced even if the start offset is below the cut, because it may list records beyond the cut as finished.
		return startMark{copied: true, offset: min(start, wanted.Offset), storedMs: wanted.SinceMs}, true, nil
	case m.Action == RewindPosition, fromLaterRead && p.Equals(wanted), p.Copied && !p.YieldsTo(wanted):
		return startMark{}, false, nil
	case fromLaterRead:
		return startMark{}, false, kerr.UnstableOffsetCommit
	}
	// Compare with the present start offset, which counts as a local position if consumers have moved it away from the mark.
	p.Copied = p.Copied && p.Offset == start
	p.Offset = start
	followsSource := start != wanted.Offset && p.YieldsTo(wanted)
	return next, beforeFailback || followsSource, nil
}
