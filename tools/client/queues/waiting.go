package queues

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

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
	Limit      int
}

// WaitingPage has waiting messages in the order of their due times.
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
	o := WaitingOptions{Partitions: slices.Compact(slices.Sorted(slices.Values(q.Partitions))), Limit: q.Limit}
	if q.Cursor != "" {
		if _, err := fmt.Sscanf(q.Cursor, cursorFormat, &o.From.DueMs, &o.From.Partition, &o.From.Offset); err != nil {
			return WaitingPage{}, records.ErrCursor
		}
	}
	if err := checkPartitions(ctx, client, q.Topic, o.Partitions...); err != nil {
		return WaitingPage{}, err
	}
	listed, err := AskWaiting(ctx, client, q.Topic, o)
	if err != nil {
		return WaitingPage{}, fmt.Errorf("list the waiting messages of topic %s: %w", q.Topic, err)
	}
	var page WaitingPage
	for _, c := range listed.Counts {
		page.Total += c.Waiting
	}
	for _, m := range listed.Messages {
		r := &kgo.Record{Topic: q.Topic, Partition: m.Partition, Offset: m.Offset, Timestamp: time.UnixMilli(m.DueMs), Key: m.Key, Value: m.Value}
		for _, h := range m.Headers {
			r.Headers = append(r.Headers, kgo.RecordHeader(h))
		}
		e := Excerpt{Record: r, ValueBytes: m.ValueBytes, Truncated: len(m.Key) < m.KeyBytes || len(m.Value) < m.ValueBytes}
		page.Messages = append(page.Messages, Waiting{e, m.Cron})
	}
	if n := listed.Next; n != nil {
		page.Next = fmt.Sprintf(cursorFormat, n.DueMs, n.Partition, n.Offset)
	}
	return page, nil
}

// checkPartitions fails at once for a partition that does not exist, which a request to its leader would wait for.
func checkPartitions(ctx context.Context, client *kgo.Client, topic string, partitions ...int32) error {
	t, err := records.LookUp(ctx, client, topic, 0)
	return cmp.Or(err, t.Check(partitions...))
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
	if err := checkPartitions(ctx, client, topic, partition); err != nil {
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
