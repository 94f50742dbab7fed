package queues

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"millrace/broker/feature/queue/trace"
	"millrace/tools/client/content"
)

// MaxFoundPage is the most records in a FoundPage.
const MaxFoundPage = trace.MaxRecords

// FindQuery selects records by their key, by headers, or by both.
type FindQuery struct {
	Topic      string
	Key        []byte   // nil for any
	Headers    []string // NAME=VALUE; all must match
	Partitions []int32  // all if empty
	Cursor     string   // of the previous page; replaces Partitions
	Limit      int      // 0: 20. At most MaxFoundPage.
}

// FoundPage has records from the newest to the oldest: by offset within a partition, and by timestamp between partitions.
type FoundPage struct {
	Records      []Found
	Cursor       string // empty on the last page. A page that has run out of time has a cursor, but may have no records.
	Indexed      bool   // false if the records had to be scanned, because the topic has no index for the query
	ScannedBytes int64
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

const (
	// searchFor is the time after which no further request of a search is sent.
	searchFor = 3 * time.Second
	// maxInFlight bounds the requests of one search.
	maxInFlight = 8
)

// ErrInvalidQuery is wrapped by the errors for a FindQuery that is wrong whatever the topic holds.
var ErrInvalidQuery = errors.New("invalid look-up")

// Find returns a page of the records that match. It needs Read on the topic.
func Find(ctx context.Context, client *kgo.Client, q FindQuery) (FoundPage, error) {
	var headers []trace.Header
	for _, text := range q.Headers {
		name, value, ok := strings.Cut(text, "=")
		if !ok {
			return FoundPage{}, fmt.Errorf("%w: write a header as NAME=VALUE", ErrInvalidQuery)
		}
		headers = append(headers, trace.Header{Key: name, Value: []byte(value)})
	}
	if q.Key == nil && len(q.Headers) == 0 || len(q.Headers) > trace.MaxHeaders {
		return FoundPage{}, fmt.Errorf("%w: give a key, or 1 to %d headers", ErrInvalidQuery, trace.MaxHeaders)
	}
	t, err := LeadersOf(ctx, client, q.Topic)
	if err != nil {
		return FoundPage{}, err
	}
	from, err := q.start(t)
	if err != nil {
		return FoundPage{}, err
	}
	m := merger{limit: min(max(cmp.Or(q.Limit, 20), 1), MaxFoundPage), next: maps.Clone(from), page: FoundPage{Indexed: true}}
	deadline := time.Now().Add(searchFor)
	asking, ctx := errgroup.WithContext(ctx)
	asking.SetLimit(maxInFlight)
	for partition, before := range from {
		asking.Go(func() error {
			if time.Now().After(deadline) {
				return nil // the cursor keeps the partition
			}
			query := trace.FindQuery{Partition: partition, Key: q.Key, Headers: headers, Before: before, Limit: m.limit}
			a, err := AskLeader(ctx, t, partition, trace.FindCall, query)
			if err == nil {
				m.add(q.Topic, partition, a)
			}
			return err
		})
	}
	if err := asking.Wait(); err != nil {
		return FoundPage{}, err
	}
	m.page.Cursor = m.next.String()
	return m.page, nil
}

// merger keeps the newest records of the answers so far.
type merger struct {
	limit int
	mu    sync.Mutex
	page  FoundPage
	next  searchCursor
}

func (m *merger) add(topic string, partition int32, a trace.FindAnswer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.page.Indexed = m.page.Indexed && a.Indexed
	m.page.ScannedBytes += a.ScannedBytes
	m.next[partition] = a.Next
	if a.Next == trace.Done {
		delete(m.next, partition)
	}
	var added []Found
	for _, r := range a.Records {
		added = append(added, newFound(topic, &r))
	}
	// Not a sort, which could put a partition's records out of the order of their offsets.
	kept, merged := m.page.Records, []Found(nil)
	for len(merged) < m.limit && len(kept)+len(added) > 0 {
		if len(added) == 0 || len(kept) > 0 && !kept[0].Timestamp.Before(added[0].Timestamp) {
			merged, kept = append(merged, kept[0]), kept[1:]
		} else {
			merged, added = append(merged, added[0]), added[1:]
		}
	}
	for _, dropped := range slices.Concat(kept, added) {
		m.next[dropped.Partition] = max(m.next[dropped.Partition], dropped.Offset+1)
	}
	m.page.Records = merged
}

// searchCursor has, for each partition that is not finished, the offset below which the search continues.
type searchCursor map[int32]int64

func (c searchCursor) String() string {
	var parts []string
	for _, partition := range slices.Sorted(maps.Keys(c)) {
		parts = append(parts, fmt.Sprintf("%d:%d", partition, c[partition]))
	}
	return strings.Join(parts, ",")
}

func (q FindQuery) start(t *Leaders) (searchCursor, error) {
	c := searchCursor{}
	if q.Cursor == "" {
		if len(q.Partitions) == 0 {
			q.Partitions = t.Partitions()
		}
		for _, partition := range q.Partitions {
			c[partition] = trace.Newest
		}
		return c, nil
	}
	for part := range strings.SplitSeq(q.Cursor, ",") {
		var partition int32
		var before int64
		if _, err := fmt.Sscanf(part, "%d:%d\n", &partition, &before); err != nil || before < 0 {
			return nil, fmt.Errorf("%w: the cursor is malformed", ErrInvalidQuery)
		}
		c[partition] = before
	}
	return c, nil
}
