package queues

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/extension"
	"millrace/broker/feature/queue/waiting"
)

// WaitingOptions selects the messages of a Page.
type WaitingOptions struct {
	Partitions []int32          // nil: all
	From       waiting.Position // zero: the first message
	Limit      int              // 0: 100. At most MaxListed-1.
}

// WaitingMessages is a part of a topic's waiting messages, in the order of due time, partition and offset.
type WaitingMessages struct {
	Messages []waiting.Message `json:"messages"`
	Counts   []WaitingCount    `json:"partitions"`
	Next     *waiting.Position `json:"next,omitempty"` // Options.From of the next page; nil on the last page
}

// WaitingCount is the number of messages that wait in a partition.
type WaitingCount struct {
	Partition int32 `json:"partition"`
	Waiting   int64 `json:"waiting"`
}

// AskWaiting returns a page of the messages that wait in a topic. It needs Read on the topic.
func AskWaiting(ctx context.Context, client *kgo.Client, topic string, o WaitingOptions) (WaitingMessages, error) {
	t, err := LeadersOf(ctx, client, topic)
	if err != nil {
		return WaitingMessages{}, err
	}
	if o.Partitions == nil {
		o.Partitions = t.Partitions()
	}
	limit := min(max(cmp.Or(o.Limit, 100), 1), waiting.MaxListed-1)
	page := WaitingMessages{Messages: []waiting.Message{}}
	for _, p := range o.Partitions {
		a, err := AskLeader(ctx, t, p, waiting.ListCall, waitingQuery(o.From, p, limit+1))
		if err != nil {
			return WaitingMessages{}, err
		}
		page.Counts = append(page.Counts, WaitingCount{p, a.Waiting})
		page.Messages = append(page.Messages, a.Messages...)
		slices.SortFunc(page.Messages, compareMessages)
		page.Messages = page.Messages[:min(len(page.Messages), limit+1)]
	}
	if len(page.Messages) > limit {
		next := page.Messages[limit].Position()
		page.Messages, page.Next = page.Messages[:limit], &next
	}
	return page, nil
}

// CancelOffsets cancels the messages that were produced at the given offsets, and returns an Outcome for each. It needs Delete
// on the topic. After an error some of them may be cancelled; the call can be repeated.
func CancelOffsets(ctx context.Context, client *kgo.Client, topic string, partition int32, offsets ...int64) (all []waiting.Outcome, err error) {
	t, err := LeadersOf(ctx, client, topic)
	if err != nil {
		return nil, err
	}
	for some := range slices.Chunk(offsets, waiting.MaxCancelled) {
		outcomes, err := AskLeader(ctx, t, partition, waiting.CancelCall, waiting.CancelQuery{Partition: partition, Offsets: some})
		if err != nil {
			return nil, err
		}
		if len(outcomes) != len(some) {
			return nil, extension.ErrUnsupported
		}
		all = append(all, outcomes...)
	}
	return all, nil
}

func compareMessages(a, b waiting.Message) int {
	return cmp.Or(cmp.Compare(a.DueMs, b.DueMs), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
}

// waitingQuery returns the ListQuery for the messages of a partition from p on.
func waitingQuery(p waiting.Position, partition int32, limit int) waiting.ListQuery {
	q := waiting.ListQuery{Partition: partition, DueMs: p.DueMs, Offset: p.Offset, Limit: limit}
	if partition < p.Partition {
		q.Offset = math.MaxInt64
	} else if partition > p.Partition {
		q.Offset = 0
	}
	return q
}
