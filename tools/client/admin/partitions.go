package admin

import (
	"context"
	"slices"
	"time"

	"millrace/tools/client/display"
	"millrace/tools/client/records"
)

// PartitionState is one partition in the description of a topic, with the JSON form of the command line and the HTTP API.
type PartitionState struct {
	Partition int32            `json:"partition"`
	Leader    display.Optional `json:"leader"`
	Replicas  []int32          `json:"replicas"`
	InSync    []int32          `json:"in_sync"`
	Start     display.Optional `json:"start_offset"`
	End       display.Optional `json:"end_offset"`
}

// AddOffsets sorts the partitions of a topic and sets their offsets. Each of its two requests waits at most wait for the
// leaders, and an offset that is still missing is unknown.
func (c *Client) AddOffsets(ctx context.Context, topic string, partitions []PartitionState, wait time.Duration) {
	slices.SortFunc(partitions, func(a, b PartitionState) int { return int(a.Partition - b.Partition) })
	q := records.OffsetQuery{Topic: topic}
	for _, p := range partitions {
		if p.Leader >= 0 {
			q.Partitions = append(q.Partitions, p.Partition)
		}
	}
	list := func(timestamp int64) records.Offsets {
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		found, _ := records.ListOffsets(ctx, c.kafka, q, timestamp)
		return found
	}
	starts := list(records.Earliest)
	q.Partitions = starts.Partitions() // the other leaders have already been waited for
	ends := list(records.Latest)
	for i, p := range partitions {
		partitions[i].Start, partitions[i].End = offsetOf(starts, p.Partition), offsetOf(ends, p.Partition)
	}
}

func offsetOf(o records.Offsets, partition int32) display.Optional {
	if offset, ok := o[partition]; ok {
		return display.Optional(offset)
	}
	return display.None
}
