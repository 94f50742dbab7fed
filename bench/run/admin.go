package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wait"
)

const (
	pollInterval = 50 * time.Millisecond
	// patience bounds each wait for a cluster.
	patience = 2 * time.Minute
)

// eventually calls f until it returns nil.
func eventually(ctx context.Context, f func(context.Context) error) error {
	return wait.ForSuccess(ctx, patience, pollInterval, f)
}

// ask sends one request to one node on a new connection.
func ask[Response kmsg.Response](ctx context.Context, addr string, req kmsg.Request) (none Response, err error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		return none, err
	}
	defer cl.Close()
	resp, err := cl.SeedBrokers()[0].Request(ctx, req)
	if err != nil {
		return none, fmt.Errorf("%s request to %s: %w", kmsg.NameForKey(req.Key()), addr, err)
	}
	return resp.(Response), nil
}

// checkPartitions returns an error unless the node at addr knows the given number of live brokers, and ok accepts its
// metadata of every partition.
func checkPartitions(ctx context.Context, addr string, brokers int, ok func(kmsg.MetadataResponseTopicPartition) bool) error {
	m, err := ask[*kmsg.MetadataResponse](ctx, addr, kmsg.NewPtrMetadataRequest())
	if err != nil {
		return err
	}
	if len(m.Brokers) != brokers {
		return fmt.Errorf("%s knows %d live brokers", addr, len(m.Brokers))
	}
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			if !ok(p) {
				return fmt.Errorf("%s says that %s-%d has leader %d and ISR %v", addr, *t.Topic, p.Partition, p.Leader, p.ISR)
			}
		}
	}
	return nil
}

// awaitInSync waits until every node reports all brokers alive and all replicas in sync.
func (n *nodes) awaitInSync(ctx context.Context) error {
	inSync := func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) == len(p.Replicas) }
	return eventually(ctx, func(ctx context.Context) error {
		for _, addr := range n.addrsWithout(0) {
			if err := checkPartitions(ctx, addr, nodeCount, inSync); err != nil {
				return err
			}
		}
		return nil
	})
}

// controller returns the leader of the metadata quorum.
func (n *nodes) controller(ctx context.Context) (id int32, err error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	err = eventually(ctx, func(ctx context.Context) error {
		resp, err := ask[*kmsg.DescribeQuorumResponse](ctx, n.addrOf(1, 0), req)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			if p := t.Partitions[0]; p.ErrorCode == 0 && p.LeaderID > 0 {
				id = p.LeaderID
				return nil
			}
		}
		return errors.New("the quorum has no leader")
	})
	return id, err
}

// createOn creates a topic whose partitions all have the given replicas. The first one leads.
func (n *nodes) createOn(ctx context.Context, topic string, partitions int32, replicas ...int32) error {
	t := kmsg.CreateTopicsRequestTopic{
		Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new(strconv.Itoa(min(2, len(replicas))))}},
	}
	for p := range partitions {
		t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: replicas})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{t}
	resp, err := ask[*kmsg.CreateTopicsResponse](ctx, n.addrOf(replicas[0], 0), req)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	return nil
}

// awaitRecords waits until the leaders of all partitions answer, and together have at least the given number of
// committed records. No topic means all topics.
func awaitRecords(ctx context.Context, seeds []string, records int64, topics ...string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(pollInterval), kgo.RetryBackoffFn(func(int) time.Duration { return pollInterval }))
	if err != nil {
		return err
	}
	defer cl.Close()
	return eventually(ctx, func(ctx context.Context) error {
		ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, topics...)
		if err := errors.Join(err, ends.Error()); err != nil {
			return fmt.Errorf("list end offsets: %w", err)
		}
		var sum int64
		ends.Each(func(end kadm.ListedOffset) { sum += end.Offset })
		if sum < records {
			return fmt.Errorf("%d of %d records are committed", sum, records)
		}
		return nil
	})
}
