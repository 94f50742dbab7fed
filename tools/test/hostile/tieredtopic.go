package hostile

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/tier/store/storetest"
	"millrace/broker/feature/tier/tiers"
	"millrace/segment/batch"
	"millrace/tools/test/rig"
)

const (
	// storeLatency is added to each request, so that the loads in progress can reach their limit.
	storeLatency = 20 * time.Millisecond
	// tieredValueBytes is that of a tiered record, which is a batch of its own. A small response then holds a whole chunk in memory.
	tieredValueBytes = 50_000
)

func withLatency(storetest.Request) storetest.Fault {
	time.Sleep(storeLatency)
	return storetest.None
}

// tieredTopic is a topic whose records only the store has. Its partitions have the same offsets and timestamps.
type tieredTopic struct {
	name       string
	id         [16]byte
	partitions int32
	end        int64
	began      time.Time
}

func (t tieredTopic) anyOffset() int64 { return rand.Int64N(t.end) }

func (t tieredTopic) timeOf(offset int64) time.Time {
	return t.began.Add(time.Duration(offset) * time.Millisecond)
}

func createTiered(ctx context.Context, c *cluster, name string, partitions int32, replicas int16) (id [16]byte, _ error) {
	err := rig.WithAdmin(c.Bootstrap(), func(admin *kadm.Client) error {
		created, err := admin.CreateTopic(ctx, partitions, replicas, map[string]*string{"remote.storage.enable": new("true"), "local.retention.ms": new("1")}, name)
		id = created.ID
		if err != nil {
			return fmt.Errorf("create topic %s: %w: %s", name, err, created.ErrMessage)
		}
		return nil
	})
	return id, err
}

// storeTiered creates a topic with the given size of each partition, and returns when its records have left the leaders' logs.
func storeTiered(ctx context.Context, c *cluster, name string, partitions int32, replicas int16, megabytes int64) (t tieredTopic, err error) {
	t = tieredTopic{name: name, partitions: partitions, end: megabytes * 1_000_000 / tieredValueBytes, began: time.Now().Add(-time.Minute)}
	if t.id, err = createTiered(ctx, c, name, partitions, replicas); err != nil {
		return t, err
	}
	client, err := kgo.NewClient(append(rig.ClientOptions(c.Bootstrap()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(tieredValueBytes*3/2), kgo.UnknownTopicRetries(-1))...)
	if err != nil {
		return t, err
	}
	defer client.Close()
	var records []*kgo.Record
	value := make([]byte, tieredValueBytes)
	for offset := range t.end {
		for p := range partitions {
			records = append(records, &kgo.Record{Topic: name, Partition: p, Value: value, Timestamp: t.timeOf(offset)})
		}
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return t, fmt.Errorf("produce to %s: %w", name, err)
	}
	return t, rig.EventuallyWithin(ctx, c, rig.Patience, 100*time.Millisecond, func(ctx context.Context) error { return t.checkOnlyRemote(ctx, client) })
}

func (t tieredTopic) checkOnlyRemote(ctx context.Context, client *kgo.Client) error {
	described, err := tiers.TopicCall.Ask(ctx, client.SeedBrokers()[0], t.name, tiers.Query{})
	done := int32(0)
	for _, p := range described.Partitions {
		if p.LocalStart == t.end {
			done++
		}
	}
	if err == nil && done < t.partitions {
		err = fmt.Errorf("%s still has local records: %+v", t.name, described.Partitions)
	}
	return err
}

// fetch reads one record. Like a consumer, it repeats the request after an empty response and after an error that is retriable.
func (t tieredTopic) fetch(ctx context.Context, client *kgo.Client, partition int32, offset int64) (result error) {
	_ = rig.Retry(ctx, 10*time.Millisecond, func() error {
		if result = t.fetchOnce(ctx, client, partition, offset); errors.Is(result, kerr.OffsetOutOfRange) || errors.Is(result, rig.ErrAnomaly) {
			return nil
		}
		return result
	})
	return result
}

func (t tieredTopic) fetchOnce(ctx context.Context, client *kgo.Client, partition int32, offset int64) error {
	listed, err := kadm.NewClient(client).ListTopics(ctx, t.name)
	if err != nil {
		return err
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes, req.MaxWaitMillis = 1, 500
	req.Topics = []kmsg.FetchRequestTopic{{Topic: t.name, TopicID: t.id, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, client.Broker(int(listed[t.name].Partitions[partition].Leader)))
	if err != nil {
		return err
	}
	if len(resp.Topics) == 0 {
		return fmt.Errorf("the response has only the error code %d", resp.ErrorCode)
	}
	answer := resp.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
		return err
	}
	b, _, err := batch.Next(answer.RecordBatches)
	if err == nil && (b.BaseOffset() != offset || !b.ValidCRC()) {
		err = fmt.Errorf("%w: the batch for offset %d is corrupt, or begins at %d", rig.ErrAnomaly, offset, b.BaseOffset())
	}
	return err
}

// search finds an offset of each partition by its time.
func (t tieredTopic) search(ctx context.Context, client *kgo.Client, offset int64) error {
	listed, err := kadm.NewClient(client).ListOffsetsAfterMilli(ctx, t.timeOf(offset).UnixMilli(), t.name)
	err = errors.Join(err, listed.Error())
	listed.Each(func(l kadm.ListedOffset) {
		if err == nil && l.Offset != offset {
			err = fmt.Errorf("%w: the time of offset %d gives offset %d", rig.ErrAnomaly, offset, l.Offset)
		}
	})
	return err
}
