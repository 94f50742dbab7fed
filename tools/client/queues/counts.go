package queues

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/extension/counts"
	"millrace/tools/client/records"
)

// listRetryFor is how long CountAll waits for partitions that have no leader, which must not hold up a list.
const listRetryFor = 2 * time.Second

// Jobs describes the jobs of a share group in a topic. The embedded Count is the sum over the partitions.
type Jobs struct {
	counts.Count
	Partitions []counts.Count // by partition
	Err        error          // if set, the partitions that have failed are zero
}

// Exact reports whether every partition was counted, and none was estimated.
func (j Jobs) Exact() bool { return j.Err == nil && !j.Estimated }

// Subscription is a share group in a topic. Both have the same name in a queue.
type Subscription struct{ Topic, Group string }

// Counts returns the jobs of a share group in a topic. It needs Describe on both, and waits for a failover.
func Counts(ctx context.Context, client *kgo.Client, topic, group string) (Jobs, error) {
	all, err := countJobs(ctx, client, []Subscription{{topic, group}}, retryFor)
	if err != nil {
		return Jobs{Err: err}, err
	}
	return all[0], all[0].Err
}

// CountAll is Counts for many subscriptions, in the same order. It sends each leader one request for several hundred partitions.
// A subscription that could not be counted has an error, and does not affect the others.
func CountAll(ctx context.Context, client *kgo.Client, subscriptions []Subscription) ([]Jobs, error) {
	return countJobs(ctx, client, subscriptions, listRetryFor)
}

func countJobs(ctx context.Context, client *kgo.Client, subscriptions []Subscription, retryLimit time.Duration) ([]Jobs, error) {
	all, pending := make([]Jobs, len(subscriptions)), make([]int, len(subscriptions))
	for i := range pending {
		pending[i] = i
	}
	err := records.RetryWhile(ctx, retryLimit, func(error) bool { return len(pending) > 0 }, func() (err error) {
		pending, err = countOnce(ctx, client, subscriptions, pending, all)
		return err
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

// countOnce sets the jobs of the subscriptions with the given indexes, and returns those that have a temporary error.
func countOnce(ctx context.Context, client *kgo.Client, subscriptions []Subscription, indexes []int, all []Jobs) (again []int, err error) {
	var names []string
	for _, i := range indexes {
		names = append(names, subscriptions[i].Topic)
	}
	topics, err := records.LookUpAll(ctx, client, names)
	if err != nil {
		return nil, err
	}
	var query counts.Query
	for _, i := range indexes {
		s := subscriptions[i]
		t, err := topics.Get(s.Topic)
		all[i] = Jobs{Partitions: make([]counts.Count, len(t.Leaders))}
		if err != nil {
			all[i].Err = fmt.Errorf("look up topic %s: %w", s.Topic, err)
		}
		for _, p := range t.Partitions() {
			query.Questions = append(query.Questions, counts.Question{Topic: s.Topic, Partition: p, ShareGroup: s.Group})
		}
	}
	answers := topics.Count(ctx, client, query)
	for _, i := range indexes {
		j := &all[i]
		for p, a := range answers[:len(j.Partitions)] {
			if a.Err != nil {
				j.Err = cmp.Or(j.Err, fmt.Errorf("count the jobs of %s-%d: %w", subscriptions[i].Topic, p, a.Err))
				continue
			}
			j.Partitions[p] = a.Count
			j.Add(a.Count)
		}
		answers = answers[len(j.Partitions):]
		if len(j.Partitions) > 0 && records.IsTemporary(j.Err) {
			again = append(again, i)
		}
	}
	return again, nil
}
