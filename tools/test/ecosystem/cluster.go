package ecosystem

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/test/rig"
)

// partitions is the number of partitions of input and output topics. Each of three nodes leads one at first.
const partitions = 3

// A cluster is a running Millrace cluster with a client.
type cluster struct {
	*rig.Cluster
	env    *environment
	client *kgo.Client
	admin  *kadm.Client
}

// startCluster starts a cluster with default settings, except for smaller internal topics and shorter sessions
// in streams groups.
func (e *environment) startCluster(ctx context.Context, name string, nodes int) (*cluster, error) {
	started, err := rig.NewCluster(e.binary, e.path(name), nodes, []string{
		"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
		"group.streams.min.session.timeout.ms=15000", "group.streams.session.timeout.ms=15000",
	})
	if err != nil {
		return nil, err
	}
	c := &cluster{Cluster: started, env: e}
	for _, n := range c.Nodes {
		e.processes = append(e.processes, n.Process)
	}
	if err := c.Start(ctx); err != nil {
		return nil, err
	}
	if c.client, err = c.newClient(kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil))); err != nil {
		return nil, err
	}
	c.admin = kadm.NewClient(c.client)
	return c, nil
}

// newClient returns a client that is closed with the environment.
func (c *cluster) newClient(opts ...kgo.Opt) (*kgo.Client, error) {
	client, err := kgo.NewClient(append(rig.ClientOptions(c.Bootstrap()), opts...)...)
	if err == nil {
		c.env.clients = append(c.env.clients, client)
	}
	return client, err
}

// createTopics creates topics with the default replication factor.
func (c *cluster) createTopics(ctx context.Context, topics ...string) error {
	for _, topic := range topics {
		if err := rig.CreateTopic(ctx, c.Bootstrap(), topic, partitions, nil); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) setGroupConfig(ctx context.Context, group, name, value string) error {
	return rig.ConfigureGroup(ctx, c.Bootstrap(), c, group, map[string]string{name: value})
}

// produce writes records exactly once, partitioned by key as the Java client does, and waits for the acknowledgements.
func (c *cluster) produce(ctx context.Context, records ...*kgo.Record) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := c.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("produce input: %w", err)
	}
	return nil
}

func record(topic, key, value string) *kgo.Record {
	return &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}
}
