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
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/tools/client/display"
)

// maxNamedTopics is the number of names beyond which all topics are asked for instead. Members can invent any number.
const maxNamedTopics = 1000

// topicOffsets is shared by all groups that read a topic.
type topicOffsets struct {
	partitions   int32
	starts, ends map[int32]kadm.ListedOffset // lack the partitions whose leader has not answered
	retained     display.Optional            // the lag of a group without positions
}

func (t *topicOffsets) has(partition int32) bool { return partition >= 0 && partition < t.partitions }

// lag returns the lag in a partition of a group that reads next at the given offset.
func (t *topicOffsets) lag(partition int32, next int64) display.Optional {
	end, listed := t.ends[partition]
	if !listed || end.Err != nil {
		return display.None
	}
	if start, listed := t.starts[partition]; listed && start.Err == nil {
		next = max(next, start.Offset)
	}
	return display.Optional(max(end.Offset-next, 0))
}

// readTopics returns those of the named topics that exist and that the client may describe.
func readTopics(ctx context.Context, client *kgo.Client, names []string) (map[string]*topicOffsets, error) {
	topics, err := findTopics(ctx, client, names)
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
		for partition := range t.partitions {
			t.retained = sum(t.retained, t.lag(partition, 0))
		}
	}
	return topics, nil
}

// findTopics does not use package kadm, which fails a whole request for one topic that the client may not describe.
func findTopics(ctx context.Context, client *kgo.Client, names []string) (map[string]*topicOffsets, error) {
	if len(names) == 0 {
		return nil, nil
	}
	req, wanted := kmsg.NewPtrMetadataRequest(), map[string]bool{}
	for _, name := range names {
		wanted[name] = true
		if len(names) <= maxNamedTopics {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	topics := map[string]*topicOffsets{}
	for _, t := range resp.Topics {
		switch {
		case t.Topic == nil || !wanted[*t.Topic]:
		case t.ErrorCode == 0:
			topics[*t.Topic] = &topicOffsets{partitions: int32(len(t.Partitions))}
		case t.ErrorCode == kerr.LeaderNotAvailable.Code:
			topics[*t.Topic] = &topicOffsets{retained: display.None}
		}
	}
	return topics, nil
}
