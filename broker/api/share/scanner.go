package share

import (
	"fmt"
	"math"
	"slices"
	"sort"
	"sync"

	"millrace/broker/api/readfilter"
	"millrace/broker/api/share/window"
	"millrace/broker/base/decompress"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
)

const (
	// A chunk gets no further batch once it has this many bytes of records. Small chunks waste little work when a fetch
	// is complete, and tell more exactly where a level has records.
	chunkBytes = 32 << 10
	// maxChunkRecords bounds the memory for a batch that decompresses to very many records.
	maxChunkRecords = 1 << 16
	// chunkBufferBytes also ends a chunk. Each compressed batch has a buffer, which can be far larger than its records.
	chunkBufferBytes = 4 << 20
)

// scanner decodes records for one fetch in one partition, and builds its response.
type scanner struct {
	// Work is the number of bytes read and decoded so far, and Decoded the number of records.
	Work, Decoded int64

	slot       *decompress.Slot
	plan       readPlan
	judge      readfilter.Judge
	noRecord   batch.Record // stands for all records of a batch; a local one would be allocated
	buf        []byte
	readOffset int64
	batches    []batch.Batch // of the last read, in buf
	aborted    []segment.AbortedTxn

	chunk    chunk
	response response
}

// chunk is a part of a read that is decoded.
type chunk struct {
	window.Range
	batches     []decodedBatch
	records     []record // that are not hidden
	ttlEnds     ttlEnds
	bufferBytes int // of the iterators
}

type decodedBatch struct {
	batch.Batch
	// iter owns the bytes of the records. It is nil if the header has described them all.
	iter *batch.RecordIter
}

type record struct {
	offset int64
	raw    []byte
}

var scanners = sync.Pool{New: func() any { return new(scanner) }}

// newScanner returns a scanner, on which the caller must call Finish.
func newScanner(slot *decompress.Slot, p *replication.Partition, plan readPlan) *scanner {
	s := scanners.Get().(*scanner)
	s.slot, s.plan, s.judge = slot, plan, plan.rules.NewJudge(p, slot.User())
	return s
}

// Has reports whether the last read covers offset.
func (s *scanner) Has(offset int64) bool {
	return len(s.batches) > 0 && s.readOffset <= offset && offset <= s.batches[len(s.batches)-1].LastOffset()
}

// Load copies the result of a read at offset, and checks its batches. If block is false, it fails with
// segment.ErrWouldBlock instead of reading a file.
func (s *scanner) Load(offset int64, ranges []segment.Range, aborted []segment.AbortedTxn, block bool) (err error) {
	s.readOffset, s.batches, s.aborted = offset, s.batches[:0], aborted
	if !block && slices.ContainsFunc(ranges, func(r segment.Range) bool { return r.Mem == nil }) {
		return segment.ErrWouldBlock
	}
	s.endRead()
	err = s.slot.Hold(segment.BytesIn(ranges), func() (err error) {
		s.slot.Keep()
		s.buf, err = segment.EachBatch(s.buf, ranges, offset, func(b batch.Batch) error {
			s.batches = append(s.batches, b)
			return nil
		})
		return err
	})
	s.Work += int64(len(s.buf))
	if len(s.batches) > 0 {
		return nil // the read that begins at a damaged batch reports it
	}
	return err
}

// endRead frees the memory of a large read, and its slot.
func (s *scanner) endRead() {
	if cap(s.buf) > decompress.SmallBytes {
		s.buf, s.batches = nil, nil
	}
	s.slot.Release()
}

func (s *scanner) search(offset int64) int {
	return sort.Search(len(s.batches), func(i int) bool { return s.batches[i].LastOffset() >= offset })
}

// BatchBytes returns the size of the first batch that Decode would take, which is the most that it adds to a response
// that is not unpacked.
func (s *scanner) BatchBytes(offset int64) int { return len(s.batches[s.search(offset)]) }

// Decode describes the next chunk, which begins at offset. The last read must cover offset. The chunk has one batch, and
// further ones within maxBytes. The caller must call Take, even after an error, which invalidates the result.
// The chunk ends before a record that the judge postpones, so it may be empty.
func (s *scanner) Decode(offset, nowMs int64, maxBytes int) (window.Range, error) {
	c := &s.chunk
	c.Range = window.Range{First: offset, Records: c.Records[:0], Keys: c.Keys[:0]}
	c.ttlEnds = c.ttlEnds[:0]
	full := s.Work + chunkBytes
	for i, b := range s.batches[s.search(offset):] {
		if maxBytes -= len(b); i > 0 && (maxBytes < 0 || s.Work >= full || c.bufferBytes >= chunkBufferBytes) {
			break
		}
		c.Last = b.LastOffset()
		s.Work += batch.HeaderSize
		if !deliverable(b, s.aborted) {
			continue
		}
		v, whole := s.plan.rules.Batch(b, nowMs)
		kind, shown := s.plan.rules.Kind(v, b, &s.noRecord, nowMs)
		switch {
		case whole && !shown:
		case whole && !s.plan.levels && !s.plan.keys && (!s.response.unpacked || kind == window.PastTTL):
			c.add(window.Records{First: max(offset, b.BaseOffset()), Last: c.Last, Kind: kind})
			c.batches = append(c.batches, decodedBatch{Batch: b})
			if s.plan.ttlEnds { // all its records expire together
				c.ttlEnds.add(max(offset, b.BaseOffset()), c.Last, s.plan.rules.ExpiresMs(b, &s.noRecord))
			}
		default:
			if err := s.decodeBatch(b, nowMs); err != nil {
				return window.Range{}, err
			}
			if c.Last < b.LastOffset() {
				return c.Range, nil
			}
		}
	}
	return c.Range, nil
}

