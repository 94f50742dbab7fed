package queues

import (
	"cmp"
	"context"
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
)

const (
	// searchFor is the time after which no further request of a search is sent.
	searchFor = 3 * time.Second
	// maxInFlight bounds the requests of one search.
	maxInFlight = 8
)

// ErrInvalidQuery is wrapped by the errors for a FindQuery or Search that is wrong whatever the topic holds.
var ErrInvalidQuery = errors.New("invalid look-up")

// Search selects records. It needs a key or a header.
type Search struct {
	Topic      string
	Key        []byte         // nil: any
	Headers    []trace.Header // all must match
	Partitions []int32        // empty: all
	Cursor     string         // Page.Cursor of the previous page; replaces Partitions
	Limit      int            // 0: 20. At most MaxRecords.
}

// SearchPage has records from the newest to the oldest: by offset within a partition, and by timestamp between partitions.
type SearchPage struct {
	Records []trace.Record `json:"records"`
	// Cursor is empty on the last page. A page that has run out of time has a cursor, but may have no records.
	Cursor string `json:"cursor,omitempty"`
	// Indexed is false if the records had to be scanned, because the topic has no index for the query.
	Indexed      bool  `json:"indexed"`
	ScannedBytes int64 `json:"scanned_bytes"`
}

// SearchRecords returns a page of the records that match. It needs Read on the topic.
func SearchRecords(ctx context.Context, client *kgo.Client, q Search) (SearchPage, error) {
	if q.Key == nil && len(q.Headers) == 0 || len(q.Headers) > trace.MaxHeaders {
		return SearchPage{}, fmt.Errorf("%w: give a key, or 1 to %d headers", ErrInvalidQuery, trace.MaxHeaders)
	}
	t, err := LeadersOf(ctx, client, q.Topic)
	if err != nil {
		return SearchPage{}, err
	}
	from, err := q.start(t)
	if err != nil {
		return SearchPage{}, err
	}
	m := merger{limit: min(max(cmp.Or(q.Limit, 20), 1), trace.MaxRecords), next: maps.Clone(from), page: SearchPage{Records: []trace.Record{}, Indexed: true}}
	deadline := time.Now().Add(searchFor)
	asking, ctx := errgroup.WithContext(ctx)
	asking.SetLimit(maxInFlight)
	for partition, before := range from {
		asking.Go(func() error {
			if time.Now().After(deadline) {
				return nil // the cursor keeps the partition
			}
			query := trace.FindQuery{Partition: partition, Key: q.Key, Headers: q.Headers, Before: before, Limit: m.limit}
			a, err := AskLeader(ctx, t, partition, trace.FindCall, query)
			if err == nil {
				m.add(partition, a)
			}
			return err
		})
	}
	if err := asking.Wait(); err != nil {
		return SearchPage{}, err
	}
	m.page.Cursor = m.next.String()
	return m.page, nil
}

// merger keeps the newest records of the answers so far.
type merger struct {
	limit int
	mu    sync.Mutex
	page  SearchPage
	next  searchCursor
}

func (m *merger) add(partition int32, a trace.FindAnswer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.page.Indexed = m.page.Indexed && a.Indexed
	m.page.ScannedBytes += a.ScannedBytes
	m.next[partition] = a.Next
	if a.Next == trace.Done {
		delete(m.next, partition)
	}
	// Not a sort, which could put a partition's records out of the order of their offsets.
	kept, added := m.page.Records, a.Records
	merged := make([]trace.Record, 0, m.limit)
	for len(merged) < m.limit && len(kept)+len(added) > 0 {
		if len(added) == 0 || len(kept) > 0 && kept[0].TimestampMs >= added[0].TimestampMs {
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

func (q Search) start(t *Leaders) (searchCursor, error) {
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
