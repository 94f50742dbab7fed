package clustertest

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/brokertest"
	"millrace/broker/queue/header"
	"millrace/segment/batch"
)

var onFirst = [][]int32{{1}}

// aged returns a record for partition 0 of t that was created some time ago. ttl is its header, or 0.
func aged(value string, age, ttl time.Duration) *kgo.Record {
	r := &kgo.Record{Topic: "t", Value: []byte(value), Timestamp: time.Now().Add(-age)}
	if ttl > 0 {
		r.Headers = []kgo.RecordHeader{{Key: header.TTLMs, Value: strconv.AppendInt(nil, ttl.Milliseconds(), 10)}}
	}
	return r
}

func (c *Cluster) send(records ...*kgo.Record) {
	c.t.Helper()
	must(c.t, c.Client().ProduceSync(c.t.Context(), records...).FirstErr())
}

// wantPolled polls until it has as many records as wanted, and compares their values in sorted order.
func wantPolled(t *testing.T, consumer *kgo.Client, want ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	defer cancel()
	var got []string
	for len(got) < len(want) && ctx.Err() == nil {
		fetches := consumer.PollFetches(ctx)
		fetches.EachError(func(topic string, partition int32, err error) { t.Errorf("poll %s-%d: %v", topic, partition, err) })
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Fatalf("polled %q, want %q", got, want)
	}
}

// dialAs returns a connection that has announced a client library.
func (n *Node) dialAs(software string) *brokertest.Conn {
	conn := n.Dial()
	conn.Do(&kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: software, ClientSoftwareVersion: "1"})
	return conn
}

func firstPartition(resp kmsg.Response) kmsg.FetchResponseTopicPartition {
	return resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
}

func fetchedValues(p kmsg.FetchResponseTopicPartition) []string {
	parsed, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &p, kgo.DefaultDecompressor(), nil)
	return replicaContent{records: parsed.Records}.values()
}

func (n *Node) wantFetched(topic string, want ...string) {
	n.cluster.t.Helper()
	var got []string
	defer func() {
		if n.cluster.t.Failed() {
			n.cluster.t.Logf("node %d served %q", n.ID, got)
		}
	}()
	n.cluster.Await(fmt.Sprintf("node %d serves %q from %s", n.ID, want, topic), func() bool {
		p := n.fetch(fetchRequest(topic, 0))
		got = fetchedValues(p)
		return p.ErrorCode == 0 && slices.Equal(got, want)
	})
}

// setConfigs alters a topic. configs alternates keys and values, and an empty value deletes the key.
func setConfigs(ctx context.Context, client *kgo.Client, topic string, configs ...string) error {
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

func TestExpiredRecordsStayHiddenAcrossAFailover(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{})
	c.CreateTopic("t", onAll, "queue.features", "ttl", "message.ttl.ms", "3600000")
	c.send(
		aged("a", time.Minute, 0),
		aged("past its own TTL", time.Minute, time.Second),
		aged("past the topic's lower TTL", 2*time.Hour, 24*time.Hour),
		aged("b", time.Minute, time.Hour),
		aged("past the topic's TTL", 2*time.Hour, 0),
	)
	consumer := c.Client(kgo.ConsumeTopics("t"))
	wantPolled(t, consumer, "a", "b")
	c.Node(3).wantFetched("t", "a", "b") // a follower

	c.Crash(c.Node(1))
	leader := c.AwaitISR("t", 0, 2, 3)
	c.send(aged("expired", time.Minute, time.Second), aged("c", 0, 0))
	wantPolled(t, consumer, "c")
	c.send(aged("about to expire", 0, 300*time.Millisecond))
	leader.wantFetched("t", "a", "b", "c")

	raw := fetchRequest("t", 0)
	raw.ReplicaID = -2
	if got := fetchedValues(leader.fetch(raw)); len(got) != 8 {
		t.Errorf("a tool that compares replicas read %q, want all 8 records", got)
	}
}

