package admin

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/extension/counts"
	"millrace/tools/client/display"
	"millrace/tools/client/records"
)

// countTimeout bounds the wait for the leaders' counts. Without them, every offset counts as a record.
const countTimeout = 5 * time.Second

// countDeliverable asks the leaders how many of the groups' offsets hold a record that could be delivered now, and how many
// delayed messages wait. The lag of a share group's positions has been counted by its coordinator.
func countDeliverable(ctx context.Context, client *kgo.Client, groups map[string]*Group, topics map[string]*topicOffsets, leaders records.Topics) {
	readers, positions := map[string]int{}, map[counts.Question]int{} // by partition
	asked := map[counts.Question]bool{}
	for _, g := range groups {
		for q := range g.unread { // the group's filter applies
			if t := topics[q.Topic]; t != nil && t.offsetsFrom(q.Partition, 0) > 0 {
				asked[q] = true
			}
		}
		for name := range g.subscribed {
			t := topics[name]
			if t == nil {
				continue
			}
			readers[name]++
			for partition, at := range g.positions[name] {
				positions[counts.Question{Topic: name, Partition: partition}]++
				if g.Type != ShareGroup && t.offsetsFrom(partition, at.offset) > 0 {
					asked[counts.Question{Topic: name, Partition: partition, Offset: at.offset}] = true
				}
			}
		}
	}
	for name, t := range topics {
		for partition := range t.partitions {
			q := counts.Question{Topic: name, Partition: partition}
			if positions[q] == readers[name] { // only the delayed messages are needed
				q.Offset = t.ends[partition].Offset
			}
			if t.offsetsFrom(partition, 0) > 0 {
				asked[q] = true
			}
		}
	}
	query := counts.Query{Questions: slices.Collect(maps.Keys(asked))}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	for i, a := range leaders.Count(ctx, client, query) {
		switch q := query.Questions[i]; {
		case a.Err != nil:
		case q.ShareGroup != "":
			groups[q.ShareGroup].unread[q] = display.Optional(a.Lag())
		default:
			t := topics[q.Topic]
			t.counted[partitionOffset{q.Partition, q.Offset}], t.delayed[q.Partition] = a.Lag(), a.Delayed
		}
	}
}

// CountLag lowers the lag of moves to the records that could be delivered now, where their leaders can tell.
func CountLag(ctx context.Context, client *kgo.Client, moves []OffsetMove) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	var names []string
	var asked []*OffsetMove
	query := counts.Query{LagOnly: true}
	for i, m := range moves {
		if m.Lag != display.None {
			query.Questions = append(query.Questions, counts.Question{Topic: m.Topic, Partition: m.Partition, Offset: m.New})
			names, asked = append(names, m.Topic), append(asked, &moves[i])
		}
	}
	leaders, _ := records.LookUpAll(ctx, client, names) // after a failure every question gets an error
	for i, a := range leaders.Count(ctx, client, query) {
		if a.Err == nil {
			asked[i].Lag = min(asked[i].Lag, display.Optional(a.Lag()))
		}
	}
}
