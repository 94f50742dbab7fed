package queues

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/queue/waiting"
)

// Purge drops every job that a topic has: ready, retrying, locked, waiting and recurring. Jobs that are sent after it has
// returned are kept. It needs Delete on the topic. After an error some partitions may be purged; the call can be repeated.
func Purge(ctx context.Context, client *kgo.Client, topic string) (done []waiting.PurgeAnswer, _ error) {
	t, err := LeadersOf(ctx, client, topic)
	if err != nil {
		return done, asDenial(err, "delete", "topic", topic)
	}
	id, partitions := t.known.Load().ID, t.Partitions()
	for _, p := range partitions {
		a, err := AskLeader(ctx, t, p, waiting.PurgeCall, waiting.PurgeQuery{Partition: p, TopicID: id[:]})
		if errors.Is(err, kerr.TopicAuthorizationFailed) {
			return done, asDenial(err, "delete", "topic", topic)
		}
		if err != nil && len(done) > 0 {
			return done, fmt.Errorf("purged only %d of %d partitions: %w", len(done), len(partitions), err)
		}
		if err != nil {
			return done, fmt.Errorf("purge %w", err)
		}
		done = append(done, a)
	}
	return done, nil
}
