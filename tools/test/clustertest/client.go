package clustertest

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Client returns a client that retries quickly and takes the partition from each record. It is closed when the test ends.
func (c *Cluster) Client(opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	var seeds []string
	for _, n := range c.Brokers {
		seeds = append(seeds, n.Addr)
	}
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(seeds...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }),
		kgo.FetchMaxWait(200 * time.Millisecond),
		kgo.UnknownTopicRetries(-1),
	}, opts...)...)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(client.Close)
	return client
}

// Do sends one request on a new connection and returns the response. The caller sets the request's version.
func (n *Node) Do(req kmsg.Request) kmsg.Response {
	n.cluster.t.Helper()
	conn := n.Dial()
	defer conn.Close()
	return conn.Do(req)
}

// Running returns the brokers that are running.
func (c *Cluster) Running() []*Node {
	return slices.DeleteFunc(slices.Clone(c.Brokers), func(n *Node) bool { return n.Broker == nil })
}

// CreateTopic creates a topic with one partition for each list of replicas, and waits until all replicas are in sync.
// configs alternates keys and values.
func (c *Cluster) CreateTopic(name string, replicas [][]int32, configs ...string) {
	c.t.Helper()
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for i, r := range replicas {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: r})
	}
	for pair := range slices.Chunk(configs, 2) {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: pair[0], Value: &pair[1]})
	}
	req := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: int32(Timeout.Milliseconds()), Topics: []kmsg.CreateTopicsRequestTopic{topic}}
	var err error
	c.Await("topic "+name+" is created", func() bool { // a change of the controller leaves the outcome unknown
		retried := err != nil
		err = kerr.ErrorForCode(c.Running()[0].Do(req).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
		if retried && err == kerr.TopicAlreadyExists {
			err = nil
		}
		return !kerr.IsRetriable(err)
	})
	if err != nil {
		c.t.Fatalf("create topic %s: %v", name, err)
	}
	for i, r := range replicas {
		c.AwaitISR(name, int32(i), r...)
	}
}

// Partition returns what the broker's metadata says about a partition. The leader of an unknown partition is -1.
func (n *Node) Partition(topic string, partition int32) kmsg.MetadataResponseTopicPartition {
	n.cluster.t.Helper()
	resp := n.Do(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}).(*kmsg.MetadataResponse)
	for _, p := range resp.Topics[0].Partitions {
		if p.Partition == partition {
			return p
		}
	}
	return kmsg.MetadataResponseTopicPartition{Partition: partition, Leader: -1}
}

// AwaitISR waits until all running brokers say that a partition has a leader and the given ISR, in any order. It returns
// the leader.
func (c *Cluster) AwaitISR(topic string, partition int32, isr ...int32) *Node {
	c.t.Helper()
	want := slices.Sorted(slices.Values(isr))
	var leader int32
	c.Await(fmt.Sprintf("%s-%d has a leader and the ISR %v", topic, partition, isr), func() bool {
		for i, n := range c.Running() {
			p := n.Partition(topic, partition)
			if p.Leader < 0 || i > 0 && p.Leader != leader || !slices.Equal(slices.Sorted(slices.Values(p.ISR)), want) {
				return false
			}
			leader = p.Leader
		}
		return true
	})
	return c.Node(leader)
}
