package placement

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/cluster/controller/balance"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
)

// Elect requests elections, and returns the error of each partition that has not got the leader that was asked for.
func Elect(ctx context.Context, client *kgo.Client, how kadm.ElectLeadersHow, partitions []*balance.Partition) (map[balance.PartitionID]error, error) {
	failed := map[balance.PartitionID]error{}
	for some := range slices.Chunk(partitions, partitionsPerRequest) {
		var set kadm.TopicsSet
		for _, q := range some {
			set.Add(q.Topic, q.Index)
		}
		results, err := kadm.NewClient(client).ElectLeaders(ctx, how, set)
		if err != nil {
			return nil, fmt.Errorf("elect the leaders: %w", err)
		}
		for topic, byIndex := range results {
			for index, r := range byIndex {
				if r.Err != nil && r.Err != kerr.ElectionNotNeeded {
					failed[balance.PartitionID{Topic: topic, Index: index}] = admin.WithMessage(r.Err, r.ErrMessage)
				}
			}
		}
	}
	return failed, nil
}

// RestoreLeaders elects the preferred leaders. It ignores the results for single partitions: where the preferred leader cannot
// lead, another one does.
func (p *State) RestoreLeaders(ctx context.Context, client *kgo.Client, chosen Selection) error {
	_, err := Elect(ctx, client, kadm.ElectPreferredReplica, p.Selected(chosen))
	return err
}

// Offline is a partition without a leader, and what an unclean election would do.
type Offline struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	Logs      []ReplicaLog `json:"replicas"`
	// Leader has the most recent of the known logs. It is None if no log is known.
	Leader display.Optional `json:"new_leader"`
	// Lost is by how many records another log is longer than the leader's. It is None if any log is unknown.
	Lost display.Optional `json:"lost_records"`
}

// ReplicaLog is the log of one replica.
type ReplicaLog struct {
	Broker int32 `json:"broker"`
	// Eligible means that the replica was in sync when the partition last committed a record.
	Eligible bool `json:"eligible"`
	// Crashed means that an eligible replica may have lost records since then.
	Crashed bool             `json:"crashed"`
	End     display.Optional `json:"end_offset"` // None if the replica is down or does not answer
	Epoch   display.Optional `json:"last_epoch"`
}

// ID returns the name of the partition.
func (o Offline) ID() balance.PartitionID {
	return balance.PartitionID{Topic: o.Topic, Index: o.Partition}
}

// Silent returns the brokers whose logs are unknown.
func (o Offline) Silent() (brokers []int32) {
	for _, l := range o.Logs {
		if l.End == display.None {
			brokers = append(brokers, l.Broker)
		}
	}
	return brokers
}

// Survey compares the logs of those chosen partitions that have no leader.
func (p *State) Survey(ctx context.Context, client *kgo.Client, chosen Selection) ([]Offline, error) {
	offline := []Offline{}
	for _, q := range p.Selected(func(q *balance.Partition) bool { return q.Leader < 0 && chosen(q) }) {
		o := Offline{Topic: q.Topic, Partition: q.Index}
		for _, id := range slices.Concat(balance.BrokerIDs(q.Replicas), q.Removing) {
			o.Logs = append(o.Logs, ReplicaLog{Broker: id, End: display.None, Epoch: display.None})
		}
		offline = append(offline, o)
	}
	for some := range slices.Chunk(offline, partitionsPerRequest) {
		if err := addEligibility(ctx, client, some); err != nil {
			return nil, fmt.Errorf("list the eligible leaders: %w", err)
		}
		var asking sync.WaitGroup
		for _, b := range p.Brokers {
			if b.Status == balance.Up {
				asking.Go(func() { addLogEnds(ctx, client, b.ID, some) })
			}
		}
		asking.Wait()
	}
	for i := range offline {
		offline[i].predict()
	}
	return offline, ctx.Err()
}

// predict chooses as the controller does: by the epoch of the last record, and then by the end offset.
func (o *Offline) predict() {
	o.Leader, o.Lost = display.None, display.None
	known := slices.DeleteFunc(slices.Clone(o.Logs), func(l ReplicaLog) bool { return l.End == display.None })
	if len(known) == 0 {
		return
	}
	best := slices.MaxFunc(known, func(a, b ReplicaLog) int { return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.End, b.End)) })
	o.Leader = display.Optional(best.Broker)
	if len(known) == len(o.Logs) {
		o.Lost = slices.MaxFunc(known, func(a, b ReplicaLog) int { return cmp.Compare(a.End, b.End) }).End - best.End
	}
}

func addEligibility(ctx context.Context, client *kgo.Client, offline []Offline) error {
	logs := map[balance.PartitionID][]ReplicaLog{}
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	for i, o := range offline {
		logs[o.ID()] = o.Logs
		if i == 0 || offline[i-1].Topic != o.Topic {
			req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: o.Topic})
		}
	}
	for {
		resp, err := req.RequestWith(ctx, client.SeedBrokers()[0])
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, q := range t.Partitions {
				replicas := logs[balance.PartitionID{Topic: *cmp.Or(t.Topic, new("")), Index: q.Partition}]
				for i, l := range replicas {
					replicas[i].Eligible, replicas[i].Crashed = slices.Contains(q.EligibleLeaderReplicas, l.Broker), slices.Contains(q.LastKnownELR, l.Broker)
				}
			}
		}
		if resp.NextCursor == nil {
			return nil
		}
		req.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: resp.NextCursor.Topic, Partition: resp.NextCursor.Partition}
	}
}

// addLogEnds writes only the logs of one broker, and leaves them unknown after an error.
func addLogEnds(ctx context.Context, client *kgo.Client, broker int32, offline []Offline) {
	const debuggingReplica, latest = -2, -1
	logs := map[balance.PartitionID]*ReplicaLog{}
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = debuggingReplica
	for _, o := range offline {
		for i := range o.Logs {
			if o.Logs[i].Broker != broker {
				continue
			}
			logs[o.ID()] = &o.Logs[i]
			if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != o.Topic {
				req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: o.Topic})
			}
			t := &req.Topics[len(req.Topics)-1]
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: o.Partition, CurrentLeaderEpoch: -1, Timestamp: latest})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	resp, err := client.Broker(int(broker)).RetriableRequest(ctx, req)
	if err != nil {
		return
	}
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, q := range t.Partitions {
			if l := logs[balance.PartitionID{Topic: t.Topic, Index: q.Partition}]; l != nil && q.ErrorCode == 0 {
				l.End, l.Epoch = display.Optional(q.Offset), display.Optional(q.LeaderEpoch)
			}
		}
	}
}
