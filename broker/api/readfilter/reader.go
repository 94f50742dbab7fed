package readfilter

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"millrace/broker/base/decompress"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
)

const (
	// A read takes the log in chunks. They start small, because a consumer may want little, and double.
	minChunkBytes = 16 << 10
	maxChunkBytes = 1 << 20
	// rewriteLevel is the fastest level of every codec. A rewritten batch is sent only once.
	rewriteLevel = 1
)

// Reader reads the visible records of partitions. The zero Reader is ready, and is safe for concurrent use.
type Reader struct {
	// Slots bound the batches that are being decompressed. nil means no limit.
	Slots *decompress.Slots

	hidden hiddenRanges

	scannedBytes, rewrittenBatches atomic.Int64
	records                        [Expired + 1]atomic.Int64 // by verdict
}

// Source is a partition as one kind of consumer sees it.
type Source struct {
	Partition *replication.Partition
	Rules     Rules
	Isolation replication.Isolation
}

// Query says what to read.
type Query struct {
	Source
	Offset, End int64 // End is at most the bound of the isolation level
	NowMs       int64
	MaxBytes    int  // of the result
	MinOne      bool // the first visible batch may exceed MaxBytes
	// The read ends with the batch that reaches one of these limits, so it always examines one.
	MaxScanBytes int // examined, counted after decompression
	// Room returns how many bytes of the result may be copies, which are not in the log's own memory or files.
	Room func() int
	// Hold returns the reference for a copy of n bytes.
	Hold func(n int) interface{ Release() }
}

// Result describes a read.
type Result struct {
	Next         int64 // the result has all visible records from Query.Offset up to here
	ScannedBytes int
	Awaited      Awaited // if not nil, no read gets beyond Next until it has its answer
}

// Skip returns the first offset from offset on that is not known to be hidden. It does not block.
func (r *Reader) Skip(s Source, offset int64) int64 { return r.hidden.skip(keyOf(s), offset) }

// Session makes the reads of one fetch, one at a time. They share a decompression slot, so the client is charged for the
// sum of their work.
type Session struct {
	reader *Reader
	slot   decompress.Slot
	user   fair.User
}

// NewSession returns a Session for a client. Its reads fail once ctx has ended.
func (r *Reader) NewSession(ctx context.Context, c server.Client) *Session {
	return &Session{reader: r, slot: r.Slots.For(ctx, c), user: c.User()}
}

// Read appends to dst whole batches with only visible records at or after q.Offset, none of them empty. It waits for the
// disk. The caller must release the ranges, even after an error.
func (x *Session) Read(dst []segment.Range, q Query) ([]segment.Range, Result, error) {
	r, s := x.reader, scans.Get().(*scan)
	defer s.free()
	s.Query, s.reader, s.slot, s.user, s.key = q, r, &x.slot, x.user, keyOf(q.Source)
	s.next, s.hiddenFrom, s.maxCopyBytes = q.Offset, q.Offset, q.Room()
	s.judge, s.postponed = q.Rules.NewJudge(q.Partition, x.user), -1
	var err error
	for size := minChunkBytes; err == nil; size = min(2*size, maxChunkBytes) {
		if s.next = r.hidden.skip(s.key, s.next); s.next >= q.End {
			break
		}
		dst, err = s.readChunk(dst, size)
	}
	if keyOf(q.Source) != s.key { // the chunks may belong to different histories
		return dst, Result{}, segment.ErrClosed
	}
	if err == errStop || s.resultBytes > 0 { // the next read meets the failure again
		err = nil
	}
	if s.hiddenFrom < s.next {
		r.hidden.add(s.key, span{s.hiddenFrom, s.next})
	}
	r.count(s)
	result := Result{Next: s.next, ScannedBytes: s.scannedBytes}
	if s.postponed == s.next {
		result.Awaited = s.judge.Awaited()
	}
	return dst, result, err
}

// errStop ends a read before Query.End.
var errStop = errors.New("the read has reached a limit")

// scan is one call of Read.
type scan struct {
	Query
	reader *Reader
	slot   *decompress.Slot
	user   fair.User
	key    rangesKey
	judge  Judge

	next       int64 // the first offset that has not been examined
	hiddenFrom int64 // no record from here up to next is visible
	postponed  int64 // the offset of the record that could not be judged, or -1

	maxCopyBytes                           int
	resultBytes, copiedBytes, scannedBytes int
	records                                [Expired + 1]int64 // by verdict
	rewrittenBatches                       int64

	ranges    []segment.Range
	in        []byte // the chunk
	unchanged int    // bytes at the start of in that are part of the result as they are
	changed   bool   // a batch of the chunk was left out or rewritten
	out       []byte // the result for the rest of the chunk
}

var scans = sync.Pool{New: func() any { return new(scan) }}

func (s *scan) free() {
	if max(cap(s.in), cap(s.out)) <= 4*maxChunkBytes {
		clear(s.ranges[:cap(s.ranges)])
		*s = scan{ranges: s.ranges, in: s.in, out: s.out}
		scans.Put(s)
	}
}

