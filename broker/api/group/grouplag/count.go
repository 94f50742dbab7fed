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
// hidden offsets, which partitionOffsets.lag then subtracts. It also stores the head, which is what the leader tells about
// the first unfinished record. If a leader does not answer, the lag in offsets stands.
func (r *round) subtractHidden(ctx context.Context) {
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
				if g.share {
					q.ShareGroup = g.Name
				}
				add(q, t.offsets.partitions[p.Partition].lag(*p), &p.hidden)
			}
		}
	}
	// If some group reads the topic but has no position in a partition, all of the partition counts. One question serves
	// all such groups.
	for name, t := range r.offsets {
		for i := range t.partitions {
			o := &t.partitions[i]
			if someGroupLacksPosition := o.positions < t.groups; someGroupLacksPosition {
				add(counts.Question{Topic: name, Partition: int32(i)}, o.lag(Position{}), &o.hidden)
			}
		}
	}
	if len(questions) == 0 || r.opts.Count == nil {
		return
	}
	r.work += len(questions)
	for i, a := range r.opts.Count(ctx, questions) {
		if a.Err != nil {
			continue
		}
		first := head{
			offset: a.OldestOffset, ageMs: a.OldestAgeMs, acceptRate: a.AcceptRate,
			ageAtLeast: a.AgeAtLeast, inTransaction: a.InTransaction,
			ready: a.Ready > a.Blocked, // Blocked counts the ready records that wait until their key is free
		}
		if a.Lag() == a.DeadLettering {
			// The lag is 0, or all its records wait to go to a dead-letter topic. The leader then reports no
			// oldest record. A head expresses that with the offset math.MaxInt64.
			first = head{offset: math.MaxInt64, acceptRate: a.AcceptRate}
		}
		*targets[i].result = hidden{offsets: targets[i].offsetLag - a.Lag(), head: &first}
	}
}
