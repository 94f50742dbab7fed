package monitoring

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/test/rig"
)

// startLoad starts a light load: a producer, a transactional producer, a consumer group and a share group, and an idle
// queue. The producer also sends one record that is too large, so that there is an error to show.
// startLoad returns when each client has made progress.
func startLoad(ctx context.Context, bootstrap string, running rig.Nodes) (stop func(), err error) {
	if err := rig.CreateTopic(ctx, bootstrap, "orders", 6, map[string]*string{"max.message.bytes": new("10000")}); err != nil {
		return nil, err
	}
	if err := rig.CreateTopic(ctx, bootstrap, "jobs", 1, map[string]*string{"retention.consumed.groups": new("jobs")}); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var clients sync.WaitGroup
	stop = func() {
		cancel()
		clients.Wait()
	}
	produce := func(ctx context.Context, c *kgo.Client, size int) error {
		return c.ProduceSync(ctx, kgo.SliceRecord(make([]byte, size))).FirstErr()
	}
	consume := func(ctx context.Context, c *kgo.Client) error { return c.PollFetches(ctx).Err() }
	for _, client := range []struct {
		opts []kgo.Opt
		step func(context.Context, *kgo.Client) error
	}{
		{nil, func(ctx context.Context, c *kgo.Client) error { return produce(ctx, c, 1000) }},
		{[]kgo.Opt{kgo.TransactionalID("payments")}, func(ctx context.Context, c *kgo.Client) error {
			if err := c.BeginTransaction(); err != nil {
				return err
			}
			return c.EndTransaction(ctx, produce(ctx, c, 1000) == nil)
		}},
		{[]kgo.Opt{kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders")}, consume},
		{[]kgo.Opt{kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders")}, consume},
	} {
		c, err := kgo.NewClient(append(append(rig.ClientOptions(bootstrap), kgo.DefaultProduceTopic("orders"),
			kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression())), client.opts...)...)
		if err == nil {
			err = rig.Eventually(ctx, running, func(ctx context.Context) error { return client.step(ctx, c) })
		}
		if err != nil {
			stop()
			return nil, err
		}
		if client.opts == nil {
			_ = produce(ctx, c, 20_000) // the dashboard's query of rejected batches fails if this does not
		}
		clients.Go(func() {
			defer c.Close()
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				_ = client.step(ctx, c) // errors are expected once a node has been killed
			}
		})
	}
	return stop, nil
}
