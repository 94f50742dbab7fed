package backlog

import (
	"context"
	"sync/atomic"
	"time"

	"millrace/broker/base/decompress"
	"millrace/broker/feature/queue/selector"
	"millrace/broker/feature/queue/visible"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
)

const (
	maxReads, maxReadsPerUser = 4, 2
	// sessionTime is how long a Session may begin reads and wait for their turn.
	sessionTime = 2 * time.Second
	// schemaWait is how long a Session waits for a schema. After one such wait in vain, it waits for no other.
	schemaWait = 250 * time.Millisecond
)

// CounterOptions configures a Counter.
type CounterOptions struct {
	NowMs    func() int64      // the cluster's time
	Slots    *decompress.Slots // may be nil
	Schemas  *visible.Schemas  // may be nil
	MaxBytes int64             // of the summaries
}

// Counter holds the summaries of one broker.
type Counter struct {
	opts      CounterOptions
	reads     *fair.Semaphore
	summaries summaries

	scannedBytes atomic.Int64
}

// NewCounter returns a Counter.
func NewCounter(o CounterOptions) *Counter {
	return &Counter{opts: o, reads: fair.NewSemaphore(maxReads, maxReadsPerUser), summaries: summaries{generationBytes: o.MaxBytes / 2}}
}

// Partition is implemented by replication.Partition.
type Partition interface {
	Log() *segment.Log
	Offsets() replication.Offsets
	Batches(segment.BatchOptions, func(batch.Batch) error) error
	Aborted(from, upTo int64) ([]segment.AbortedTxn, error)
}

// Source is a partition as one group sees it.
type Source struct {
	Partition Partition
	Rules     visible.Rules      // of the topic, without a filter
	Filter    *selector.Selector // of a view or a share group, or nil
	// Undecided means that a record counts if Filter cannot tell whether it matches. A share group delivers such records.
	Undecided bool
	// Isolation also sets the end of a count: the last stable offset or the high watermark.
	Isolation replication.Isolation
	// MaxPlainOffsets, if positive, limits reads when the rules and the filter hide nothing, so that nearly every offset is a
	// record. A count of more offsets than this reads only up to the first deliverable record, and estimates the rest.
	MaxPlainOffsets int64
	// CountExpired asks for Result.Expired.
	CountExpired bool
}

func (s *Source) hidesNothing() bool { return s.Rules.HidesNothing() && s.Filter == nil }

// IsAborted reports whether the isolation level hides a batch of records. It may wait for the disk.
func (s *Source) IsAborted(b batch.Batch) (bool, error) {
	if s.Isolation != replication.ReadCommitted || !b.IsTransactional() || b.IsControl() {
		return false, nil
	}
	aborted, err := s.Partition.Aborted(b.BaseOffset(), b.NextOffset())
	return segment.IsAborted(b, aborted), err
}

// Result describes the deliverable records in some spans.
type Result struct {
	Records int64
	// Bytes is their size in the log. The records of a batch divide its size among them. An offset that was not examined
	// counts with the average size of the partition's offsets.
	Bytes int64
	// First is the lowest offset that is deliverable or was not examined. It is valid only if Records is positive.
	First int64
	// FirstTimeMs is the timestamp of the first record that was found, or 0 or less if there is none. Where batch headers
	// suffice, it is the timestamp of the first record of its batch.
	FirstTimeMs int64
	// Estimated means that the result is not exact, because it includes offsets that were not examined.
	Estimated bool
	// Expired is the number of further records that only their TTL hides, among the offsets that were examined.
	Expired int64
}

// Add adds the result for other spans of the same partition.
func (r *Result) Add(o Result) {
	r.Expired += o.Expired
	r.Estimated = r.Estimated || o.Estimated
	if o.Records == 0 {
		return
	}
	earlier := r.Records == 0 || o.First < r.First
	if earlier {
		r.First = o.First
	}
	if o.FirstTimeMs > 0 && (earlier || r.FirstTimeMs <= 0) {
		r.FirstTimeMs = o.FirstTimeMs
	}
	r.Records, r.Bytes = r.Records+o.Records, r.Bytes+o.Bytes
}

// Session makes the counts of one request or one round of a background job.
type Session struct {
	// Budget is the number of bytes, after decompression, that the session may still read. The caller may change it.
	Budget int64
	// ScannedBytes is the number that it has read.
	ScannedBytes int64

	counter        *Counter
	ctx            context.Context
	cancel         context.CancelFunc
	user           fair.User
	slot           decompress.Slot
	registryFailed bool // see schemaWait
}

// NewSession returns a Session for a client, which is the zero Client for the node's own work. It stops reading after two
// seconds, or when ctx ends. The caller must call Close.
func (c *Counter) NewSession(ctx context.Context, client server.Client, budget int64) *Session {
	ctx, cancel := context.WithTimeout(ctx, sessionTime)
	return &Session{Budget: budget, counter: c, ctx: ctx, cancel: cancel, user: client.User(), slot: c.opts.Slots.For(ctx, client)}
}

// Close ends the session.
func (s *Session) Close() {
	s.cancel()
	s.counter.scannedBytes.Add(s.ScannedBytes)
}

// await reports whether a lookup has been answered in time.
func (s *Session) await(lookup *visible.Lookup) bool {
	s.registryFailed = s.registryFailed || !lookup.AwaitFor(s.ctx, schemaWait)
	return !s.registryFailed
}

// Count counts the deliverable records in spans, which may overlap and may reach beyond both ends of the log.
func (s *Session) Count(src Source, spans ...Span) Result {
	offsets := src.Partition.Offsets()
	end := offsets.HighWatermark
	if src.Isolation == replication.ReadCommitted {
		end = offsets.LastStable
	}
	spans = normalize(spans, offsets.LogStart, end)
	if len(spans) == 0 {
		return Result{}
	}
	c := newCount(s, src, spans, end)
	c.run(s.counter.summaries.get(c.key, c.nowMs), offsets.LogStart)
	if now := keyOf(&src, src.Partition.Log(), c.key.byLevel); now.log != c.key.log || now.truncations != c.key.truncations {
		c.spans, c.next, c.result = spans, 0, Result{} // the log was truncated or replaced during the count
		c.estimate(end)
	} else {
		s.counter.summaries.put(c.key, c.kept)
	}
	if !src.CountExpired {
		c.result.Expired = 0 // it is incomplete
	}
	return c.result
}
