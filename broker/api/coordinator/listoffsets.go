package coordinator

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
)

// Caller sends requests to brokers, including this one. Call does not block, and calls done once on another goroutine.
type Caller interface {
	Call(node int32, req kmsg.Request, done func(kmsg.Response, error))
}

// The timestamps by which ListOffsets asks for the high watermark and the log start offset.
const LatestTimestamp, EarliestTimestamp = -1, -2

// OffsetQueries holds a ListOffsets request for each leader.
type OffsetQueries map[int32]*kmsg.ListOffsetsRequest

// ListedOffsets holds the answers to OffsetQueries.
type ListedOffsets map[meta.TopicPartition]kmsg.ListOffsetsResponseTopicPartition

// Add adds a partition that q does not have yet. leaderEpoch may be -1.
func (q OffsetQueries) Add(tp meta.TopicPartition, leader, leaderEpoch int32, timestamp int64) {
	if q[leader] == nil {
		q[leader] = &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1}
	}
	partitions := []kmsg.ListOffsetsRequestTopicPartition{{Partition: tp.Partition, CurrentLeaderEpoch: leaderEpoch, Timestamp: timestamp}}
	q[leader].Topics = append(q[leader].Topics, kmsg.ListOffsetsRequestTopic{Topic: tp.Topic, Partitions: partitions})
}

// Ask sends all requests at once, and returns the answers that arrive before ctx ends.
func (q OffsetQueries) Ask(ctx context.Context, call func(int32, kmsg.Request, func(kmsg.Response, error))) ListedOffsets {
	found, responses := ListedOffsets{}, make(chan *kmsg.ListOffsetsResponse, len(q))
	for leader, req := range q {
		call(leader, req, func(resp kmsg.Response, err error) {
			if err != nil {
				resp = &kmsg.ListOffsetsResponse{}
			}
			responses <- resp.(*kmsg.ListOffsetsResponse)
		})
	}
	for range len(q) {
		select {
		case resp := <-responses:
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					found[meta.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p
				}
			}
		case <-ctx.Done():
			return found
		}
	}
	return found
}
