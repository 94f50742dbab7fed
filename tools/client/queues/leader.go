package queues

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/extension"
	"millrace/tools/client/records"
)

// retryFor is longer than a failover takes.
const retryFor = 15 * time.Second

// Leaders sends requests to the leaders of a topic. It is safe for concurrent use.
type Leaders struct {
	client   *kgo.Client
	known    atomic.Pointer[records.Topic]
	lookedUp atomic.Pointer[time.Time]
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
		t.lookedUp.Store(new(time.Now()))
	}
	return err
}

// leadersAge is how long workers use the cached leaders and number of partitions.
const leadersAge = 5 * time.Second

// goneError means that a topic has been deleted. Kafka's error alone would count as temporary.
type goneError struct{ error }

func (e goneError) Unwrap() error { return e.error }

// current returns the topic, which it looks up again if force is set or after leadersAge. If the cluster does not answer,
// it returns the cached topic.
func (t *Leaders) current(ctx context.Context, force bool) (*records.Topic, error) {
	last := t.lookedUp.Load()
	due := time.Since(*last) >= leadersAge && t.lookedUp.CompareAndSwap(last, new(time.Now())) // for one caller only
	if force || due {
		lookUp, cancel := context.WithTimeout(ctx, leadersAge)
		defer cancel()
		err := t.refresh(lookUp, t.known.Load().Name)
		switch refusal, refused := errors.AsType[*kerr.Error](err); {
		case refusal == kerr.UnknownTopicOrPartition:
			return nil, goneError{err}
		case refused && !refusal.Retriable:
			return nil, err
		}
	}
	return t.known.Load(), nil
}

// Partitions returns the topic's partitions in ascending order.
func (t *Leaders) Partitions() []int32 { return t.known.Load().Partitions() }

// AskLeader sends a query to the leader of a partition. It repeats the query after temporary errors.
func AskLeader[Q, A any](ctx context.Context, t *Leaders, partition int32, call extension.Call[Q, A], query Q) (answer A, _ error) {
	topic := t.known.Load()
	if err := topic.Check(partition); err != nil {
		return answer, err
	}
	ctx, cancel := context.WithTimeout(ctx, retryFor)
	defer cancel()
	err := records.Retry(ctx, func() error {
		var err error = kerr.LeaderNotAvailable
		if now := t.known.Load(); now.Has(partition) && now.Leaders[partition] >= 0 {
			answer, err = call.Ask(ctx, t.client.Broker(int(now.Leaders[partition])), topic.Name, query)
		}
		if records.IsTemporary(err) {
			_ = t.refresh(ctx, topic.Name) // after a failure the next attempt uses the old leader
		}
		return err
	})
	if err != nil {
		return answer, fmt.Errorf("%s-%d: %w", topic.Name, partition, err)
	}
	return answer, nil
}
