package clustertest

import (
	"context"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/share/sharestate"
	"millrace/broker/meta"
)

// shareGroup sends the requests of the share group "g" to its present coordinators.
type shareGroup struct {
	c       *Cluster
	topicID [16]byte // of the topic "t"
}

// startShareGroup starts a cluster in which both internal topics have one partition, and "t" has two.
func startShareGroup(t *testing.T, props map[string]string) shareGroup {
	all := map[string]string{"offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1"}
	maps.Copy(all, props)
	c := Start(t, Options{Controllers: 1, Props: all})
	c.CreateTopic("t", [][]int32{{1, 2, 3}, {2, 3, 1}})
	c.AwaitISR("t", 1, 1, 2, 3)
	req := &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("t")}}}
	return shareGroup{c, c.Node(2).Do(req).(*kmsg.MetadataResponse).Topics[0].TopicID}
}

func (g shareGroup) heartbeat(member string, epoch int32, topics ...string) *kmsg.ShareGroupHeartbeatResponse {
	req := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: member, MemberEpoch: epoch, SubscribedTopicNames: topics}
	return AskCoordinator(g.c, 0, "g", req, func(r *kmsg.ShareGroupHeartbeatResponse) int16 { return r.ErrorCode })
}

// awaitAssignment sends heartbeats until the member has the given partitions of "t", and returns its epoch.
func (g shareGroup) awaitAssignment(member string, epoch int32, want ...int32) int32 {
	g.c.t.Helper()
	g.c.Await("the member has its partitions", func() bool {
		resp := g.heartbeat(member, epoch, "t")
		if resp.ErrorCode != 0 {
			g.c.t.Fatal(kerr.ErrorForCode(resp.ErrorCode))
		}
		epoch = resp.MemberEpoch
		assigned := resp.Assignment.TopicPartitions
		return len(assigned) == 1 && slices.Equal(assigned[0].Partitions, want)
	})
	return epoch
}

func (g shareGroup) key() string { return sharestate.Key{Group: "g", TopicID: g.topicID}.String() }

// read reads the state of partition 0.
func (g shareGroup) read() kmsg.ReadShareGroupStateResponseTopicPartition {
	req := &kmsg.ReadShareGroupStateRequest{GroupID: "g", Topics: []kmsg.ReadShareGroupStateRequestTopic{
		{TopicID: g.topicID, Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{{}}},
	}}
	code := func(r *kmsg.ReadShareGroupStateResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }
	return AskCoordinator(g.c, 2, g.key(), req, code).Topics[0].Partitions[0]
}

// accept stores a start offset and an accepted record of partition 0.
func (g shareGroup) accept(stateEpoch int32, startOffset, offset int64) error {
	req := &kmsg.WriteShareGroupStateRequest{Version: 1, GroupID: "g", Topics: []kmsg.WriteShareGroupStateRequestTopic{
		{TopicID: g.topicID, Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{{
			StateEpoch: stateEpoch, StartOffset: startOffset,
			StateBatches: []kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch{{FirstOffset: offset, LastOffset: offset, DeliveryState: 2}},
		}}},
	}}
	code := func(r *kmsg.WriteShareGroupStateResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }
	return kerr.ErrorForCode(code(AskCoordinator(g.c, 2, g.key(), req, code)))
}

// wantPositions checks the start offset and the lag of each partition.
func (g shareGroup) wantPositions(want ...[2]int64) {
	g.c.t.Helper()
	var got [][2]int64
	req := &kmsg.DescribeShareGroupOffsetsRequest{Version: 1, Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}}}
	AskCoordinator(g.c, 0, "g", req, func(r *kmsg.DescribeShareGroupOffsetsResponse) int16 {
		code := r.Groups[0].ErrorCode
		got = nil
		for _, t := range r.Groups[0].Topics {
			for _, p := range t.Partitions {
				got, code = append(got, [2]int64{p.StartOffset, p.Lag}), max(code, p.ErrorCode)
			}
		}
		return code
	})
	if !slices.Equal(got, want) {
		g.c.t.Fatalf("start offsets and lags %v, want %v", got, want)
	}
}

