package offsets

import (
	"cmp"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"time"

	"millrace/broker/api/group"
	"millrace/broker/feature/mirror/link"
	"millrace/broker/meta"
)

// copiedTopic is a topic that the mirror copies at present, or a view of one. A view has positions of its own.
type copiedTopic struct {
	link.Topic
	local *meta.Topic
	// states has the partitions if a failback has made the topic a copy, and is nil otherwise.
	states []link.Partition
}

func (a *attempt) selectTopics() {
	a.topics, a.byID = map[string]*copiedTopic{}, map[meta.ID]*copiedTopic{}
	for _, own := range a.Link.TopicsIn(a.im, link.Copying) {
		t := &copiedTopic{Topic: own, local: own.Local(a.im)}
		for i := 0; own.Origin != "" && i < len(t.local.Partitions); i++ {
			t.states = append(t.states, a.Link.Partition(a.im, own.Name, int32(i)))
		}
		a.topics[own.Name], a.byID[t.local.ID] = t, t
	}
	a.Limits = maps.Clone(a.Limits)
	for _, view := range a.im.Views() {
		shown := a.topics[view.Config.ViewSource]
		if shown == nil {
			continue
		}
		t := &copiedTopic{Topic: shown.Topic, local: view, states: shown.states}
		t.Name, a.topics[view.Name], a.byID[view.ID] = view.Name, t, t
		if limits := a.Limits[shown.Name]; limits != nil && a.Views[view.Name] {
			a.Limits[view.Name] = limits
		}
	}
}

// sinceMs returns group.CopiedPosition.FailbackMs. The state of a share group does not tell when its records were finished, so only
// what was set after the cut counts as new.
func (t *copiedTopic) sinceMs(partition int32, share bool) int64 {
	switch {
	case int(partition) >= len(t.states):
		return 0
	case share:
		return max(t.SinceMs, t.states[partition].CutMs)
	}
	return t.SinceMs
}

// copyGroup sends the differences between the source's positions and the local ones.
func (a *attempt) copyGroup(g sourceGroup, read *answer) {
	order := slices.SortedFunc(maps.Keys(read.positions), func(x, y topicPartition) int {
		return cmp.Or(strings.Compare(x.topic, y.topic), cmp.Compare(x.partition, y.partition))
	})
	if len(order) > 0 {
		found := foundGroup{g, order[0].topic, a.noteMoved(g, read), a.isBehind(g, read)}
		a.mu.Lock()
		a.found[g.id] = found
		a.mu.Unlock()
	}
	if slices.ContainsFunc(order, func(tp topicPartition) bool { return read.positions[tp].finishedBeyond }) {
		a.warn("share groups seem to have finished records beyond their start offsets, which will be delivered again; "+
			"to avoid that, let them finish all records on the source", g.id)
	}
	isBeyondEnd := func(tp topicPartition) bool {
		c, ok := a.limit(tp, read.positions[tp], g.share)
		return ok && c.Offset < read.positions[tp].offset
	}
	if a.Mode != Periodic && !g.active && slices.ContainsFunc(order, isBeyondEnd) { // members are often ahead of the copy
		a.warn("groups have offsets beyond the end of the copy; unless the copy grows, they continue at its end, "+
			"whatever their auto.offset.reset", g.id)
	}
	if a.Mode == Inspect {
		return
	}
	local, stored := a.local[g.id], map[topicPartition]group.StoredPosition{}
	for _, p := range local.Positions {
		if t := a.byID[p.Topic]; t != nil && local.Share == g.share {
			stored[topicPartition{t.Name, p.Partition}] = p
		}
	}
	var changed []group.CopiedPosition
	for _, tp := range order {
		p, exists := stored[tp]
		delete(stored, tp)
		if c, ok := a.limit(tp, read.positions[tp], g.share); ok && (!exists || a.isDue(p, c, g.share)) {
			changed = append(changed, c)
		}
	}
	if local.HasMembers && len(order) > 0 && a.Mode == Periodic {
		a.warn(groupsWithMembers, g.id)
		return
	}
	var gone []group.CopiedPosition
	if read.err == nil && !g.share && !local.HasMembers {
		gone = a.selectDeleted(g.id, stored)
	}
	a.send(group.Copy{Group: g.id, Share: g.share, Action: group.SetPosition, Positions: changed},
		group.Copy{Group: g.id, Action: group.DeletePosition, Positions: gone})
}

