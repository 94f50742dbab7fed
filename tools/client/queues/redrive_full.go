package queues

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"millrace/broker/base/extension/counts"
	"millrace/net/wait"
	"millrace/tools/client/records"
)

// fullCheckInterval is how often a step that is not stored yet asks whether its partitions are full.
const fullCheckInterval = 500 * time.Millisecond

// ErrFull is the error for a redrive that has waited in vain for room in a queue.
var ErrFull = errors.New("the queue is full")

// watchForFullQueue finds out whether the step waits for room, which the producer cannot tell: it retries the broker's refusal
// without reporting it. stop returns an ErrFull if a partition was full at the last check.
func (r *redrive) watchForFullQueue(ctx context.Context) (stop func() error) {
	var names []string
	query := counts.Query{LagOnly: true}
	for _, record := range r.step.records {
		q := counts.Question{Topic: record.Topic, Partition: record.Partition, Offset: math.MaxInt64} // leaves nothing to count
		if !slices.Contains(query.Questions, q) {
			names, query.Questions = append(names, q.Topic), append(query.Questions, q)
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	result := make(chan error, 1)
	go func() {
		var full error
		for wait.Sleep(ctx.Done(), fullCheckInterval) {
			topics, err := records.LookUpAll(ctx, r.client, names)
			if err != nil {
				continue
			}
			i := slices.IndexFunc(topics.Count(ctx, r.client, query), func(a counts.Answer) bool { return a.Full })
			if i >= 0 {
				full = r.reportFull(query.Questions[i])
			} else if ctx.Err() == nil {
				full = nil
			}
		}
		result <- full
	}()
	return func() error {
		cancel()
		return <-result
	}
}

func (r *redrive) reportFull(q counts.Question) error {
	if r.OnFull != nil {
		r.OnFull(q.Topic)
		r.OnFull = nil
	}
	return fmt.Errorf("%w: partition %d of %s has reached its %s; repeat the redrive when there is room", ErrFull, q.Partition, q.Topic, maxBytesConfig)
}