// readChunk examines the batches in the next size bytes of the log, or one larger batch.
func (s *scan) readChunk(dst []segment.Range, size int) (_ []segment.Range, err error) {
	var aborted []segment.AbortedTxn
	s.ranges, aborted, err = s.Partition.ReadFor(s.user, s.ranges[:0], s.Isolation, segment.ReadOptions{Offset: s.next, MaxBytes: size, MinOne: true, Block: true})
	s.unchanged, s.changed, s.out = 0, false, s.out[:0]
	defer s.slot.Release()
	if err == nil {
		err = s.addAll(aborted)
	}
	dst = append(dst, segment.Trim(s.ranges, 0, s.unchanged)...)
	if n := len(s.out); n > 0 {
		dst = append(dst, segment.Range{Mem: slices.Clone(s.out), Len: n, Ref: s.Hold(n)})
	}
	if max(cap(s.in), cap(s.out)) > decompress.SmallBytes { // must not outlast the slot
		s.in, s.out = nil, nil
	}
	return dst, err
}

// addAll adds the visible records of s.ranges to the result.
func (s *scan) addAll(aborted []segment.AbortedTxn) error {
	start := s.next
	return s.slot.Hold(segment.BytesIn(s.ranges), func() (err error) {
		s.slot.Keep()
		s.in, err = segment.EachBatch(s.in, s.ranges, start, func(b batch.Batch) error { return s.add(b, aborted) })
		if err == nil && s.next == start {
			return errStop
		}
		return err
	})
}

// add adds the visible records of b to the result.
func (s *scan) add(b batch.Batch, aborted []segment.AbortedTxn) error {
	if b.BaseOffset() >= s.End {
		return errStop
	}
	s.scannedBytes += len(b)
	var kept batch.Batch
	if b.Count() > 0 && !b.IsControl() && !segment.IsAborted(b, aborted) {
		var err error
		if kept, err = s.filter(b); err != nil {
			return err
		}
	}
	if len(kept) > 0 && s.resultBytes+len(kept) > s.MaxBytes && (s.resultBytes > 0 || !s.MinOne) {
		return errStop
	}
	if len(kept) > decompress.SmallBytes && s.Room() <= 0 { // other fetches have taken it while this one waited for its slot
		return errStop
	}
	s.next, s.resultBytes = b.NextOffset(), s.resultBytes+len(kept)
	if s.postponed >= 0 {
		s.next = s.postponed
	}
	if len(kept) > 0 {
		s.hiddenFrom = s.next
	}
	if s.changed = s.changed || len(kept) == 0 || &kept[0] != &b[0]; s.changed {
		s.out = append(s.out, kept...)
		s.copiedBytes += len(kept)
	} else {
		s.unchanged += len(b)
	}
	if s.postponed >= 0 || s.scannedBytes >= s.MaxScanBytes || s.copiedBytes >= s.maxCopyBytes || s.resultBytes > 0 && s.resultBytes >= s.MaxBytes {
		return errStop
	}
	return nil
}

// filter returns b itself, nil, or a batch with some of its records in the spare capacity of s.out.
func (s *scan) filter(b batch.Batch) (batch.Batch, error) {
	switch v, whole := s.Rules.Batch(b, s.NowMs); {
	case whole && v != Visible:
		s.records[v] += int64(b.Count())
		return nil, nil
	case whole && b.BaseOffset() >= s.Offset:
		s.records[v] += int64(b.Count())
		return b, nil
	}
	var kept batch.Batch
	err := s.slot.Do(b, func(limit int) (err error) {
		if kept, err = s.retain(b, limit); len(kept) > decompress.SmallBytes {
			s.slot.Keep()
		}
		return err
	})
	return kept, err
}

// retain is filter for a batch whose records must be examined. It may decompress to limit bytes.
func (s *scan) retain(b batch.Batch, limit int) (batch.Batch, error) {
	s.out = slices.Grow(s.out, len(b))
	firstDelta, expanded := s.next-b.BaseOffset(), 0
	kept, n, err := batch.Retain(s.out[len(s.out):], b, batch.RetainOptions{
		HorizonMs: batch.NoTimestamp, Level: rewriteLevel, Limit: limit,
		Keep: func(rec *batch.Record) bool {
			expanded += minRecordBytes + len(rec.Key) + len(rec.Value) + len(rec.RawHeaders)
			if int64(rec.OffsetDelta) < firstDelta || s.postponed >= 0 {
				return false
			}
			v, work := s.judge.Record(b, rec, s.NowMs)
			s.scannedBytes += work
			if v == Postponed {
				s.postponed = b.BaseOffset() + int64(rec.OffsetDelta)
				return false
			}
			s.records[v]++
			return v == Visible
		},
	})
	s.scannedBytes += max(expanded-len(b), 0)
	if n > 0 && n < b.Count() {
		s.rewrittenBatches++
		if kept.HasHidden() {
			kept.ClearHidden()
		}
		if s.postponed >= 0 {
			kept.EndBefore(s.postponed)
		}
	}
	return kept, err
}

// minRecordBytes is the size of a record without key, value and headers.
const minRecordBytes = 7
