package backlog

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"sync"

	"millrace/broker/api/readfilter"
	"millrace/broker/feature/queue/header"
	"millrace/broker/feature/queue/visible"
	"millrace/segment"
	"millrace/segment/batch"
)

const (
	// Reads start small, because a count may want few records, and double.
	minReadBytes, maxReadBytes = 32 << 10, 1 << 20
	// The cost of a read, the cost of a record, and the highest cost of a batch header. The unit is one scanned byte.
	readWork, recordWork, maxHeaderWork = 4 << 10, 32, 16 << 10
)

var errStop = errors.New("the read has reached a limit")

// reading turns neighboring batches into chunks.
type reading struct {
	*count
	wanted int64 // the reading ends with the batch that reaches this offset
	limit  int64 // later records belong to another chunk

	// The chunk that is being built has the offsets in [from, to).
	from, to int64
	work     int64
	runs     []run

	decoder visible.Decoder
	buffer  segment.BatchBuffer
	ranges  []segment.Range
}

var readings = sync.Pool{New: func() any { return new(reading) }}

// read counts the offsets from c.next on, as far as it gets. After an error the next read meets the same batch first. It returns
// the schema that it lacks, if any.
func (c *count) read(wanted, limit int64) *visible.Lookup {
	s := c.session
	if s.counter.reads.Acquire(s.ctx, s.user, 1) != nil {
		return nil
	}
	defer s.counter.reads.Release(s.user, 1)
	r := readings.Get().(*reading)
	r.count, r.wanted, r.limit, r.from, r.to = c, wanted, limit, c.next, c.next
	r.decoder = s.counter.opts.Schemas.Decoder(c.src.Partition, s.user)
	headers := c.headersSuffice()
	for size := minReadBytes; ; size = min(2*size, maxReadBytes) {
		var err error
		before := r.to
		s.charge(readWork)
		if headers {
			err = r.readHeaders()
		}
		if !headers || err == errNeedsRecords {
			err = c.src.Partition.Batches(segment.BatchOptions{Offset: r.to, UpTo: c.end, MaxBytes: size, Slot: &s.slot, Buffer: &r.buffer}, r.addBatch)
		}
		if err != nil || r.to == before {
			break
		}
	}
	r.endChunk()
	awaited := r.decoder.Awaited()
	r.count, r.decoder = nil, visible.Decoder{}
	readings.Put(r)
	return awaited
}

func (s *Session) charge(bytes int64) {
	s.Budget -= bytes
	s.ScannedBytes += bytes
}

func (r *reading) charge(bytes int64) {
	r.work += bytes
	r.session.charge(bytes)
}

// endChunk counts and keeps the chunk that is being built.
func (r *reading) endChunk() {
	if r.from < r.to {
		ch := newChunk(r.from, r.to, r.work, slices.Clone(r.runs), r.nowMs)
		if len(r.spans) > 0 && r.spans[0].From == r.from { // the group's next position is likely to be within the chunk
			ch.runsUsedMs.Store(r.nowMs)
		}
		r.add(ch)
		r.keep(ch)
	}
	r.from, r.work, r.runs = r.to, 0, r.runs[:0]
}

var errNeedsRecords = errors.New("the header does not describe the batch")

// readHeaders adds batches without reading their records. It returns errNeedsRecords before a batch that must be decoded.
// It uses the log itself, because a read through the partition would load whole batches to check their CRCs.
func (r *reading) readHeaders() (err error) {
	r.ranges, _, err = r.log.Read(r.ranges[:0], segment.ReadOptions{Offset: r.to, UpTo: r.end, MaxBytes: maxReadBytes, MinOne: true, Block: true})
	if err != nil {
		return err
	}
	defer clear(r.ranges)
	defer segment.Trim(r.ranges, 0, 0)
	var stopped error
	err = segment.EachHeader(r.ranges, true, func(h batch.Batch) bool {
		if h.Count() > 0 && hasGaps(h) || h.HasHidden() {
			stopped = errNeedsRecords
		} else {
			r.charge(int64(min(h.Size(), maxHeaderWork)))
			stopped = r.addRecords(h)
		}
		return stopped == nil
	})
	return cmp.Or(err, stopped)
}

