package oracle

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wait"
)

// Setup steps for probes. They record nothing unless they fail; their requests have separate probes.

// settle bounds a setup step, and poll is its polling interval. Brokers do not announce that a new topic has a leader.
const (
	settle = 15 * time.Second
	poll   = 5 * time.Millisecond
)

// until polls until done returns true.
func (r *Run) until(label string, done func() bool) {
	if !wait.ForTrue(settle, poll, done) {
		r.fail(label, fmt.Errorf("timed out after %v", settle))
	}
}

// must ends the run if a setup step failed.
func (r *Run) must(label string, errorCode int16) {
	if errorCode != 0 {
		r.fail(label, fmt.Errorf("error %s", errorName(errorCode)))
	}
}

// newTopic is a CreateTopics entry with RF 1; configs are names and values.
func newTopic(name string, partitions int32, configs ...string) kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, partitions, 1
	for i := 0; i+1 < len(configs); i += 2 {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: configs[i], Value: new(configs[i+1])})
	}
	return t
}

func createTopics(topics ...kmsg.CreateTopicsRequestTopic) *kmsg.CreateTopicsRequest {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 15000
	req.Topics = topics
	return req
}

// topic creates a topic of this probe and waits until each partition has a
// leader that answers. It returns the topic's name and id.
func (r *Run) topic(suffix string, partitions int32, configs ...string) (string, [16]byte) {
	name := r.Name(suffix)
	resp := send[*kmsg.CreateTopicsResponse](r, r.Conn(), "setup.create", 7, createTopics(newTopic(name, partitions, configs...)))
	if len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != 0 {
		r.fail("setup.create", fmt.Errorf("create %s: %+v", name, resp.Topics))
	}
	r.until("setup.leader", func() bool { return r.leads(name, partitions) })
	return name, resp.Topics[0].TopicID
}

func (r *Run) topicID(name string) [16]byte {
	return send[*kmsg.MetadataResponse](r, r.Conn(), "setup.topic id", 12, metadataOf(name)).Topics[0].TopicID
}

func (r *Run) leads(name string, partitions int32) bool {
	req := kmsg.NewPtrListOffsetsRequest()
	t := kmsg.ListOffsetsRequestTopic{Topic: name}
	for p := range partitions {
		lp := kmsg.NewListOffsetsRequestTopicPartition()
		lp.Partition, lp.Timestamp = p, -1
		t.Partitions = append(t.Partitions, lp)
	}
	req.Topics = append(req.Topics, t)
	resp := send[*kmsg.ListOffsetsResponse](r, r.Conn(), "setup.leader", 4, req)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				return false
			}
		}
	}
	return true
}

// produceTo is a Produce request of one partition entry, acks -1.
func produceTo(topic string, partition int32, records []byte) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 5000
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition, p.Records = partition, records
	req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{p}})
	return req
}

// put appends record sets to partition 0 of topic and fails the run on any error.
func (r *Run) put(topic string, sets ...[]byte) {
	for _, set := range sets {
		resp := send[*kmsg.ProduceResponse](r, r.Conn(), "setup.produce", 9, produceTo(topic, 0, set))
		r.must("setup.produce", resp.Topics[0].Partitions[0].ErrorCode)
	}
}

// drop deletes a topic and waits until it is gone from metadata.
func (r *Run) drop(name string) {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TopicNames, req.TimeoutMillis = []string{name}, 5000
	send[*kmsg.DeleteTopicsResponse](r, r.Conn(), "setup.delete", 4, req)
	r.until("setup.deleted", func() bool {
		return send[*kmsg.MetadataResponse](r, r.Conn(), "setup.deleted", 12, metadataOf(name)).Topics[0].ErrorCode == 3
	})
}

// findCoordinator waits until the coordinator of group serves it: a fresh broker
// first creates and loads the topic of offsets.
func (r *Run) findCoordinator(group string) {
	r.until("setup.coordinator", func() bool {
		return send[*kmsg.FindCoordinatorResponse](r, r.Conn(), "setup.coordinator", 4, coordinatorOf(4, group)).Coordinators[0].ErrorCode == 0
	})
	r.until("setup.group", func() bool {
		req := kmsg.NewPtrDescribeGroupsRequest()
		req.Groups = []string{group}
		return send[*kmsg.DescribeGroupsResponse](r, r.Conn(), "setup.group", 5, req).Groups[0].ErrorCode == 0
	})
}