func (g shareGroup) produce(n int) {
	g.c.t.Helper()
	ctx, cancel := context.WithTimeout(g.c.t.Context(), Timeout)
	defer cancel()
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: "t"}
	}
	if err := g.c.Client().ProduceSync(ctx, records...).FirstErr(); err != nil {
		g.c.t.Fatal(err)
	}
}

func (g shareGroup) storedPartitions() (n float64) {
	for id := range int32(3) {
		n += g.c.Node(id + 1).Metric("share_state_partitions")
	}
	return n
}

func TestShareGroupSurvivesTheCrashOfBothCoordinators(t *testing.T) {
	t.Parallel()
	g := startShareGroup(t, map[string]string{"share.coordinator.state.topic.prune.interval.ms": "50"})
	c := g.c
	g.produce(10)
	epoch := g.awaitAssignment("a", 0, 0, 1)
	stateEpoch := g.read().StateEpoch
	stateCoordinator := c.AwaitISR(meta.ShareGroupState, 0, 1, 2, 3)
	for _, offset := range []int64{4, 5, 7} {
		if err := g.accept(stateEpoch, 2, offset); err != nil {
			t.Fatal(err)
		}
	}
	c.Await("the state topic is pruned", func() bool {
		// A pruning keeps a write that was not yet committed, and the next one needs a further write.
		if err := g.accept(stateEpoch, 2, 7); err != nil {
			t.Fatal(err)
		}
		req := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
			Topic: meta.ShareGroupState, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -2}},
		}}}
		const recordsSoFar = 2 + 1 + 3 // two initializations, the read and the writes
		return stateCoordinator.Do(req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset >= recordsSoFar
	})

	for _, topic := range []string{meta.ShareGroupState, meta.ConsumerOffsets} {
		coordinator := c.AwaitISR(topic, 0, 1, 2, 3)
		c.Crash(coordinator)
		if resp := g.heartbeat("a", epoch); resp.ErrorCode != 0 || resp.MemberEpoch != epoch {
			t.Fatalf("heartbeat after the crash of the leader of %s: %+v", topic, resp)
		}
		g.wantPositions([2]int64{2, 5}, [2]int64{-1, -1})
		c.Start(coordinator)
	}
}

func TestShareGroupOffsetsCanBeResetAndDeleted(t *testing.T) {
	t.Parallel()
	g := startShareGroup(t, nil)
	c := g.c
	g.produce(10)
	alter := func(offset int64) error {
		req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: "t", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}},
		}}
		code := func(r *kmsg.AlterShareGroupOffsetsResponse) int16 { return r.ErrorCode }
		return kerr.ErrorForCode(code(AskCoordinator(c, 0, "g", req, code)))
	}
	want := func(got, want error) {
		t.Helper()
		if got != want {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
	want(alter(7), nil)
	g.wantPositions([2]int64{7, 3})
	stateEpoch := g.read().StateEpoch
	want(g.accept(stateEpoch, 7, 8), nil)
	want(alter(1), nil)
	want(g.accept(stateEpoch, 9, 9), kerr.FencedStateEpoch)

	g.awaitAssignment("a", 0, 0, 1)
	g.wantPositions([2]int64{1, 9}, [2]int64{0, 0})
	want(alter(0), kerr.NonEmptyGroup)
	g.heartbeat("a", -1)

	deleteOffsets := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"}}}
	AskCoordinator(c, 0, "g", deleteOffsets, func(r *kmsg.DeleteShareGroupOffsetsResponse) int16 { return r.ErrorCode })
	g.wantPositions()
	want(kerr.ErrorForCode(g.read().ErrorCode), kerr.InvalidRequest)

	want(alter(3), nil)
	code := func(r *kmsg.DeleteGroupsResponse) int16 { return r.Groups[0].ErrorCode }
	want(kerr.ErrorForCode(code(AskCoordinator(c, 0, "g", &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}, code))), nil)
	if n := g.storedPartitions(); n != 0 {
		t.Errorf("%v share partitions are left of the deleted group", n)
	}

	want(alter(3), nil)
	c.Node(1).Do(&kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"t"}, TimeoutMillis: 10_000})
	c.Await("the state of the deleted topic is gone", func() bool { return g.storedPartitions() == 0 })
}