// decodeBatch is decodeRecords within a slot, which is kept until Take.
func (s *scanner) decodeBatch(b batch.Batch, nowMs int64) error {
	return s.slot.Do(b, func(limit int) error {
		s.slot.Keep()
		if err := s.decodeRecords(b, limit, nowMs); err != nil {
			return fmt.Errorf("%w: decode the batch at offset %d: %w", segment.ErrCorrupt, b.BaseOffset(), err)
		}
		return nil
	})
}

// decodeRecords adds the records of b to the chunk. It lowers the chunk's last offset if they are too many, or if one is postponed.
func (s *scanner) decodeRecords(b batch.Batch, limit int, nowMs int64) error {
	it, err := batch.Records(b, limit)
	if err != nil {
		return err
	}
	c := &s.chunk
	c.batches = append(c.batches, decodedBatch{b, it})
	c.bufferBytes += it.BufferBytes()
	s.Work += int64(it.Size())
	for base := b.BaseOffset(); it.Next(); {
		rec := it.Record()
		offset := base + int64(rec.OffsetDelta)
		if offset < c.First {
			continue
		}
		s.Decoded++
		v, work := s.judge.Record(b, rec, nowMs)
		s.Work += int64(work)
		if v == readfilter.Postponed {
			c.Last = offset - 1
			break
		}
		kind, shown := s.plan.rules.Kind(v, b, rec, nowMs)
		if !shown {
			continue
		}
		r := window.Records{First: offset, Last: offset, Kind: kind}
		if s.plan.levels {
			r.Level = s.plan.rules.Level(rec)
		}
		if s.plan.keys {
			c.Keys = append(c.Keys, keyOf(rec.Key))
		}
		if s.plan.ttlEnds {
			c.ttlEnds.add(offset, offset, s.plan.rules.ExpiresMs(b, rec))
		}
		c.add(r)
		if c.records = append(c.records, record{offset, it.Raw()}); len(c.records) >= maxChunkRecords {
			c.Last = offset
			break
		}
	}
	return it.Err()
}

func (c *chunk) add(r window.Records) {
	if n := len(c.Records); n > 0 {
		if prev := &c.Records[n-1]; prev.Last+1 == r.First && prev.Kind == r.Kind && prev.Level == r.Level {
			prev.Last = r.Last
			return
		}
	}
	c.Records = append(c.Records, r)
}

// Fitting returns a number of the chunk's decoded records that fit into maxBytes uncompressed, whichever are chosen.
func (s *scanner) Fitting(maxBytes int) int64 {
	total, largest := batch.HeaderSize*len(s.chunk.batches), 0
	for _, r := range s.chunk.records {
		total, largest = total+len(r.raw), max(largest, len(r.raw))
	}
	if total <= maxBytes {
		return math.MaxInt64
	}
	return int64(max(maxBytes, 0) / (batch.HeaderSize + largest))
}

// Take adds the acquired records of the chunk, which must be sorted, to the response, and ends the chunk.
func (s *scanner) Take(acquired []window.Delivery) {
	c := &s.chunk
	records := c.records
	for _, b := range c.batches {
		for len(acquired) > 0 && acquired[0].Last < b.BaseOffset() {
			acquired = acquired[1:]
		}
		switch {
		case len(acquired) == 0 || acquired[0].First > b.LastOffset():
		case b.iter == nil:
			s.response.addWhole(b.Batch)
		default:
			records = s.response.addRecords(b.Batch, records, acquired)
		}
		if b.iter != nil {
			b.iter.Close()
		}
	}
	clear(c.batches)
	clear(c.records)
	c.batches, c.records, c.bufferBytes = c.batches[:0], c.records[:0], 0
	if len(s.buf) <= decompress.SmallBytes {
		s.slot.Release()
	}
}

// Bytes returns the size of the response so far, which Finish may lower.
func (s *scanner) Bytes() int { return s.response.size() }

// Finish returns the batches of the response, and ends the use of s. If there are any, the caller must call free when it
// no longer needs them.
func (s *scanner) Finish() (batches []byte, free func()) {
	batches, free = s.response.finish()
	s.response.unpacked = false
	s.endRead()
	s.Work, s.Decoded, s.batches, s.aborted, s.slot = 0, 0, s.batches[:0], nil, nil
	s.plan, s.judge = readPlan{}, nil
	scanners.Put(s)
	return batches, free
}
