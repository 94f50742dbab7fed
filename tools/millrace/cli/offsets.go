package cli

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The special timestamps of a ListOffsets request.
const (
	latestOffset   = -1
	earliestOffset = -2
)

// offsets has an offset for each of some partitions of one topic.
type offsets map[int32]int64

// offsetQuery lists offsets of some partitions of one topic.
type offsetQuery struct {
	topic      string
	partitions []int32
	// readCommitted makes the last stable offset the end, instead of the high watermark.
	readCommitted bool
}

// listOffsets returns the first offset at or after a timestamp, or -1 if there is none. It retries during leader
// elections. With an error, it returns the partitions that did answer.
func (s *session) listOffsets(q offsetQuery, timestamp int64) (offsets, error) {
	found := offsets{}
	return found, s.retry(func() error { return s.listMissingOffsets(q, timestamp, found) })
}

func (s *session) listMissingOffsets(q offsetQuery, timestamp int64, found offsets) (err error) {
	topic := kmsg.ListOffsetsRequestTopic{Topic: q.topic}
	for _, p := range q.partitions {
		if _, ok := found[p]; !ok {
			topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p, CurrentLeaderEpoch: -1, Timestamp: timestamp})
		}
	}
	if len(topic.Partitions) == 0 {
		return nil
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = append(req.Topics, topic)
	if q.readCommitted {
		req.IsolationLevel = 1
	}
	for _, shard := range s.client.RequestSharded(s.ctx, req) {
		if shard.Err != nil {
			err = fmt.Errorf("list the offsets of topic %s: %w", q.topic, shard.Err)
			continue
		}
		for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 {
					err = fmt.Errorf("list the offsets of %s-%d: %w", q.topic, p.Partition, kerr.ErrorForCode(p.ErrorCode))
					continue
				}
				found[p.Partition] = p.Offset
			}
		}
	}
	return err
}

// logRange is the offsets that some partitions had at one moment.
type logRange struct {
	offsetQuery
	starts, ends offsets
}

func (s *session) logRange(q offsetQuery) (r logRange, err error) {
	r.offsetQuery = q
	if r.starts, err = s.listOffsets(q, earliestOffset); err != nil {
		return r, err
	}
	r.ends, err = s.listOffsets(q, latestOffset)
	return r, err
}

// logRangeOf looks up a topic and returns the range of the wanted partitions, or of all if none is wanted.
func (s *session) logRangeOf(topic string, wanted []int32) (logRange, error) {
	t, err := s.topic(topic)
	if err != nil {
		return logRange{}, err
	}
	partitions, err := selectPartitions(t, wanted)
	if err != nil {
		return logRange{}, err
	}
	return s.logRange(offsetQuery{topic: topic, partitions: partitions})
}

func (o offsets) partitions() []int32 { return slices.Sorted(maps.Keys(o)) }

func (o offsets) of(partition int32) optional {
	if offset, ok := o[partition]; ok {
		return optional(offset)
	}
	return none
}
