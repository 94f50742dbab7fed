//go:build long

package queue

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/brokertest"
	"millrace/broker/feature/queue/header"
	"millrace/segment/batch"
)

// oneRecordBatch returns a batch with one record. shape, if not nil, may change the batch or add records.
func oneRecordBatch(t *testing.T, shape func(*batch.Builder)) []byte {
	t.Helper()
	b := batch.NewBuilder()
	b.Add(time.Now().UnixMilli(), []byte("k0"), []byte("v"))
	if shape != nil {
		shape(b)
	}
	return buildBatch(t, b)
}

func buildBatch(t *testing.T, b *batch.Builder) []byte {
	t.Helper()
	out, err := b.Build(nil)
	if err != nil {
		t.Fatalf("build batch: %v", err)
	}
	return out
}

// batchRequest returns a request that appends the batch, unchanged, to partition 0.
func batchRequest(topic string, records []byte) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Version: 11, Acks: -1, TimeoutMillis: 10_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}},
	}}}
}

func produceBatch(c *brokertest.Conn, topic string, records []byte) kmsg.ProduceResponseTopicPartition {
	return c.Do(batchRequest(topic, records)).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
}

func TestABatchWithABadQueueHeaderIsRefusedWithEveryCodec(t *testing.T) {
	n := brokertest.Start(t, nil)
	c := n.Dial(t)
	c.CreateTopic("jobs", 1, "queue.features", "delay,priority", "queue.delay.max.ms", "1000")
	c.CreateTopic("plain", 1)
	for codec := batch.None; codec <= batch.Zstd; codec++ {
		bad := oneRecordBatch(t, func(b *batch.Builder) {
			b.Codec = codec
			b.Add(time.Now().UnixMilli(), nil, nil, batch.Header{Key: header.DelayMs, Value: []byte("1001")})
			b.Add(time.Now().UnixMilli(), nil, nil, batch.Header{Key: header.TTLMs, Value: []byte("not a feature of the topic")})
			b.Add(time.Now().UnixMilli(), nil, nil, batch.Header{Key: header.Priority})
		})
		got := produceBatch(c, "jobs", bad)
		if got.ErrorCode != kerr.InvalidRecord.Code || !strings.Contains(*got.ErrorMessage, header.DelayMs) {
			t.Fatalf("%v: error %d, %+v", codec, got.ErrorCode, got)
		}
		if e := got.ErrorRecords; len(e) != 2 || e[0].RelativeOffset != 1 || e[1].RelativeOffset != 3 || !strings.Contains(*e[1].ErrorMessage, header.Priority) {
			t.Errorf("%v: record errors %+v", codec, e)
		}
		if got := produceBatch(c, "plain", bad); got.ErrorCode != 0 {
			t.Errorf("%v: error %d from a topic without features", codec, got.ErrorCode)
		}
	}
	if got := produceBatch(c, "jobs", oneRecordBatch(t, nil)); got.ErrorCode != 0 || got.BaseOffset != 0 {
		t.Errorf("the next batch got error %d and offset %d", got.ErrorCode, got.BaseOffset)
	}
}

func TestProducersContinueAfterABadQueueHeader(t *testing.T) {
	n := brokertest.Start(t, nil)
	n.Dial(t).CreateTopic("jobs", 1, "queue.features", "priority")
	for _, transactional := range []bool{false, true} {
		options := []kgo.Opt{kgo.SeedBrokers(n.Addr), kgo.DefaultProduceTopic("jobs")}
		if transactional {
			options = append(options, kgo.TransactionalID("billing"))
		}
		client, err := kgo.NewClient(options...)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		for _, x := range []struct {
			priority string
			want     error
		}{{"1", nil}, {"urgent", kerr.InvalidRecord}, {"2", nil}} {
			if transactional {
				if err := client.BeginTransaction(); err != nil {
					t.Fatal(err)
				}
			}
			record := &kgo.Record{Headers: []kgo.RecordHeader{{Key: header.Priority, Value: []byte(x.priority)}}}
			if err := client.ProduceSync(t.Context(), record).FirstErr(); !errors.Is(err, x.want) {
				t.Fatalf("transactional %v, priority %s: %v", transactional, x.priority, err)
			}
			if transactional {
				if err := client.EndTransaction(t.Context(), x.want == nil); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

func TestClientsCannotForgeTheMarksOfTheBroker(t *testing.T) {
	n := brokertest.Start(t, nil)
	c := n.Dial(t)
	c.CreateTopic("jobs", 1, "queue.features", "delay")
	c.CreateTopic("plain", 1)
	marked := batch.Batch(oneRecordBatch(t, nil))
	marked.SetHidden(0)
	for name, forged := range map[string][]byte{
		"attribute":   marked,
		"producer ID": oneRecordBatch(t, func(b *batch.Builder) { b.ProducerID = batch.BrokerProducerID }),
		"transaction": oneRecordBatch(t, func(b *batch.Builder) {
			b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = batch.BrokerProducerID, 0, 0, true
		}),
	} {
		for _, topic := range []string{"jobs", "plain"} {
			req := batchRequest(topic, forged)
			req.TransactionID = kmsg.StringPtr("billing")
			if got := c.Do(req).(*kmsg.ProduceResponse).Topics[0].Partitions[0]; got.ErrorCode != kerr.InvalidRecord.Code {
				t.Errorf("%s in %s: error %d", name, topic, got.ErrorCode)
			}
		}
	}
	got := c.Do(&kmsg.InitProducerIDRequest{Version: 4, ProducerID: batch.BrokerProducerID}).(*kmsg.InitProducerIDResponse)
	if got.ProducerID == batch.BrokerProducerID {
		t.Error("InitProducerId returned the reserved ID")
	}
}

// The max timestamp of the batch is what the delay counts from, and ListOffsets shows it.
func TestADelayCountsFromTheBrokersClockIfTheTimestampIsOld(t *testing.T) {
	n := brokertest.Start(t, nil)
	c := n.Dial(t)
	c.CreateTopic("jobs", 1, "queue.features", "delay")
	b := batch.NewBuilder()
	b.Add(1000, nil, nil, batch.Header{Key: header.DelayMs, Value: []byte("3600000")})
	sentMs := time.Now().UnixMilli()
	if got := produceBatch(c, "jobs", buildBatch(t, b)); got.ErrorCode != 0 {
		t.Fatalf("error %d", got.ErrorCode)
	}
	const maxTimestamp = -3
	req := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: "jobs", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: maxTimestamp}}},
	}}
	if got := c.Do(req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]; got.Offset != 0 || got.Timestamp < sentMs {
		t.Errorf("the batch was sent at %d, but ListOffsets returns %+v", sentMs, got)
	}
}
