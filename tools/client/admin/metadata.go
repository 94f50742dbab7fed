package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/tools/client/display"
	"millrace/tools/client/records"
)

// Topic is the metadata of a topic.
type Topic struct {
	Name       string
	ID         [16]byte
	Internal   bool
	Partitions []Partition // by index
	Err        error       // why the topic has no partitions
}

// Partition is the metadata of a partition.
type Partition = kmsg.MetadataResponseTopicPartition

// Replicas returns the replication factor. A partition that is being moved has more replicas than the others.
func (t Topic) Replicas() (n int) {
	for _, p := range t.Partitions {
		n = min(cmp.Or(n, len(p.Replicas)), len(p.Replicas))
	}
	return n
}

// Indexes returns the numbers of all partitions.
func (t Topic) Indexes() (all []int32) {
	for _, p := range t.Partitions {
		all = append(all, p.Partition)
	}
	return all
}

// Topics returns the named topics, or else all that the caller may describe, sorted by name. It avoids kadm and the client's
// cache, which would both copy the partitions of every topic.
func Topics(ctx context.Context, from kmsg.Requestor, names ...string) (all []Topic, _ error) {
	var req kmsg.MetadataRequest
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := Checked(req.RequestWith(ctx, from))
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	for _, t := range resp.Topics {
		slices.SortFunc(t.Partitions, func(a, b Partition) int { return cmp.Compare(a.Partition, b.Partition) })
		all = append(all, Topic{*cmp.Or(t.Topic, new("")), t.TopicID, t.IsInternal, t.Partitions, kerr.ErrorForCode(t.ErrorCode)})
	}
	slices.SortFunc(all, func(a, b Topic) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}

// FindTopic returns an existing topic.
func FindTopic(ctx context.Context, from kmsg.Requestor, name string) (Topic, error) {
	found, err := Topics(ctx, from, name)
	found = append(found, Topic{Err: kerr.UnknownTopicOrPartition}) // for a response without the topic
	if err := cmp.Or(errors.Unwrap(err), found[0].Err); err != nil {
		return Topic{}, fmt.Errorf("look up topic %s: %w", name, err)
	}
	return found[0], nil
}

// IsMissingTopic reports whether err means that no topic has a name.
func IsMissingTopic(err error) bool {
	return errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.InvalidTopicException)
}

// TopicNames returns the names of topics.
func TopicNames(topics []Topic) (names []string) {
	for _, t := range topics {
		names = append(names, t.Name)
	}
	return names
}

// PartitionState is one partition in the description of a topic, with the JSON form of the command line and the HTTP API.
type PartitionState struct {
	Partition int32            `json:"partition"`
	Leader    display.Optional `json:"leader"`
	Replicas  []int32          `json:"replicas"`
	InSync    []int32          `json:"in_sync"`
	Start     display.Optional `json:"start_offset"`
	End       display.Optional `json:"end_offset"`
}

// PartitionStates returns the partitions of a topic with their offsets. Each of its two requests waits at most wait for the
// leaders, and an offset that is still missing is unknown.
func (c *Client) PartitionStates(ctx context.Context, t Topic, wait time.Duration) (states []PartitionState) {
	q := records.OffsetQuery{Topic: t.Name}
	for _, p := range t.Partitions {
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
	for _, p := range t.Partitions {
		inSync := append([]int32{}, slices.Sorted(slices.Values(p.ISR))...)
		start, end := offsetOf(starts, p.Partition), offsetOf(ends, p.Partition)
		states = append(states, PartitionState{p.Partition, display.Optional(p.Leader), p.Replicas, inSync, start, end})
	}
	return states
}

// Bounds returns the start and end offsets of at least one topic. It leaves out the partitions whose leader has not answered.
func (c *Client) Bounds(ctx context.Context, topics ...string) (starts, ends kadm.ListedOffsets) {
	var asking sync.WaitGroup
	asking.Go(func() { starts, _ = c.admin.ListStartOffsets(ctx, topics...) })
	ends, _ = c.admin.ListEndOffsets(ctx, topics...)
	asking.Wait()
	return starts, ends
}

func offsetOf(o records.Offsets, partition int32) display.Optional {
	if offset, ok := o[partition]; ok {
		return display.Optional(offset)
	}
	return display.None
}
