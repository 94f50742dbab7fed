package queues

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/extension"
	"millrace/tools/client/records"
)

// retryFor is longer than a failover takes.
const retryFor = 15 * time.Second

// Leaders sends requests to the leaders of a topic. It is safe for concurrent use.
type Leaders struct {
	client *kgo.Client
	known  atomic.Pointer[records.Topic]
}

// LeadersOf finds the leaders of a topic.
func LeadersOf(ctx context.Context, client *kgo.Client, topic string) (*Leaders, error) {
	t := &Leaders{client: client}
	return t, t.refresh(ctx, topic)
}

func (t *Leaders) refresh(ctx context.Context, name string) error {
	found, err := records.LookUp(ctx, t.client, name, 0)
	if err == nil {
		t.known.Store(&found)
	}
	return err
}

// Partitions returns the topic's partitions in ascending order.
func (t *Leaders) Partitions() []int32 { return t.known.Load().Partitions() }

// Ask sends a query to the leader of a partition and decodes the answer. It repeats the query after temporary errors.
func (t *Leaders) Ask(ctx context.Context, partition int32, kind kmsg.ConfigResourceType, query, answer any) error {
	topic := t.known.Load()
	if err := topic.Check(partition); err != nil {
		return err
	}
	req := extension.NewRequest(kind, topic.Name, query)
	ctx, cancel := context.WithTimeout(ctx, retryFor)
	defer cancel()
	err := records.Retry(ctx, func() error {
		err := t.askOnce(ctx, partition, req, answer)
		if records.IsTemporary(err) {
			_ = t.refresh(ctx, topic.Name) // after a failure the next attempt uses the old leader
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%s-%d: %w", topic.Name, partition, err)
	}
	return nil
}

func (t *Leaders) askOnce(ctx context.Context, partition int32, req *kmsg.DescribeConfigsRequest, answer any) error {
	topic := t.known.Load()
	if !topic.Has(partition) || topic.Leaders[partition] < 0 {
		return kerr.LeaderNotAvailable
	}
	resp, err := req.RequestWith(ctx, t.client.Broker(int(topic.Leaders[partition])))
	if err != nil {
		return err
	}
	return extension.ReadAnswer(resp, answer)
}
