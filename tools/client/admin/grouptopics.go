package admin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/display"
	"millrace/tools/client/records"
)

type partitionOffset struct {
	partition int32
	offset    int64
}

// topicOffsets is shared by all groups that read a topic.
type topicOffsets struct {
	partitions   int32
	starts, ends map[int32]kadm.ListedOffset // lack the partitions whose leader has not answered
	retained     display.Optional            // the lag of a group without positions
	counted      map[partitionOffset]int64   // the lag at an offset, where the leader has told it
	delayed      map[int32]int64             // by partition
	allDelayed   int64
}

func (t *topicOffsets) has(partition int32) bool { return partition >= 0 && partition < t.partitions }

// lag returns the lag in a partition of a group that reads next at the given offset.
func (t *topicOffsets) lag(partition int32, next int64) display.Optional {
	offsets := t.offsetsFrom(partition, next)
	if counted, ok := t.counted[partitionOffset{partition, next}]; ok {
		return min(offsets, display.Optional(counted)) // the count is newer than the end offset
	}
	return offsets
}

// offsetsFrom is lag if every offset holds a record that can be delivered.
func (t *topicOffsets) offsetsFrom(partition int32, next int64) display.Optional {
	end, listed := t.ends[partition]
	if !listed || end.Err != nil {
		return display.None
	}
	if start, listed := t.starts[partition]; listed && start.Err == nil {
		next = max(next, start.Offset)
	}
	return display.Optional(max(end.Offset-next, 0))
}

// readTopics returns those topics of the groups that exist and that the client may describe.
func readTopics(ctx context.Context, client *kgo.Client, groups map[string]*Group) (map[string]*topicOffsets, error) {
	read := kadm.TopicsSet{}
	for _, g := range groups {
		read.MergeTopics(g.subscribed.Topics())
	}
	// Package kadm would fail the whole request for one topic that the client may not describe.
	leaders, err := records.LookUpAll(ctx, client, read.Topics())
	topics := map[string]*topicOffsets{}
	for name := range read {
		switch t, refusal := leaders.Get(name); refusal {
		case nil:
			topics[name] = &topicOffsets{partitions: int32(len(t.Leaders)), counted: map[partitionOffset]int64{}, delayed: map[int32]int64{}}
		case kerr.LeaderNotAvailable:
			topics[name] = &topicOffsets{retained: display.None}
		}
	}
	if err != nil || len(topics) == 0 {
		return nil, err
	}
	existing := slices.Collect(maps.Keys(topics))
	starts, startErr := kadm.NewClient(client).ListStartOffsets(ctx, existing...)
	ends, endErr := kadm.NewClient(client).ListEndOffsets(ctx, existing...)
	// If only some leaders have failed, the lag of their partitions is unknown.
	if err := cmp.Or(endErr, startErr); err != nil && !errors.As(err, new(*kadm.ShardErrors)) {
		return nil, err
	}
	for name, t := range topics {
		t.starts, t.ends = starts[name], ends[name]
	}
	countDeliverable(ctx, client, groups, topics, leaders)
	for _, t := range topics {
		for partition := range t.partitions {
			t.retained = sum(t.retained, t.lag(partition, 0))
			t.allDelayed += t.delayed[partition]
		}
	}
	return topics, nil
}
