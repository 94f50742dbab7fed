package grouplag

import (
	"context"
	"math"

	"millrace/broker/base/extension/counts"
)

// subtractHidden corrects the lag in offsets, which includes hidden offsets: those that hold nothing to deliver, such as
// transaction markers. Wherever the lag in offsets is positive, it asks the partition's leader to count the records. It
// stores the difference as the number of hidden offsets, which partitionOffsets.lag subtracts. If a leader does not
// answer, the lag in offsets stands.
func (r *round) subtractHidden(ctx context.Context) {
	// targets[i] belongs to questions[i]. It has the lag in offsets, and the place for the result.
	type target struct {
		offsets int64
		hidden  *hidden
	}
	var questions []counts.Question
	var targets []target
	add := func(q counts.Question, offsets int64, h *hidden) {
		if offsets > 0 {
			questions, targets = append(questions, q), append(targets, target{offsets, h})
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
			if o := &t.partitions[i]; o.positions < t.groups {
				add(counts.Question{Topic: name, Partition: int32(i)}, o.lag(Position{}), &o.hidden)
			}
		}
	}
	if len(questions) == 0 || r.opts.Count == nil {
		return
	}
	r.work += len(questions)
	for i, a := range r.opts.Count(ctx, questions) {
		if a.Err == nil {
			first := head{
				offset: a.OldestOffset, ageMs: a.OldestAgeMs, acceptRate: a.AcceptRate,
				ageAtLeast: a.AgeAtLeast, inTransaction: a.InTransaction,
				ready: a.Ready > a.Blocked, // Blocked counts the ready records that wait for their key
			}
			if a.Lag() == a.DeadLettering {
				// The lag is 0, or has only records that wait for their dead letters. The leader then reports no oldest record,
				// and an offset beyond every log stands for that.
				first = head{offset: math.MaxInt64, acceptRate: a.AcceptRate}
			}
			*targets[i].hidden = hidden{offsets: targets[i].offsets - a.Lag(), head: &first}
		}
	}
}
