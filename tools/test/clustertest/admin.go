package clustertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// SetConfigs alters a topic. configs alternates keys and values, and an empty value deletes the key.
func SetConfigs(ctx context.Context, client *kgo.Client, topic string, configs ...string) error {
	var changes []kadm.AlterConfig
	for pair := range slices.Chunk(configs, 2) {
		change := kadm.AlterConfig{Name: pair[0], Value: &pair[1]}
		if pair[1] == "" {
			change.Op = kadm.DeleteConfig
		}
		changes = append(changes, change)
	}
	results, err := kadm.NewClient(client).AlterTopicConfigs(ctx, changes, topic)
	if err != nil {
		return err
	}
	return results[0].Err
}

// DeleteRecords deletes the records below an offset through a client, which finds the leader.
func DeleteRecords(t *testing.T, c *Cluster, topic string, partition int32, below int64) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, partition, below, -1)
	deleted, err := kadm.NewClient(c.Client()).DeleteRecords(t.Context(), offsets)
	if err = errors.Join(err, deleted.Error()); err != nil {
		t.Fatal(err)
	}
}

// tryReassign cancels the reassignment if there is no target.
func (c *Cluster) tryReassign(topic string, partition int32, target ...int32) int16 {
	c.t.Helper()
	var resp *kmsg.AlterPartitionAssignmentsResponse
	c.Await("the controller answers", func() bool {
		resp = c.Running()[0].Do(&kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 15_000, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
			{Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: partition, Replicas: target}}},
		}}).(*kmsg.AlterPartitionAssignmentsResponse)
		return resp.ErrorCode == 0
	})
	return resp.Topics[0].Partitions[0].ErrorCode
}

// Reassign is like TryReassign, but fails the test on an error.
func (c *Cluster) Reassign(topic string, partition int32, target ...int32) {
	c.t.Helper()
	WantCode(c.t, "AlterPartitionReassignments", c.tryReassign(topic, partition, target...), nil)
}

// AwaitReassignments waits until exactly the given reassignments are in progress.
func (c *Cluster) AwaitReassignments(want ...string) {
	c.t.Helper()
	c.Await(fmt.Sprintf("the reassignments are %q", want), func() bool {
		resp := c.Running()[0].Do(&kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: 15_000}).(*kmsg.ListPartitionReassignmentsResponse)
		var got []string
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				got = append(got, fmt.Sprintf("%s-%d %v +%v -%v", t.Topic, p.Partition, p.Replicas, p.AddingReplicas, p.RemovingReplicas))
			}
		}
		return resp.ErrorCode == 0 && slices.Equal(got, want)
	})
}

// SetConfig sets a config of a topic, or of all brokers if topic is empty.
func (c *Cluster) SetConfig(topic, key, value string) {
	c.t.Helper()
	r := kmsg.IncrementalAlterConfigsRequestResource{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	}
	if topic == "" {
		r.ResourceType = kmsg.ConfigResourceTypeBroker
	}
	c.Await(key+" is set", func() bool {
		resp := c.Running()[0].Do(&kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}})
		return resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode == 0
	})
}

// TopicConfig returns the value of a topic's config that the node knows.
func (n *Node) TopicConfig(topic, key string) string {
	return *n.Do(&kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{key}},
	}}).(*kmsg.DescribeConfigsResponse).Resources[0].Configs[0].Value
}
