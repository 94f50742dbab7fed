package records

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/fair"
)

// Query says which records a Reader returns.
type Query struct {
	Topic      string
	Partitions []int32  // all if empty
	From       Position // the start if NoPosition
	// Committed replaces From in the partitions that it has.
	Committed Offsets
	// Cursor, if not empty, replaces Partitions, From and Committed.
	Cursor string
	// Uncommitted includes the records of open and aborted transactions.
	Uncommitted bool
	// Search, if not empty, selects the records that have it in the key, the value or a header. Case matters.
	Search string
	// Filter, if not nil, selects among the records that Search leaves.
	Filter Filter
	// RandomStart makes the first batch come from a random partition, instead of being the oldest. Producers choose the
	// timestamps, so a caller that opens a Reader for each page could otherwise be kept in one partition forever.
	RandomStart bool
	// Placeholders makes Read and Poll return a placeholder for each record that is corrupt or too large, instead of failing
	// with ErrUnreadable. A placeholder has no key and no value, and at most the last few headers. See Unreadable.
	Placeholders bool
}

// Filter selects records. Package content has one.
type Filter interface {
	// Match gets a record and the time at which it was fetched. After an error, the Reader's cursor is before the record.
	Match(r *kgo.Record, fetched time.Time) (bool, error)
}

// Limits bound one page. A zero field has a default. The deadline of the context bounds the time.
type Limits struct {
	Records   int   // 100
	Bytes     int   // of the records returned; 1 MiB. The last record may exceed it.
	ScanBytes int64 // of the records examined, after decompression; 256 MiB
}

func (l Limits) withDefaults() Limits {
	return Limits{cmp.Or(l.Records, 100), cmp.Or(l.Bytes, 1<<20), cmp.Or(l.ScanBytes, 256<<20)}
}

// Stop says why a page ends.
type Stop int

const (
	End       Stop = iota // there are no more records for now
	Full                  // Limits.Records or Limits.Bytes; for Poll also the end of a response
	ScanLimit             // Limits.ScanBytes
	TimeLimit             // the context's deadline
)

// Page has records in offset order within each partition. The partitions are interleaved roughly by time.
type Page struct {
	Records []*kgo.Record
	Cursor  Cursor // after the last record examined
	Stop    Stop
	More    bool // records that the topic had at Open remain
	// Scanned and ScannedBytes count the records examined.
	Scanned, ScannedBytes int64
	// Deleted counts the offsets that retention removed before they were read.
	Deleted int64
}

// Reader reads one topic. It is not safe for concurrent use.
type Reader struct {
	// Range has the offsets that the partitions had at Open.
	Range Range

	mu      sync.Mutex  // orders the use of the fetcher's batches with idle
	idle    *time.Timer // nil unless the last page has ended within a large batch
	fetcher *fetcher
	search  []byte
	filter  Filter
	memory  *fair.Hold // for the last page
}

const (
	// pageCostFactor is the memory that a page takes for each byte of its records. JSON makes up to six of one.
	pageCostFactor = 8
	// freePageBytes is the size of a page that needs no reservation.
	freePageBytes = 32 << 10
)

// maxIdleLargeBatch is how long a Reader keeps a large batch between two pages. The caller may be writing to a client that
// does not read, while other Readers wait for largeBatches.
const maxIdleLargeBatch = 100 * time.Millisecond

// lock begins a use of the fetcher.
func (r *Reader) lock() {
	r.mu.Lock()
	if r.idle != nil {
		r.idle.Stop()
		r.idle = nil
	}
}

// unlock ends a use of the fetcher.
func (r *Reader) unlock() {
	defer r.mu.Unlock()
	if !r.fetcher.decoder.large {
		return
	}
	r.idle = time.AfterFunc(maxIdleLargeBatch, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.idle != nil { // the next page fetches the batch again
			r.fetcher.decoder.close()
			r.fetcher.fetched = nil
		}
	})
}

// Open returns a Reader, which the caller must close. A fetch that waits delays the client's other fetches, so the client
// should serve no other Reader. If ctx is from fair.WithMemory, each page holds memory until the next page or Close.
func Open(ctx context.Context, client *kgo.Client, q Query) (*Reader, error) {
	t, err := LookUpFor(ctx, client, q.Topic, kmsg.ACLOperationRead)
	if err != nil {
		return nil, err
	}
	cursor := Cursor{topicID: [cursorIDBytes]byte(t.ID[:]), all: len(q.Partitions) == 0}
	partitions := slices.Compact(slices.Sorted(slices.Values(q.Partitions)))
	if q.Cursor != "" {
		if cursor, err = ParseCursor(q.Cursor, t); err != nil {
			return nil, err
		}
		partitions, q.Committed, q.From = cursor.Next.Partitions(), cursor.Next, Position{}
	}
	if cursor.all {
		partitions = t.Partitions()
	}
	if err := t.Check(partitions...); err != nil {
		return nil, err
	}
	r := &Reader{search: []byte(q.Search), filter: q.Filter, memory: fair.NewHold(ctx)}
	if r.Range, err = ListRange(ctx, client, OffsetQuery{q.Topic, partitions, !q.Uncommitted}); err != nil {
		return nil, err
	}
	if cursor.Next, err = r.Range.Resolve(ctx, client, cmp.Or(q.From, Position{Kind: AtStart})); err != nil {
		return nil, err
	}
	for _, p := range partitions {
		if offset, ok := q.Committed[p]; ok {
			cursor.Next[p] = offset
		}
	}
	r.fetcher = newFetcher(client, t, cursor, r.Range)
	r.fetcher.randomStart, r.fetcher.placeholders = q.RandomStart, q.Placeholders
	return r, nil
}

