package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

const (
	// twoReplicaTopic has the default min.insync.replicas, which is then 1. One replica may be the only one with an
	// acknowledged record, so its schedules damage no files.
	twoReplicaTopic = "two-replicas"
	topicPartitions = 3
)

// replicasOf returns the replication factor of a topic.
func replicasOf(topic string) int {
	if topic == twoReplicaTopic {
		return 2
	}
	return replicationFactor
}

// topicClients write to one topic, which need not be available until all faults of a round are repaired. No acknowledged
// record may be lost, duplicated or reordered.
type topicClients struct {
	background
	cluster  *cluster
	topic    string
	history  *history.History
	producer *rig.Producer
}

func (c *cluster) createTopic(ctx context.Context, topic string, config map[string]*string) error {
	return c.eventually(ctx, func(ctx context.Context) error {
		return rig.WithAdmin(c.bootstrap(), func(admin *kadm.Client) error {
			_, err := admin.CreateTopic(ctx, topicPartitions, int16(replicasOf(topic)), config, topic)
			if errors.Is(err, kerr.TopicAlreadyExists) { // an earlier attempt has timed out
				return nil
			}
			return err
		})
	})
}

func startTopicClients(
	ctx context.Context, c *cluster, topic string, config map[string]*string, valueBytes int, seed uint64,
) (*topicClients, error) {
	err := c.createTopic(ctx, topic, config)
	if err != nil {
		return nil, err
	}
	w := &topicClients{cluster: c, topic: topic, history: history.New()}
	if w.producer, err = rig.NewProducer(c.bootstrap(), topic, 0, seed, w.history, rig.ShortTimeouts...); err != nil {
		return nil, err
	}
	w.producer.Pace = rig.Pace{Every: rig.Paced(recordsTick), Burst: 10, ValueBytes: valueBytes}
	w.start(ctx, func(ctx context.Context) { w.producer.Run(ctx, topicPartitions) })
	return w, w.Check(ctx)
}

func (w *topicClients) Failures() error { return w.producer.Failure() }

// Check waits until every partition acknowledges records.
func (w *topicClients) Check(ctx context.Context) error {
	acknowledged := func() map[string]int64 {
		counters := map[string]int64{}
		for p := range int32(topicPartitions) {
			counters[fmt.Sprintf("%s-%d acknowledges no records", w.topic, p)] = w.history.AcknowledgedEnd(p)
		}
		return counters
	}
	return rig.AwaitGrowth(ctx, w.cluster, acknowledged, w.Failures)
}

// Finish stops the producer and compares the whole topic with the history.
func (w *topicClients) Finish(ctx context.Context) error {
	w.stop()
	if err := w.producer.Flush(ctx); err != nil {
		return err
	}
	var ends map[int32]int64
	err := w.cluster.eventually(ctx, func(ctx context.Context) error {
		return rig.WithAdmin(w.cluster.bootstrap(), func(admin *kadm.Client) (err error) {
			ends, err = rig.EndOffsets(ctx, admin, w.topic)
			return err
		})
	})
	for p := int32(0); p < topicPartitions && err == nil; p++ {
		violations := w.history.Check(p, 0, rig.ReadBack(ctx, w.cluster.bootstrap(), w.topic, p, 0, ends[p], &err))
		if err == nil && len(violations) > 0 {
			err = fmt.Errorf("%s: %w", w.topic, rig.Anomalies(violations))
		}
	}
	return err
}

func (w *topicClients) Summary() string {
	_, acknowledged, _ := w.history.Counts()
	return fmt.Sprint(acknowledged, " records acknowledged in ", w.topic)
}
