package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/broker/base/naming"
)

// Hanging returns the transactions that are open in a partition, but that no coordinator will ever end there. It looks
// in the given partitions, or in all if the set is empty. It leaves out the copies of mirrors, whose transactions are the source's.
func (c *Client) Hanging(ctx context.Context, partitions kadm.TopicsSet) ([]kadm.DescribedProducer, error) {
	open, err := c.OpenInPartitions(ctx, partitions)
	if err == nil {
		open, err = c.withoutCopies(ctx, open)
	}
	// A listing can miss a coordinator that moves to another broker meanwhile, so a second one must agree.
	for round := 0; round < 2 && len(open) > 0 && err == nil; round++ {
		open, err = c.withoutCoordinator(ctx, open)
	}
	return open, err
}

// AbortHanging aborts those of the transactions that are still hanging, and returns them. The user may have taken long to
// decide, and a marker would abort a later transaction of the same producer. Only the topic, partition and first offset
// of the given transactions are used.
func (c *Client) AbortHanging(ctx context.Context, chosen []kadm.DescribedProducer) ([]kadm.DescribedProducer, error) {
	if err := c.RefuseAbortInCopies(ctx, partitionsOf(chosen).Topics()...); err != nil {
		return nil, err
	}
	hanging, err := c.Hanging(ctx, partitionsOf(chosen))
	if err != nil {
		return nil, err
	}
	hanging = keepSame(hanging, chosen)
	for _, p := range hanging {
		if err := c.Retry(ctx, func() error { return c.writeAbortMarker(ctx, p) }); err != nil {
			return nil, fmt.Errorf("abort the transaction of producer %d in %s-%d: %w", p.ProducerID, p.Topic, p.Partition, err)
		}
	}
	return hanging, nil
}

// RefuseAbortInCopies returns an error if a mirror writes one of the topics. A broker would acknowledge a marker for it, but
// write none.
func (c *Client) RefuseAbortInCopies(ctx context.Context, topics ...string) error {
	mirrors, err := c.mirrorsOf(ctx, topics)
	for _, topic := range topics {
		if mirrors[topic] != "" {
			return WithMessage(kerr.PolicyViolation, fmt.Sprintf(
				"cannot abort a transaction in topic %s, which is a copy that mirror %s writes; abort it on the source", topic, mirrors[topic]))
		}
	}
	return err
}

func (c *Client) withoutCopies(ctx context.Context, open []kadm.DescribedProducer) ([]kadm.DescribedProducer, error) {
	mirrors, err := c.mirrorsOf(ctx, partitionsOf(open).Topics())
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(open, func(p kadm.DescribedProducer) bool { return mirrors[p.Topic] != "" }), nil
}

// mirrorsOf returns the mirror of each topic that is a copy. Only a broker without mirrors denies the question to a client that
// may describe the topic.
func (c *Client) mirrorsOf(ctx context.Context, topics []string) (map[string]string, error) {
	return TopicConfig(ctx, RetryingSeed(c.kafka), config.CopiedByConfig, topics)
}

// writeAbortMarker uses the epochs that the partition has seen, so it is refused if the producer or its coordinator has
// moved on since.
func (c *Client) writeAbortMarker(ctx context.Context, p kadm.DescribedProducer) error {
	m := kadm.TxnMarkers{ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, CoordinatorEpoch: max(p.CoordinatorEpoch, 0)}
	m.Topics.Add(p.Topic, p.Partition)
	responses, err := c.admin.WriteTxnMarkers(ctx, m)
	return cmp.Or(err, responses[p.ProducerID].Topics[p.Topic].Partitions[p.Partition].Err)
}

func partitionsOf(open []kadm.DescribedProducer) (partitions kadm.TopicsSet) {
	for _, p := range open {
		partitions.Add(p.Topic, p.Partition)
	}
	return partitions
}

// keepSame returns those of the open transactions that are also among the earlier ones.
func keepSame(open, earlier []kadm.DescribedProducer) []kadm.DescribedProducer {
	return slices.DeleteFunc(open, func(p kadm.DescribedProducer) bool {
		return !slices.ContainsFunc(earlier, func(was kadm.DescribedProducer) bool {
			return was.Topic == p.Topic && was.Partition == p.Partition && was.CurrentTxnStartOffset == p.CurrentTxnStartOffset
		})
	})
}

// withoutCoordinator returns those of the open transactions that no coordinator has. A coordinator has a partition from
// before the transaction's first record until after its marker. A transaction that is open both before and after the
// question to the coordinators has therefore not just ended in the ordinary way.
func (c *Client) withoutCoordinator(ctx context.Context, open []kadm.DescribedProducer) ([]kadm.DescribedProducer, error) {
	if err := c.Retry(ctx, func() error { return c.checkTransactionCoordinators(ctx) }); err != nil {
		return nil, fmt.Errorf("cannot tell which transactions are hanging: %w", err)
	}
	known, err := c.Transactions(ctx, OpenStates)
	if err != nil {
		return nil, err
	}
	coordinated := map[int64]kadm.TopicsSet{}
	for _, txn := range known {
		coordinated[txn.ProducerID] = txn.Topics
	}
	open = slices.DeleteFunc(open, func(p kadm.DescribedProducer) bool { return coordinated[p.ProducerID].Lookup(p.Topic, p.Partition) })
	if len(open) == 0 {
		return nil, nil
	}
	now, err := c.OpenInPartitions(ctx, partitionsOf(open))
	return keepSame(now, open), err
}

// checkTransactionCoordinators fails if some transactional IDs have no coordinator. A listing silently leaves those out.
func (c *Client) checkTransactionCoordinators(ctx context.Context) error {
	t, err := FindTopic(ctx, c.kafka, naming.TransactionState)
	if err != nil && !IsMissingTopic(err) {
		return err
	}
	for _, p := range t.Partitions {
		if p.Leader < 0 {
			return fmt.Errorf("%s-%d: %w", t.Name, p.Partition, kerr.LeaderNotAvailable)
		}
	}
	return nil
}