// noteMoved adds a group to Report.Moved if it belongs there, and reports whether it belongs in Report.Diverged.
func (a *attempt) noteMoved(g sourceGroup, read *answer) (diverged bool) {
	local, sums := a.local[g.id], map[string]int64{}
	for _, p := range local.Positions {
		t := a.byID[p.Topic]
		if t == nil || p.Copied || p.StoredMs < t.sinceMs(p.Partition, false) {
			continue
		}
		if theirs, committed := read.positions[topicPartition{t.Name, p.Partition}]; committed && p.Offset > theirs.offset {
			sums[t.Name] = 0
		}
	}
	if len(sums) == 0 || g.share || local.Share || read.err != nil {
		return false
	}
	for tp, theirs := range read.positions {
		if _, ahead := sums[tp.topic]; ahead {
			sums[tp.topic] += theirs.offset
		}
	}
	if !local.HasMembers {
		a.warn("groups have read further here than on the source, and go on from their offsets here", g.id)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for topic, sum := range sums {
		key := fnv.New64a()
		key.Write([]byte(topic + "/" + g.id))
		if first, known := a.Moved[key.Sum64()]; known {
			a.moved[key.Sum64()], diverged = first, diverged || sum != first
		} else if len(a.Moved)+len(a.moved) < maxMoved {
			a.moved[key.Sum64()] = sum
		} else {
			diverged = true // its later commits would go unnoticed
		}
	}
	return diverged && !local.HasMembers
}

// isBehind reports whether a group belongs in Report.Behind.
func (a *attempt) isBehind(g sourceGroup, read *answer) bool {
	local, current := a.local[g.id], 0
	for _, p := range local.Positions {
		t := a.byID[p.Topic]
		if t == nil {
			continue
		}
		theirs, committed := read.positions[topicPartition{t.Name, p.Partition}]
		if committed && (p.Offset == theirs.offset || p.Offset > theirs.offset && p.StoredMs >= t.sinceMs(p.Partition, g.share)) {
			current++
		}
	}
	return local.HasMembers && current < len(read.positions)
}

// limit returns what to store for a position of the source, or false if the partition is left out.
func (a *attempt) limit(tp topicPartition, p position, share bool) (c group.CopiedPosition, ok bool) {
	t, limit := a.topics[tp.topic], a.Limits.Of(tp.topic, tp.partition)
	if t == nil || limit < 0 {
		return c, false
	}
	return group.CopiedPosition{
		Topic: t.local.ID, Partition: tp.partition, Offset: min(p.offset, limit), Metadata: p.metadata,
		Capped: p.offset > limit && a.Mode != Final, FailbackMs: t.sinceMs(tp.partition, share),
	}, true
}

// refreshesPerRetention is how often in offsets.retention.minutes an unchanged offset is stored again, so that it does not expire.
const refreshesPerRetention = 16

// isDue reports whether c must be sent although p is stored. Only the coordinator can compare the positions of a share group.
func (a *attempt) isDue(p group.StoredPosition, c group.CopiedPosition, share bool) bool {
	switch {
	case a.Mode == Final, p.StoredMs < c.FailbackMs, share && !p.Copied:
		return true
	case !p.YieldsTo(c):
		return false
	}
	refreshMs := int64(a.im.Config.GroupCoordinator.OffsetsRetentionMinutes) * time.Minute.Milliseconds() / refreshesPerRetention
	return !p.Equals(c) || !share && a.readMs-p.StoredMs >= refreshMs
}

// deletionDelay is how long the source must lack an offset. A source that deletes a topic deletes its offsets too, and the copy
// must keep those. Within this time the topic leaves the rounds.
const deletionDelay = 5 * time.Second

// selectDeleted returns the copied offsets to delete, given the stored ones that the source lacks.
func (a *attempt) selectDeleted(id string, lacking map[topicPartition]group.StoredPosition) (gone []group.CopiedPosition) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for tp, p := range lacking {
		if !p.Copied || a.Limits.Of(tp.topic, tp.partition) < 0 || p.StoredMs < a.topics[tp.topic].sinceMs(tp.partition, false) {
			continue
		}
		key := groupTopic{id, p.Topic}
		a.missing[key] = cmp.Or(a.missingSince[key], time.Now())
		if a.Mode == Final || time.Since(a.missing[key]) >= deletionDelay {
			gone = append(gone, group.CopiedPosition{Topic: p.Topic, Partition: p.Partition})
		}
	}
	return gone
}

func hasCopies(g group.ListedGroup) bool {
	return slices.ContainsFunc(g.Positions, func(p group.StoredPosition) bool { return p.Copied })
}
