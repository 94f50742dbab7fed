package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/naming"
)

// BrokerDefault leaves the number of partitions or replicas to the broker.
const BrokerDefault = -1

// NewTopic describes a topic to create.
type NewTopic struct {
	Name       string
	Partitions int32
	Replicas   int16
	Configs    []string // KEY=VALUE, possibly with units
}

// CreateTopic creates a topic, and returns its numbers of partitions and replicas.
func (c *Client) CreateTopic(ctx context.Context, t NewTopic, dryRun bool) (partitions int32, replicas int16, err error) {
	changes, err := Scope{Topic: t.Name}.ParseChanges(t.Configs, nil)
	if err != nil {
		return 0, 0, err
	}
	configs := map[string]*string{}
	for _, change := range changes {
		configs[change.Name] = change.Value
	}
	create := c.admin.CreateTopics
	if dryRun {
		create = c.admin.ValidateCreateTopics
	}
	responses, err := create(ctx, t.Partitions, t.Replicas, configs, t.Name)
	r := responses[t.Name]
	if err := cmp.Or(err, WithMessage(r.Err, r.ErrMessage)); err != nil {
		return 0, 0, fmt.Errorf("create topic %s: %w", t.Name, err)
	}
	if !dryRun {
		c.awaitPartitions(ctx, t.Name, func(n int) bool { return n > 0 })
	}
	return r.NumPartitions, r.ReplicationFactor, nil
}

// GrowTopic adds partitions until a topic has total of them. The request gets the given tagged fields.
func (c *Client) GrowTopic(ctx context.Context, topic string, total int, dryRun bool, tags ...uint32) error {
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.Topics, req.ValidateOnly = []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: int32(total)}}, dryRun
	for _, tag := range tags {
		req.UnknownTags.Set(tag, []byte{1})
	}
	resp, err := req.RequestWith(ctx, c.kafka)
	for i := 0; err == nil && i < len(resp.Topics); i++ {
		err = ResponseError(resp.Topics[i].ErrorCode, resp.Topics[i].ErrorMessage)
	}
	if err != nil {
		return fmt.Errorf("add partitions to topic %s: %w", topic, err)
	}
	if !dryRun {
		c.awaitPartitions(ctx, topic, func(n int) bool { return n >= total })
	}
	return nil
}

// DeleteTopics deletes at least one topic.
func (c *Client) DeleteTopics(ctx context.Context, topics ...string) error {
	responses, err := c.admin.DeleteTopics(ctx, topics...)
	if err != nil {
		return fmt.Errorf("delete topics: %w", err)
	}
	for _, r := range responses.Sorted() {
		if r.Err != nil {
			return fmt.Errorf("delete topic %s: %w", r.Topic, WithMessage(r.Err, r.ErrMessage))
		}
	}
	c.awaitPartitions(ctx, topics[len(topics)-1], func(n int) bool { return n == 0 })
	return nil
}

// DeleteTopicIfExists is DeleteTopics with retries.
func (c *Client) DeleteTopicIfExists(ctx context.Context, topic string) error {
	return c.Retry(ctx, func() error {
		if err := c.DeleteTopics(ctx, topic); !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return err
		}
		return nil
	})
}

// DeleteRecords deletes the records before the given offsets.
func (c *Client) DeleteRecords(ctx context.Context, before kadm.Offsets) (kadm.DeleteRecordsResponses, error) {
	return c.admin.DeleteRecords(ctx, before)
}

// DeleteTopicsByID deletes topics whose names the caller need not know.
func (c *Client) DeleteTopicsByID(ctx context.Context, ids ...string) error {
	req := kmsg.NewPtrDeleteTopicsRequest()
	for _, text := range ids {
		id, ok := naming.ParseID(text)
		if !ok {
			return fmt.Errorf("%q is not a topic ID", text)
		}
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{TopicID: id})
	}
	resp, err := req.RequestWith(ctx, c.kafka)
	if err != nil {
		return fmt.Errorf("delete topics: %w", err)
	}
	for _, t := range resp.Topics {
		if err := ResponseError(t.ErrorCode, t.ErrorMessage); err != nil {
			return fmt.Errorf("delete topic %s: %w", naming.ID(t.TopicID), err)
		}
	}
	return nil
}

// awaitPartitions waits until applied accepts the number of partitions that each broker knows of a topic.
func (c *Client) awaitPartitions(ctx context.Context, topic string, applied func(partitions int) bool) {
	c.awaitBrokers(ctx, func(ctx context.Context, broker kmsg.Requestor) (bool, error) {
		found, err := Topics(ctx, broker, topic)
		return len(found) != 1 || applied(len(found[0].Partitions)), err
	})
}

// Sizes maps topics and partitions to bytes.
type Sizes map[string]map[int32]int64

// Sizes returns the size of the largest replica of each given partition. A nil set means all partitions. With an error,
// it returns the sizes at the brokers that did answer.
func (c *Client) Sizes(ctx context.Context, partitions kadm.TopicsSet) (Sizes, error) {
	dirs, err := c.LogDirs(ctx, partitions)
	sizes := Sizes{}
	dirs.Each(func(d kadm.DescribedLogDir) {
		d.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			if sizes[p.Topic] == nil {
				sizes[p.Topic] = map[int32]int64{}
			}
			sizes[p.Topic][p.Partition] = max(sizes[p.Topic][p.Partition], p.Size)
		})
	})
	return sizes, err
}

// LogDirs is like Sizes, but returns each replica.
func (c *Client) LogDirs(ctx context.Context, partitions kadm.TopicsSet) (kadm.DescribedAllLogDirs, error) {
	return c.admin.DescribeAllLogDirs(ctx, partitions)
}
