package hostile

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/api/share/window"
	"millrace/tools/test/rig"
)

// The blocked records of these groups and partitions would take several times a node's memory for share partitions.
const orderedGroups, keyedPartitions = 8, 9

func orderedGroup(i int) string { return fmt.Sprint(tenant, "-ordered-", i) }

// storeKeyedRecords fills keyedTopic with records of two keys in turn, each of which a group must remember while it is blocked.
func storeKeyedRecords(ctx context.Context, c *cluster) error {
	for i := range orderedGroups {
		err := rig.ConfigureGroup(ctx, c.Bootstrap(), c, orderedGroup(i), map[string]string{
			"share.auto.offset.reset": "earliest", "share.ordered": "key", "share.retry.backoff.ms": "60000",
		})
		if err != nil {
			return err
		}
	}
	client, err := c.client(tenant, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer client.Close()
	for partition := range int32(keyedPartitions) {
		records := make([]*kgo.Record, window.MaxOrdered+1000)
		for i := range records {
			records[i] = &kgo.Record{Topic: keyedTopic, Partition: partition, Key: []byte{byte(i % 2)}}
		}
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return fmt.Errorf("produce to %s: %w", keyedTopic, err)
		}
	}
	return nil
}

// blockEveryKey returns an attack whose members release each record, so that all later ones stay blocked.
func blockEveryKey() attack {
	return attack{name: "queues: block every key of ordered groups", rounds: 10, prepare: func() func(context.Context, *cluster, int, string) {
		var members atomic.Int64
		return func(ctx context.Context, c *cluster, node int, user string) {
			if node != 0 {
				return
			}
			group := orderedGroup(int(members.Add(1) % orderedGroups))
			client, err := c.client(user, kgo.ShareGroup(group), kgo.ConsumeTopics(keyedTopic), kgo.WithContext(ctx))
			if err != nil {
				return
			}
			defer client.Close()
			for ctx.Err() == nil {
				client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckRelease) })
			}
		}
	}}
}