func TestAHiddenTailIsScannedOnceAndEndsOnlyWithAnEmptyBatchForKnownClients(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Single: true})
	n := c.Node(1)
	c.CreateTopic("t", onFirst, "queue.features", "ttl", "message.ttl.ms", "60000")
	c.CreateTopic("other", onFirst)
	n.produce("other", "x")
	const hidden = 24_000 // several passes
	records := make([]*kgo.Record, hidden)
	for i := range records {
		records[i] = aged(strings.Repeat("v", 500), time.Hour, 0)
	}
	c.send(records...)

	both := fetchRequest("t", 0)
	both.Topics = append(both.Topics, fetchRequest("other", 0).Topics...)
	both.MinBytes, both.MaxWaitMillis = 1, 60_000
	if got := fetchedValues(n.Do(both).(*kmsg.FetchResponse).Topics[1].Partitions[0]); len(got) != 1 {
		t.Fatalf("the partition behind the hidden range has %q", got)
	}
	if scanned := n.Metric("fetch_scanned_records_total"); scanned == 0 || scanned >= hidden {
		t.Fatalf("%v records were scanned before the other partition was served", scanned)
	}

	poll := fetchRequest("t", 0)
	poll.MinBytes, poll.MaxWaitMillis = 1, 60_000
	for _, software := range []string{"apache-kafka-java", "librdkafka", "confluent-kafka-python", "kgo"} {
		b := batch.Batch(firstPartition(n.dialAs(software).Do(poll)).RecordBatches)
		if len(b) != batch.HeaderSize || b.NextOffset() != hidden || b.LeaderEpoch() != n.Partition("t", 0).LeaderEpoch {
			t.Fatalf("%s got %x, want an empty batch that ends the log", software, []byte(b))
		}
	}

	other, known := n.dialAs("sarama"), n.dialAs("kgo")
	atEnd := fetchRequest("t", hidden)
	atEnd.MinBytes, atEnd.MaxWaitMillis = 1, 60_000
	other.Send(poll)
	known.Send(atEnd)
	c.Await("the fetches wait", func() bool { return n.Metric("parked_fetches") == 2 })
	c.send(aged("hidden", time.Hour, 0))
	c.Await("the fetches have passed the record", func() bool {
		return n.Metric("fetch_scanned_records_total") > hidden && n.Metric("parked_fetches") == 2
	})
	if scanned := n.Metric("fetch_scanned_records_total"); scanned > hidden+2 {
		t.Errorf("%v records were scanned, want each of %d once", scanned, hidden)
	}
	c.send(aged("visible", 0, 0))
	for _, resp := range []kmsg.Response{other.Receive(poll), known.Receive(atEnd)} {
		if got := fetchedValues(firstPartition(resp)); !slices.Equal(got, []string{"visible"}) {
			t.Errorf("a waiting fetch got %q", got)
		}
	}

	must(t, setConfigs(t.Context(), c.Client(), "t", "message.ttl.ms", "86400000"))
	c.Await("a longer TTL shows the first record again", func() bool {
		b := batch.Batch(n.fetch(fetchRequest("t", 0)).RecordBatches)
		return len(b) > 0 && b.BaseOffset() == 0
	})
	wantCode(t, "delete records", n.deleteRecords("t", 10).ErrorCode, nil)
	wantCode(t, "fetch deleted records", n.fetch(fetchRequest("t", 0)).ErrorCode, kerr.OffsetOutOfRange)
}

func TestATruncatedOffsetIsNoLongerKnownToBeHidden(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Controllers: 1, Props: map[string]string{"auto.leader.rebalance.enable": "false"}})
	c.CreateTopic("t", [][]int32{{1, 2}}, "queue.features", "ttl", "unclean.leader.election.enable", "true", "min.insync.replicas", "1")
	c.Stop(c.Node(2))
	c.AwaitISR("t", 0, 1)
	c.send(aged("hidden", time.Hour, time.Second))
	if p := c.Node(1).fetch(fetchRequest("t", 0)); p.HighWatermark != 1 || len(p.RecordBatches) > 0 {
		t.Fatalf("fetched %+v, want one hidden record", p)
	}
	c.Cut(c.Node(1), c.Nodes...)
	c.Start(c.Node(2))
	c.Node(2).produce("t", "visible")
	c.Heal()
	c.Node(1).wantFetched("t", "visible")
}
