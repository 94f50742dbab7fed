package queues

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/extension"
	"millrace/broker/feature/queue/waiting"
	"millrace/tools/client/content"
	"millrace/tools/client/display"
	"millrace/tools/client/records"
)

// MaxWaitingPage is the most messages in a WaitingPage.
const MaxWaitingPage = waiting.MaxListed - 1

// WaitingQuery selects a page of waiting messages.
type WaitingQuery struct {
	Topic      string
	Partitions []int32 // all if empty
	Cursor     string  // the Next of the previous page
	Limit      int     // 0: 100. At most MaxWaitingPage.
}

// WaitingPage has waiting messages in the order of due time, partition and offset.
type WaitingPage struct {
	Messages []Waiting
	Total    int64  // in the partitions of the query
	Next     string // empty on the last page
}

// Waiting is a waiting message. Its offset is the one at which it was produced, and its timestamp is the due time.
type Waiting struct {
	Excerpt
	Cron string
}

const cursorFormat = "%d_%d_%d"

// ListWaiting needs the right to read the topic.
func ListWaiting(ctx context.Context, client *kgo.Client, q WaitingQuery) (WaitingPage, error) {
	var from waiting.Message // has only the fields by which messages are sorted
	if q.Cursor != "" {
		if _, err := fmt.Sscanf(q.Cursor, cursorFormat, &from.DueMs, &from.Partition, &from.Offset); err != nil {
			return WaitingPage{}, records.ErrCursor
		}
	}
	t, err := LeadersOf(ctx, client, q.Topic)
	if err != nil {
		return WaitingPage{}, err
	}
	partitions := slices.Compact(slices.Sorted(slices.Values(q.Partitions)))
	if len(partitions) == 0 {
		partitions = t.Partitions()
	} else if err := t.known.Load().Check(partitions...); err != nil {
		return WaitingPage{}, err
	}
	var page WaitingPage
	var first []waiting.Message // with the first one of the next page
	limit := min(max(cmp.Or(q.Limit, 100), 1), MaxWaitingPage)
	for _, p := range partitions {
		a, err := AskLeader(ctx, t, p, waiting.ListCall, waitingQuery(from, p, limit+1))
		if err != nil {
			return WaitingPage{}, fmt.Errorf("list the waiting messages of topic %s: %w", q.Topic, err)
		}
		page.Total += a.Waiting
		first = append(first, a.Messages...)
		slices.SortFunc(first, compareMessages)
		first = first[:min(len(first), limit+1)]
	}
	for i, m := range first {
		if i == limit {
			page.Next = fmt.Sprintf(cursorFormat, m.DueMs, m.Partition, m.Offset)
			break
		}
		r := &kgo.Record{Topic: q.Topic, Partition: m.Partition, Offset: m.Offset, Timestamp: time.UnixMilli(m.DueMs), Key: m.Key, Value: m.Value}
		for _, h := range m.Headers {
			r.Headers = append(r.Headers, kgo.RecordHeader(h))
		}
		e := Excerpt{Record: r, ValueBytes: m.ValueBytes, Truncated: len(m.Key) < m.KeyBytes || len(m.Value) < m.ValueBytes}
		page.Messages = append(page.Messages, Waiting{e, m.Cron})
	}
	return page, nil
}

func compareMessages(a, b waiting.Message) int {
	return cmp.Or(cmp.Compare(a.DueMs, b.DueMs), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
}

// waitingQuery returns the ListQuery for the messages of a partition from p on.
func waitingQuery(p waiting.Message, partition int32, limit int) waiting.ListQuery {
	q := waiting.ListQuery{Partition: partition, DueMs: p.DueMs, Offset: p.Offset, Limit: limit}
	if partition < p.Partition {
		q.Offset = math.MaxInt64
	} else if partition > p.Partition {
		q.Offset = 0
	}
	return q
}

// CountWaiting returns display.None if the number cannot be read.
func CountWaiting(ctx context.Context, client *kgo.Client, topic string) display.Optional {
	page, err := ListWaiting(ctx, client, WaitingQuery{Topic: topic, Limit: 1})
	if err != nil {
		return display.None
	}
	return display.Optional(page.Total)
}

// JSON returns the page as an object.
func (p WaitingPage) JSON(l *content.Listing) json.RawMessage {
	b := append(strconv.AppendInt([]byte(`{"waiting":`), p.Total, 10), `,"messages":[`...)
	for i, m := range p.Messages {
		if i > 0 {
			b = append(b, ',')
		}
		b = fmt.Appendf(b, `{"partition":%d,"offset":%d,"due":%d`, m.Partition, m.Offset, m.Timestamp.UnixMilli())
		if m.Cron != "" {
			cron, _ := json.Marshal(m.Cron) // cannot fail for a string
			b = append(append(b, `,"cron":`...), cron...)
		}
		b = fmt.Appendf(l.AppendDecoded(l.AppendContent(b, m.Record), m.Preview()), `,"truncated":%t}`, m.Truncated)
	}
	b = append(b, ']')
	if p.Next != "" {
		b = fmt.Appendf(b, `,"cursor":%q`, p.Next)
	}
	return append(b, '}')
}

// NotCancelled is the error for a message that does not wait.
type NotCancelled struct {
	Released bool
	message  string
}

func (e *NotCancelled) Error() string { return e.message }

// Cancel cancels the message that was produced at an offset. It succeeds again for a message that was cancelled recently.
// It needs the right to delete in the topic.
func Cancel(ctx context.Context, client *kgo.Client, topic string, partition int32, offset int64) error {
	t, err := records.LookUp(ctx, client, topic, 0)
	if err := cmp.Or(err, t.Check(partition)); err != nil {
		return err
	}
	outcomes, err := CancelOffsets(ctx, client, topic, partition, offset)
	switch {
	case err != nil:
		return fmt.Errorf("cancel a message of topic %s: %w", topic, err)
	case outcomes[0].State == waiting.Cancelled:
		return nil
	case outcomes[0].State == waiting.Released:
		return &NotCancelled{true, fmt.Sprintf("the message %d:%d has already been released, at offset %d", partition, offset, outcomes[0].ReleasedOffset)}
	}
	return &NotCancelled{false, fmt.Sprintf("no message waits at %d:%d of topic %s", partition, offset, topic)}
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
