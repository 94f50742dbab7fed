package records

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The special timestamps of a ListOffsets request.
const (
	Latest        = -1
	Earliest      = -2
	EarliestLocal = -4 // without the tiered records
)

// Offsets has an offset for each of some partitions of one topic.
type Offsets map[int32]int64

// OffsetQuery lists offsets of some partitions of one topic.
type OffsetQuery struct {
	Topic      string
	Partitions []int32
	// ReadCommitted makes the last stable offset the end, instead of the high watermark.
	ReadCommitted bool
}

// ListOffsets returns the first offset at or after a timestamp, or -1 if there is none. It retries during leader
// elections until ctx ends. With an error, it returns the partitions that did answer.
func ListOffsets(ctx context.Context, client *kgo.Client, q OffsetQuery, timestamp int64) (Offsets, error) {
	found := Offsets{}
	return found, Retry(ctx, func() error { return listMissingOffsets(ctx, client, q, timestamp, found) })
}

func listMissingOffsets(ctx context.Context, client *kgo.Client, q OffsetQuery, timestamp int64, found Offsets) (err error) {
	topic := kmsg.ListOffsetsRequestTopic{Topic: q.Topic}
	for _, p := range q.Partitions {
		if _, ok := found[p]; !ok {
			topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p, CurrentLeaderEpoch: -1, Timestamp: timestamp})
		}
	}
	if len(topic.Partitions) == 0 {
		return nil
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = append(req.Topics, topic)
	if q.ReadCommitted {
		req.IsolationLevel = 1
	}
	for _, shard := range client.RequestSharded(ctx, req) {
		if shard.Err != nil {
			err = fmt.Errorf("list the offsets of topic %s: %w", q.Topic, shard.Err)
			continue
		}
		for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 {
					err = fmt.Errorf("list the offsets of %s-%d: %w", q.Topic, p.Partition, kerr.ErrorForCode(p.ErrorCode))
					continue
				}
				found[p.Partition] = p.Offset
			}
		}
	}
	return err
}

// Range is the offsets that some partitions had at one moment.
type Range struct {
	OffsetQuery
	Starts, Ends Offsets
}

// ListRange returns the first offset and the end of some partitions.
func ListRange(ctx context.Context, client *kgo.Client, q OffsetQuery) (r Range, err error) {
	r.OffsetQuery = q
	if r.Starts, err = ListOffsets(ctx, client, q, Earliest); err != nil {
		return r, err
	}
	r.Ends, err = ListOffsets(ctx, client, q, Latest)
	return r, err
}

// Partitions returns the partitions in ascending order.
func (o Offsets) Partitions() []int32 { return slices.Sorted(maps.Keys(o)) }

// EpochEnds returns where a leader epoch ends in each of some partitions of a topic, with one attempt.
func EpochEnds(ctx context.Context, client *kgo.Client, topic string, epochs map[int32]int32) (map[int32]kadm.OffsetForLeaderEpoch, error) {
	if len(epochs) == 0 {
		return nil, nil
	}
	ends, err := kadm.NewClient(client).OffsetForLeaderEpoch(ctx, kadm.OffsetForLeaderEpochRequest{topic: epochs})
	for _, end := range ends[topic] {
		err = cmp.Or(err, end.Err)
	}
	return ends[topic], err
}