// Close cancels the requests in flight.
func (r *Reader) Close() {
	r.lock()
	defer r.unlock()
	r.fetcher.close()
	r.memory.Release()
}

// Cursor returns the place after the last record examined.
func (r *Reader) Cursor() Cursor {
	c := r.fetcher.cursor
	c.Next = maps.Clone(c.Next)
	return c
}

// Read returns the next page of the records that the topic had at Open. It does not wait for new ones.
func (r *Reader) Read(ctx context.Context, limits Limits) (Page, error) {
	return r.page(ctx, limits, false)
}

// Poll returns the next page as soon as it has a record. At the deadline of ctx it returns an empty page.
func (r *Reader) Poll(ctx context.Context, limits Limits) (Page, error) {
	return r.page(ctx, limits, true)
}

// page is Poll with follow, and otherwise Read.
func (r *Reader) page(ctx context.Context, limits Limits, follow bool) (Page, error) {
	r.lock()
	defer r.unlock()
	r.memory.Release()
	limits = limits.withDefaults()
	var p Page
	var err error
	p.Stop, err = r.fill(ctx, &p, limits, follow)
	if errors.Is(err, context.DeadlineExceeded) {
		p.Stop, err = TimeLimit, nil
	}
	p.Cursor, p.More = r.Cursor(), r.fetcher.behind()
	p.Deleted, r.fetcher.deleted = r.fetcher.deleted, 0
	if len(p.Records) > 0 && err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		p.Stop, err = Full, nil // the cursor is before the cause, so the next page reports it
	}
	return p, err
}

func (r *Reader) fill(ctx context.Context, p *Page, limits Limits, follow bool) (Stop, error) {
	f, size := r.fetcher, 0
	f.follow = follow
	for {
		record, err := f.next(ctx)
		if err != nil {
			return End, err
		}
		if record == nil {
			if follow && len(p.Records) > 0 || !follow && !f.behind() {
				return f.stopUnlessDone(Full), nil
			}
			if err := f.fetch(ctx); err != nil {
				return End, err
			}
			continue
		}
		selected, err := r.selects(f, record)
		if err != nil {
			f.unread(record)
			return End, err
		}
		p.Scanned++
		p.ScannedBytes += int64(SizeOf(record))
		if selected {
			size += SizeOf(record)
			if err := reserve(ctx, r.memory, record, size); err != nil {
				f.unread(record)
				return Full, err
			}
			p.Records = append(p.Records, clone(record))
			if len(p.Records) >= limits.Records || size >= limits.Bytes {
				return f.stopUnlessDone(Full), nil
			}
		}
		if p.ScannedBytes >= limits.ScanBytes {
			return f.stopUnlessDone(ScanLimit), nil
		}
		if r.filter != nil && ctx.Err() != nil { // a filter can take long for one batch
			return End, ctx.Err()
		}
	}
}

// selects reports whether the query selects the last record of f.
func (r *Reader) selects(f *fetcher, record *kgo.Record) (bool, error) {
	if found := contains(record, r.search); !found || r.filter == nil {
		return found, nil
	}
	return r.filter.Match(record, f.receivedAt)
}

// reserve makes room for a page of the given size that ends with record. Only the first record of a page waits.
func reserve(ctx context.Context, memory *fair.Hold, record *kgo.Record, size int) error {
	cost := int64(size) * pageCostFactor
	switch {
	case memory == nil || size <= freePageBytes:
		return nil
	case size > SizeOf(record):
		if memory.TryGrow(cost) {
			return nil
		}
		return fair.ErrNoMemory
	case size > MaxBatchBytes:
		return fmt.Errorf("%w: the record at offset %d of %s-%d has more than %d bytes",
			ErrUnreadable, record.Offset, record.Topic, record.Partition, MaxBatchBytes)
	}
	return memory.Set(ctx, cost)
}

// sizeOverhead is counted for each record and header, so that the limits also bound empty ones.
const sizeOverhead = 32

// SizeOf returns the size that Limits count.
func SizeOf(r *kgo.Record) int {
	size := sizeOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += sizeOverhead + len(h.Key) + len(h.Value)
	}
	return size
}

func contains(r *kgo.Record, text []byte) bool {
	return bytes.Contains(r.Value, text) || bytes.Contains(r.Key, text) || slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool {
		return bytes.Contains(h.Value, text) || bytes.Contains([]byte(h.Key), text)
	})
}

func clone(r *kgo.Record) *kgo.Record {
	c := *r
	c.Key, c.Value, c.Headers = bytes.Clone(r.Key), bytes.Clone(r.Value), nil
	for _, h := range r.Headers {
		c.Headers = append(c.Headers, kgo.RecordHeader{Key: h.Key, Value: bytes.Clone(h.Value)})
	}
	return &c
}
