package grouplag

import (
	"context"
	"math"

	"millrace/broker/base/extension/counts"
)

// subtractHidden asks the leaders how many records can be delivered, for each partition with a positive lag in offsets.
func (r *round) subtractHidden(ctx context.Context) {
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
			first := head{a.OldestOffset, a.OldestAgeMs, a.AcceptRate, a.AgeAtLeast, a.InTransaction, a.Ready > a.Blocked}
			if a.Lag() == a.DeadLettering { // the leader names no record
				first = head{offset: math.MaxInt64, acceptRate: a.AcceptRate}
			}
			*targets[i].hidden = hidden{targets[i].offsets - a.Lag(), &first}
		}
	}
}