func hasGaps(h batch.Batch) bool { return h.Count() != h.LastOffsetDelta()+1 }

func (r *reading) addBatch(b batch.Batch) error {
	r.charge(int64(len(b)))
	return r.addRecords(b)
}

// addRecords adds the records of b, which may be only a header if that suffices. It returns errStop if the reading must end.
func (r *reading) addRecords(b batch.Batch) error {
	if b.NextOffset() <= r.to {
		return segment.ErrCorrupt // a header has no checksum of its own
	}
	aborted, err := r.src.IsAborted(b)
	if err != nil {
		return err
	}
	verdict, whole := r.src.Rules.WithFilter(r.src.Filter).Batch(b, 0)
	switch {
	case aborted || b.IsControl() || b.Count() <= 0 || whole && verdict != readfilter.Visible:
	case whole && !r.src.Rules.Expire() && !r.key.byLevel && !hasGaps(b):
		r.addRun(run{first: b.BaseOffset(), timeMs: firstTimeMs(b), expiresMs: math.MaxInt64, records: b.Count(), bytes: int32(b.Size())})
	default:
		if err := r.session.slot.Open(b, func(it *batch.RecordIter) error { return r.decode(b, it) }); err != nil {
			return err
		}
	}
	r.to = min(b.NextOffset(), r.limit)
	if len(r.runs) >= maxChunkRuns || r.work >= maxChunkWork || r.firstOnly && len(r.runs) > 0 {
		r.endChunk()
	}
	if r.to >= r.wanted || !r.mayRead() {
		return errStop
	}
	return nil
}

func firstTimeMs(b batch.Batch) int64 {
	if b.IsLogAppendTime() || b.HasDeleteHorizon() {
		return b.MaxTimestamp()
	}
	return b.BaseTimestamp()
}

// addRun adds the part of x that lies within the reading.
func (r *reading) addRun(x run) {
	if part := x.within(r.to, r.limit); part.Records > 0 {
		x.first, x.records, x.bytes = part.First, int32(part.Records), int32(part.Bytes)
		r.runs = append(r.runs, x)
	}
}

// decode adds the deliverable records of b. A batch can have millions, so chunks and the reading may end within it.
func (r *reading) decode(b batch.Batch, it *batch.RecordIter) error {
	r.charge(int64(max(it.Size()-len(b), 0)))
	rules := r.src.Rules.WithFilter(r.src.Filter)
	var position, stored int64 // the bytes of the records so far, decompressed and as their part of b
	for it.Next() {
		rec, before := it.Record(), stored
		position += int64(len(it.Raw()))
		stored = int64(len(b)) * position / int64(it.Size())
		offset := b.BaseOffset() + int64(rec.OffsetDelta)
		if offset < r.to {
			continue
		}
		if offset >= r.limit {
			return nil
		}
		verdict, work := rules.Record(&r.decoder, b, rec, 0) // with the time 0 no record has expired; the run stores the expiry
		r.charge(recordWork + int64(work))
		if verdict == readfilter.Postponed {
			return errStop
		}
		r.to = offset + 1
		if verdict != readfilter.Visible && (verdict != readfilter.Undecided || !r.src.Undecided) {
			continue
		}
		x := run{first: offset, timeMs: b.TimestampOf(rec), expiresMs: rules.ExpiresMs(b, rec), records: 1, bytes: int32(stored - before)}
		if r.key.byLevel {
			x.level = header.Read(rec).Priority
		}
		if r.runs = append(r.runs, x); len(r.runs) < maxChunkRuns {
			continue
		}
		r.endChunk()
		if r.to >= r.wanted || !r.mayRead() {
			return errStop
		}
	}
	return it.Err()
}
