package clustertest

import (
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/brokertest"
	"millrace/broker/meta"
)

// startForShareFetch starts a cluster with one share coordinator, in which the group "g" begins at the earliest offset
// and has the dead-letter topic "dlq.t" on node 3.
func startForShareFetch(t *testing.T, groupConfigs ...string) *Cluster {
	return startForShareFetchWith(t, map[string]string{}, groupConfigs...)
}

func startForShareFetchWith(t *testing.T, props map[string]string, groupConfigs ...string) *Cluster {
	t.Parallel()
	maps.Copy(props, map[string]string{
		"share.coordinator.state.topic.num.partitions": "1", "offsets.topic.num.partitions": "1",
		"group.share.min.heartbeat.interval.ms": "100", "group.share.heartbeat.interval.ms": "100",
	})
	c := Start(t, Options{Controllers: 1, Props: props})
	c.CreateTopic("dlq.t", [][]int32{{3}}, "errors.deadletterqueue.group.enable", "true")
	c.setGroupConfigs(append(groupConfigs, "share.auto.offset.reset", "earliest",
		"errors.deadletterqueue.topic.name", "dlq.t", "errors.deadletterqueue.copy.record.enable", "true")...)
	return c
}

// setGroupConfigs sets configs of the group "g" through node 1. Its arguments alternate keys and values.
func (c *Cluster) setGroupConfigs(pairs ...string) {
	c.t.Helper()
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g"}
	for pair := range slices.Chunk(pairs, 2) {
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: pair[0], Value: &pair[1]})
	}
	resp := c.Node(1).Do(&kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}})
	wantCode(c.t, "set the group's configs", resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode, nil)
}

func TestNextLeaderKeepsAcknowledgementsAndWritesPendingDeadLetters(t *testing.T) {
	c := startForShareFetch(t)
	c.CreateTopic("t", [][]int32{{1, 2}}, "min.insync.replicas", "1")
	c.Node(1).produce("t", "held", "accepted", "rejected", "accepted")
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	defer cancel()
	results := make(chan error, 100)
	consumer := c.Client(kgo.ShareGroup("g"), kgo.ConsumeTopics("t"),
		kgo.ShareAckCallback(func(_ *kgo.Client, r kgo.ShareAckResults) { results <- r.Error() }))
	records := consumer.PollFetches(ctx).Records()
	if len(records) != 4 {
		t.Fatalf("got %d records", len(records))
	}
	c.Stop(c.Node(3))
	consumer.MarkAcks(kgo.AckAccept, records[1], records[3])
	consumer.MarkAcks(kgo.AckReject, records[2])
	must(t, consumer.FlushAcks(ctx))
	for len(results) > 0 {
		must(t, <-results)
	}
	c.Node(1).awaitMetric("share_archiving_records", 1)

	c.Crash(c.Node(1))
	c.Start(c.Node(3))
	c.Node(2).produce("t", "new")
	var got []string
	for !slices.Contains(got, "new") && ctx.Err() == nil {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, []string{"held", "new"}) {
		t.Errorf("the next leader delivered %q", got)
	}
	letters := c.Client(kgo.ConsumeTopics("dlq.t")).PollFetches(ctx).Records()
	if len(letters) != 1 || string(letters[0].Value) != "rejected" {
		t.Errorf("dead letters: %v", letters)
	}
	c.Node(2).awaitMetric("share_archiving_records", 0)
}

// initializeShareState gives the group "g" a state in partition 0 of the topic "t". It returns the topic's ID and the
// share coordinator.
func (c *Cluster) initializeShareState() (id [16]byte, coordinator *Node) {
	c.t.Helper()
	id = c.Node(1).Do(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("t")}}}).(*kmsg.MetadataResponse).Topics[0].TopicID
	key := "g:" + base64.RawURLEncoding.EncodeToString(id[:]) + ":0"
	c.Node(1).Do(&kmsg.FindCoordinatorRequest{Version: 6, CoordinatorType: 2, CoordinatorKeys: []string{key}})
	coordinator = c.AwaitISR(meta.ShareGroupState, 0, 1, 2, 3)
	c.Await("the share state is initialized", func() bool {
		resp := coordinator.Do(&kmsg.InitializeShareGroupStateRequest{GroupID: "g", Topics: []kmsg.InitializeShareGroupStateRequestTopic{{
			TopicID: id, Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{{StateEpoch: 1}},
		}}})
		return resp.(*kmsg.InitializeShareGroupStateResponse).Topics[0].Partitions[0].ErrorCode == 0
	})
	return id, coordinator
}

// shareFetchOne returns a request for one record.
func shareFetchOne(topicID [16]byte, member string, epoch int32) *kmsg.ShareFetchRequest {
	return &kmsg.ShareFetchRequest{
		Version: 2, GroupID: kmsg.StringPtr("g"), MemberID: &member, ShareSessionEpoch: epoch,
		MaxWaitMillis: int32(Timeout.Milliseconds()), MaxBytes: 1 << 20, MaxRecords: 1, ShareAcquireMode: 1,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: topicID, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}},
	}
}

func TestAcknowledgementsWaitForTheCoordinatorAndShareAWrite(t *testing.T) {
	const workers = 16
	c := startForShareFetchWith(t, map[string]string{sessionTimeout: outlastsCuts})
	c.CreateTopic("t", [][]int32{{1, 2, 3}})
	c.Node(1).produce("t", numberedValues(workers)...)
	id, coordinator := c.initializeShareState()
	leader := c.Node(coordinator.ID%3 + 1)
	c.reassign("t", 0, leader.ID)
	c.awaitLeader("t", leader.ID)

	refused := coordinator.Do(shareFetchOne(id, "lost", 0)).(*kmsg.ShareFetchResponse)
	p := refused.Topics[0].Partitions[0]
	wantCode(t, "ShareFetch at another broker", p.ErrorCode, kerr.NotLeaderForPartition)
	if n := refused.NodeEndpoints; p.CurrentLeader.LeaderID != leader.ID || len(n) != 1 || fmt.Sprintf("%s:%d", n[0].Host, n[0].Port) != leader.Addr {
		t.Errorf("the leader is given as %+v at %+v", p.CurrentLeader, n)
	}

	var conns []*brokertest.Conn
	var acks []*kmsg.ShareFetchRequest
	for i := range int64(workers) {
		conn, member := leader.Dial(), fmt.Sprint(i)
		conn.Do(shareFetchOne(id, member, 0))
		ack := shareFetchOne(id, member, 1)
		ack.MaxRecords = 0
		ack.Topics[0].Partitions[0].AcknowledgementBatches = []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
			{FirstOffset: i, LastOffset: i, AcknowledgeTypes: []int8{int8(kgo.AckAccept)}},
		}
		conns, acks = append(conns, conn), append(acks, ack)
	}
	const answered = `request_duration_seconds_count{api="ShareFetch"}`
	c.Cut(leader, coordinator)
	for i, conn := range conns {
		conn.Send(acks[i])
	}
	leader.awaitMetric("share_accepted_records_total", workers)
	if n := leader.Metric(answered); n != workers {
		t.Errorf("%v requests are answered while the coordinator is cut off, want only the %d fetches", n, workers)
	}
	c.Heal()
	for i, conn := range conns {
		wantCode(t, "accept", conn.Receive(acks[i]).(*kmsg.ShareFetchResponse).Topics[0].Partitions[0].AcknowledgeErrorCode, nil)
	}
	if n := leader.Metric("share_partition_writes_total"); n != 2 {
		t.Errorf("%v writes, want one for the first acknowledgement and one for the others", n)
	}
}
