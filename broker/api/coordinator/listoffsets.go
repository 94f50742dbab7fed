package coordinator

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/wire"
)

// Caller sends requests to brokers, including this one. Call does not block, and calls done once on another goroutine.
type Caller interface {
	Call(node int32, req kmsg.Request, done func(kmsg.Response, error))
}

// The timestamps by which ListOffsets asks for the high watermark and the log start offset.
const LatestTimestamp, EarliestTimestamp = -1, -2

// maxPartitionsPerRequest bounds the size of a ListOffsets request.
const maxPartitionsPerRequest = 10_000

// OffsetQueries holds what to ask each leader, with one entry for each partition.
type OffsetQueries map[int32][]kmsg.ListOffsetsRequestTopic

// ListedOffsets holds the answers to OffsetQueries.
type ListedOffsets map[meta.TopicPartition]kmsg.ListOffsetsResponseTopicPartition

// Offset returns the offset that was listed for a partition, or -1 after an error or without an answer.
func (l ListedOffsets) Offset(tp meta.TopicPartition) int64 {
	if p, answered := l[tp]; answered && p.ErrorCode == 0 {
		return p.Offset
	}
	return -1
}

// Add adds a partition that q does not have yet. leaderEpoch may be -1.
func (q OffsetQueries) Add(tp meta.TopicPartition, leader, leaderEpoch int32, timestamp int64) {
	partitions := []kmsg.ListOffsetsRequestTopicPartition{{Partition: tp.Partition, CurrentLeaderEpoch: leaderEpoch, Timestamp: timestamp}}
	q[leader] = append(q[leader], kmsg.ListOffsetsRequestTopic{Topic: tp.Topic, Partitions: partitions})
}

// Ask sends all requests at once, and returns the answers that arrive before ctx ends.
func (q OffsetQueries) Ask(ctx context.Context, call func(int32, kmsg.Request, func(kmsg.Response, error))) ListedOffsets {
	type entry = kmsg.ListOffsetsRequestTopicPartition
	leaders := map[*kmsg.ListOffsetsRequest]int32{}
	for leader, all := range q {
		for some := range slices.Chunk(all, maxPartitionsPerRequest) {
			topics := wire.MergeTopics(some,
				func(t *kmsg.ListOffsetsRequestTopic) (string, *[]entry) { return t.Topic, &t.Partitions },
				func(p entry) int32 { return p.Partition })
			leaders[&kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, Topics: topics}] = leader
		}
	}
	found, responses := ListedOffsets{}, make(chan *kmsg.ListOffsetsResponse, len(leaders))
	for req, leader := range leaders {
		call(leader, req, func(resp kmsg.Response, err error) {
			if err != nil {
				resp = &kmsg.ListOffsetsResponse{}
			}
			responses <- resp.(*kmsg.ListOffsetsResponse)
		})
	}
	for range len(leaders) {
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
