package grouplag

import (
	"context"
	"math"

	"millrace/broker/base/extension/counts"
)

// subtractHidden turns each lag in offsets into a lag in records. The two differ by the hidden offsets: those that hold
// nothing to deliver, such as transaction markers.
//
// Wherever the lag in offsets is positive, it asks the partition's leader to count the records. It stores the number of
// hidden offsets, which partitionOffsets.lag then subtracts. It also stores the head, which is the leader's description of
// the first record that the group has not finished. If a leader does not answer, the lag remains the lag in offsets.
func (r *round) subtractHidden(ctx context.Context) {
	// target is where the answer to one question goes.
	type target struct {
		offsetLag int64
		result    *hidden
	}
	var questions []counts.Question
	var targets []target // targets[i] belongs to questions[i]
	add := func(q counts.Question, offsetLag int64, result *hidden) {
		if offsetLag > 0 {
			questions = append(questions, q)
			targets = append(targets, target{offsetLag, result})
		}
	}
	// Ask once for each position of each group.
	for _, g := range r.groups {
		for _, t := range g.Topics {
			for i := range t.positions {
				p := &t.positions[i]
				q := counts.Question{Topic: t.Name, Partition: p.Partition, Offset: p.Offset}
				if g.isShareGroup {
					q.ShareGroup = g.Name
				}
				add(q, t.offsets.partitions[p.Partition].lag(*p), &p.hidden)
			}
		}
	}
	// If a group reads the topic but has no position in a partition, its lag there is the whole partition. One question
	// serves all such groups.
	for name, t := range r.offsets {
		for i := range t.partitions {
			o := &t.partitions[i]
			if someGroupLacksPosition := o.groupsWithPosition < t.groupCount; someGroupLacksPosition {
				add(counts.Question{Topic: name, Partition: int32(i)}, o.lag(Position{}), &o.hidden)
			}
		}
	}
	if len(questions) == 0 || r.opts.Count == nil {
		return
	}
	r.work += len(questions)
	for i, answer := range r.opts.Count(ctx, questions) {
		if answer.Err != nil {
			continue
		}
		first := head{
			offset: answer.OldestOffset, ageMs: answer.OldestAgeMs, acceptRate: answer.AcceptRate,
			ageIsLowerBound: answer.AgeAtLeast, inTransaction: answer.InTransaction,
			hasReadyRecords: answer.Ready > answer.Blocked, // Blocked counts the ready records that wait until their key is free
		}
		if answer.Lag() == answer.DeadLettering {
			// The lag is 0, or all its records wait to go to a dead-letter topic. The leader then reports no
			// oldest record. A head expresses that with the offset math.MaxInt64.
			first = head{offset: math.MaxInt64, acceptRate: answer.AcceptRate}
		}
		*targets[i].result = hidden{offsets: targets[i].offsetLag - answer.Lag(), head: &first}
	}
}
