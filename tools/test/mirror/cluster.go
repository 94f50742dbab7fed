package mirror

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/test/rig"
)

// cluster is the nodes of Kafka or of Millrace, with a client.
type cluster struct {
	*rig.Cluster
	name   string
	client *kgo.Client // writes to the partition that a record names
	admin  *kadm.Client
}

func (c *cluster) connect() (err error) {
	c.client, err = c.newClient()
	c.admin = kadm.NewClient(c.client)
	return err
}

func (c *cluster) newClient(opts ...kgo.Opt) (*kgo.Client, error) {
	defaults := append(rig.ClientOptions(c.Bootstrap()), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	return kgo.NewClient(append(defaults, opts...)...)
}

func (c *cluster) close() error {
	if c.client != nil {
		c.client.Close()
	}
	return c.Kill()
}

// start starts the nodes that are not running, and waits until all replicas are in sync.
func (c *cluster) start(ctx context.Context) error {
	if err := c.Launch(); err != nil {
		return err
	}
	return await(ctx, c, "the nodes of "+c.name, func(ctx context.Context) error { return rig.CheckViews(ctx, c.Nodes, rig.InSync) })
}

// createTopic creates a topic with the default replication factor, and waits until every node knows its leaders.
func (c *cluster) createTopic(ctx context.Context, topic string, partitions int, configs map[string]*string) error {
	return await(ctx, c, "the topic "+topic, func(ctx context.Context) error {
		if err := rig.CreateTopic(ctx, c.Bootstrap(), topic, partitions, configs); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
		_, err := rig.EndOffsets(ctx, c.admin, topic)
		return err
	})
}

// leader returns the node that leads a partition.
func (c *cluster) leader(ctx context.Context, topic string, partition int32) (*rig.Broker, error) {
	m, err := rig.Metadata(ctx, c.Running()[0].Addr, topic)
	if err != nil {
		return nil, err
	}
	for _, p := range m.Topics[0].Partitions {
		if p.Partition == partition && p.Leader > 0 && c.Nodes[p.Leader-1].PID() != 0 {
			return c.Nodes[p.Leader-1], nil
		}
	}
	return nil, fmt.Errorf("%s-%d has no running leader on %s", topic, partition, c.name)
}

// killLeader sends SIGKILL to the leader of a topic's first partition.
func (c *cluster) killLeader(ctx context.Context, topic string) error {
	return await(ctx, c, "a leader to kill", func(ctx context.Context) error {
		n, err := c.leader(ctx, topic, 0)
		if err != nil {
			return err
		}
		return n.Kill()
	})
}

// alterTopic sets a config, or deletes it if value is nil.
func (c *cluster) alterTopic(ctx context.Context, topic, key string, value *string) error {
	change := kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: value}
	if value == nil {
		change.Op = kadm.DeleteConfig
	}
	return await(ctx, c, key+" of "+topic, func(ctx context.Context) error {
		results, err := c.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{change}, topic)
		for _, r := range results {
			err = errors.Join(err, r.Err)
		}
		return err
	})
}

// topicConfig returns the value that applies to a topic.
func (c *cluster) topicConfig(ctx context.Context, topic, key string) (string, error) {
	described, err := c.admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return "", err
	}
	for _, entry := range described[0].Configs {
		if entry.Key == key {
			return entry.MaybeValue(), nil
		}
	}
	return "", errors.Join(described[0].Err, fmt.Errorf("%s has no config %s", topic, key))
}

// numbered returns n records for a partition, with the values PREFIX0 and so on, and with ten keys.
func numbered(topic string, partition int32, prefix string, n int) (records []*kgo.Record) {
	for i := range n {
		// The padding makes compression worthwhile, without which the client would leave it out.
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Key: fmt.Append(nil, i%10), Value: fmt.Appendf(nil, "%s%-100d", prefix, i)})
	}
	return records
}

// produce waits for the acknowledgements of the records.
func produce(ctx context.Context, client *kgo.Client, records ...*kgo.Record) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("produce to %s: %w", records[0].Topic, err)
	}
	return nil
}
