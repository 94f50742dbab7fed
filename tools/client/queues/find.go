package queues

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/queue/trace"
	"millrace/tools/client/content"
)

// MaxFoundPage is the most records in a FoundPage.
const MaxFoundPage = trace.MaxRecords

// FindQuery selects records by their key, by headers, or by both.
type FindQuery struct {
	Topic      string
	Key        []byte   // nil for any
	Headers    []string // NAME=VALUE
	Partitions []int32  // all if empty
	Cursor     string   // of the previous page
	Limit      int
}

// FoundPage has records from the newest to the oldest. It may be empty although it has a cursor.
type FoundPage struct {
	Records []Found
	Cursor  string // empty on the last page
	Indexed bool   // false if the topic has no index for the query
}

// Excerpt is the record of an entry in a listing. It may have only the beginning of the key, the value or the headers.
type Excerpt content.Preview

// Preview returns the record with what is known about its completeness.
func (e Excerpt) Preview() content.Preview { return content.Preview(e) }

// Found is a stored record, which consumers may or may not get.
type Found struct {
	Excerpt
	State    string
	Original *int64 // the offset of the delayed message that a broker has written the record for
}

func newFound(topic string, r *trace.Record) Found {
	k := &kgo.Record{Topic: topic, Partition: r.Partition, Offset: r.Offset, Timestamp: time.UnixMilli(r.TimestampMs)}
	k.Key, k.Value = r.Key, r.Value
	for _, h := range r.Headers {
		k.Headers = append(k.Headers, kgo.RecordHeader(h))
	}
	return Found{Excerpt{Record: k, ValueBytes: r.ValueBytes, Truncated: r.Truncated}, string(r.State), r.Original}
}

// Find needs the right to read the topic.
func Find(ctx context.Context, client *kgo.Client, q FindQuery) (FoundPage, error) {
	query := Search{Topic: q.Topic, Key: q.Key, Partitions: q.Partitions, Cursor: q.Cursor, Limit: q.Limit}
	for _, text := range q.Headers {
		name, value, ok := strings.Cut(text, "=")
		if !ok {
			return FoundPage{}, fmt.Errorf("%w: write a header as NAME=VALUE", ErrInvalidQuery)
		}
		query.Headers = append(query.Headers, trace.Header{Key: name, Value: []byte(value)})
	}
	found, err := SearchRecords(ctx, client, query)
	page := FoundPage{Cursor: found.Cursor, Indexed: found.Indexed}
	for i := range found.Records {
		page.Records = append(page.Records, newFound(q.Topic, &found.Records[i]))
	}
	return page, err
}

// JSON returns the page as an object.
func (p FoundPage) JSON(l *content.Listing) any {
	all := []json.RawMessage{}
	for _, r := range p.Records {
		all = append(all, r.json(l))
	}
	return struct {
		Records []json.RawMessage `json:"records"`
		Cursor  string            `json:"cursor,omitempty"`
		Indexed bool              `json:"indexed"`
	}{all, p.Cursor, p.Indexed}
}

// json returns the usual form of a record with further fields.
func (f Found) json(l *content.Listing) json.RawMessage {
	b := l.Append(nil, f.Record)
	b = fmt.Appendf(l.AppendDecoded(b[:len(b)-1], f.Preview()), `,"state":%q,"truncated":%t`, f.State, f.Truncated)
	if f.Original != nil {
		b = fmt.Appendf(b, `,"original_offset":%d`, *f.Original)
	}
	return append(b, '}')
}
