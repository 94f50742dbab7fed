package compact

import (
	"context"
	"errors"
	"fmt"
	"math"

	"millrace/segment"
	"millrace/segment/batch"
)

// pass is one compaction of one log. It first reads the dirty segments, which have not been compacted yet, into the offset
// map. That map has the latest offset of each key. The pass then rewrites the segments without the superseded records.
//
// A delete horizon is the time after which the tombstones and transaction markers of a batch may be removed.
//
// A pass runs in one of two lanes. The usual lane is the normal cleaner threads. The slow lane is an extra thread for logs
// that are very highly compressed, and thus take long to decompress.
type pass struct {
	cleaner  *Cleaner
	ctx      context.Context
	cfg      Config
	log      *segment.Log
	state    segment.Cleanable // a snapshot of the log; its Segments holds only those that may be compacted
	nowMs    int64             // the time from which new delete horizons are counted
	expiryMs int64             // delete horizons up to this time have expired

	offsets   *offsetMap                   // offsets.lastOffset is the last offset of the log that the map covers
	producers map[int64]segment.LastRecord // the last batches of the active producers, by producer ID
	horizonMs int64                        // earliest delete horizon of a kept batch
	buf       []byte                       // reused for each rewritten batch
	pacer     pacer                        // inserts short sleeps, so that the pass does not delay produce requests
	slot      batch.Slot                   // the pass's access to the limited memory for decompression
	lane      lane                         // usualLane or slowLane
	// expansionBytes is by how much the records so far expand more than is usual: their decompressed size, minus
	// usualCompressionRatio times their size on disk. Above maxExpansionBytes, the log belongs in the slow lane.
	expansionBytes int64
}

// run performs the pass. mapFull reports that the offset map filled up before the end of the dirty segments, so that the log
// needs another pass.
func (p *pass) run() (mapFull bool, err error) {
	p.slot = p.log.Dir().NewSlot()
	// Record durably that the log may have gaps in its offsets from now on, and then fill the offset map.
	if err := p.log.Compaction().Begin(p.state.FirstDirty); err != nil {
		return false, err
	}
	mapFull, err = p.readKeys()
	defer p.offsets.close()
	if err != nil {
		return false, err
	}

	// Rewrite the segments up to the last offset that the map covers.
	p.horizonMs = segment.NoHorizon
	p.producers = map[int64]segment.LastRecord{}
	for _, r := range p.log.LastRecords(nil) {
		p.producers[r.ProducerID] = r
	}
	end := p.offsets.lastOffset + 1
	// Each group of segments becomes one segment. All groups share txns, because a transaction may span groups.
	txns := newTransactions()
	for _, group := range p.groupSegments(end) {
		if err := p.compact(group, txns); err != nil {
			return false, err
		}
	}
	// Record durably where the next pass begins, and when the next tombstone or marker expires.
	return mapFull, p.log.Compaction().End(end, p.horizonMs)
}

// readKeys creates the offset map and fills it from the dirty segments. mapFull reports that the map filled up.
func (p *pass) readKeys() (mapFull bool, err error) {
	from := p.state.FirstDirty
	p.offsets, err = newOffsetMap(maxOffsetMapBytes(p.cfg, p.lane), p.cfg.LoadFactor, maxDirtyRecords(p.state))
	if err != nil {
		p.offsets = &offsetMap{} // run closes the map even after an error
		return false, err
	}
	p.offsets.lastOffset = from - 1 // nothing is covered yet
	txns := newTransactions()
	for _, s := range p.state.Segments {
		if s.NextOffset <= from {
			continue
		}
		if err := p.loadAborted(txns, s); err != nil {
			return false, err
		}
		err := s.Scan(from, func(b batch.Batch) error { return p.mapKeys(b, txns) })
		if errors.Is(err, errMapFull) {
			return true, nil
		}
		if err != nil {
			return false, err
		}
		p.offsets.lastOffset = s.NextOffset - 1
	}
	return false, nil
}

// maxOffsetMapBytes returns the most memory that one pass may use for its offset map.
func maxOffsetMapBytes(cfg Config, passLane lane) int64 {
	share := cfg.DedupeBufferBytes / int64(max(cfg.Threads, 1))
	if passLane == slowLane {
		return min(share, slowDedupeBytes)
	}
	return share
}

// maxDirtyRecords returns how many records the dirty segments have at most.
func maxDirtyRecords(state segment.Cleanable) int64 {
	if n := len(state.Segments); n > 0 {
		return max(state.Segments[n-1].NextOffset-state.FirstDirty, 0)
	}
	return 0
}

// errMapFull ends a scan because the offset map is full.
var errMapFull = errors.New("offset map is full")

// mapKeys adds the keys of b to the offset map and advances offsets.lastOffset. It returns errMapFull if a key did not fit.
// offsets.lastOffset is then the offset just before that record.
func (p *pass) mapKeys(b batch.Batch, txns *transactions) error {
	if err := p.countAndThrottle(len(b), 0 /* written */); err != nil {
		return err
	}
	p.cleaner.mappedDirtyBytes.Add(int64(len(b)))
	txnVerdict, err := txns.read(b)
	if err != nil {
		return err
	}
	m := p.offsets
	// Skip a marker, which has no user keys. Skip an aborted batch too, because an aborted record must not supersede an earlier
	// record of its key. For a batch that is not a marker, the verdict discardable means that it is aborted.
	if b.IsControl() || txnVerdict == discardable {
		m.lastOffset = max(m.lastOffset, b.LastOffset())
		return nil
	}
	full := false
	err = p.forEach(b, func(r *batch.Record) error {
		p.countRecord(r)
		offset := b.BaseOffset() + int64(r.OffsetDelta)
		alreadyCompacted := offset < p.state.FirstDirty // the previous pass ended inside this batch
		if r.Key == nil || alreadyCompacted || full {
			return nil
		}
		if fits := m.put(r.Key, offset); !fits {
			full = true
			m.lastOffset = offset - 1
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)
	}
	if full {
		return errMapFull
	}
	m.lastOffset = max(m.lastOffset, b.LastOffset())
	return nil
}

// forEach decompresses b within the memory that the slot grants, and calls f for each record.
func (p *pass) forEach(b batch.Batch, f func(*batch.Record) error) error {
	return p.slot.Do(b, func(limit int) error { return batch.ForEach(b, limit, f) })
}

// countRecord adds the size of r, plus a fixed recordCostBytes, to p.expansionBytes. It sleeps briefly if the pacer says so.
func (p *pass) countRecord(r *batch.Record) {
	p.expansionBytes += int64(recordCostBytes + len(r.Key) + len(r.Value) + len(r.RawHeaders))
	p.pacer.countRecord()
}

// loadAborted tells txns which transactions of s will abort. It must be called before s is scanned.
func (p *pass) loadAborted(txns *transactions, s segment.Sealed) error {
	list, err := s.Aborted(nil)
	if err != nil {
		return err
	}
	txns.expect(list)
	return nil
}

// groupSegments divides the segments below end into groups that each become one segment. A group fits in segment.bytes and in
// segment.index.bytes, and its relative offsets fit in 32 bits.
func (p *pass) groupSegments(end int64) (groups [][]segment.Sealed) {
	c := &p.state.Config
	// maxIndexedBytes is about how many log bytes a full offset index covers. An entry takes 8 bytes, and two entries are at
	// least IndexStride log bytes apart.
	maxIndexedBytes := int64(c.SegmentIndexBytes)/8*c.IndexStride() - 2
	var size int64 // of the last group
	for _, s := range p.state.Segments {
		if s.BaseOffset >= end {
			break
		}
		n := len(groups)
		if n > 0 {
			size += s.Size
			sizeFits := size <= int64(c.SegmentBytes) && size <= maxIndexedBytes
			offsetsFit := s.NextOffset-1-groups[n-1][0].BaseOffset <= math.MaxInt32
			if sizeFits && offsetsFit {
				groups[n-1] = append(groups[n-1], s)
				continue
			}
		}
		groups = append(groups, []segment.Sealed{s})
		size = s.Size
	}
	return groups
}

// countAndThrottle counts bytes read and written, and waits as long as the pacer and the throttle require. It returns
// errExpands if the pass must end because the log belongs in the slow lane.
func (p *pass) countAndThrottle(read, written int) error {
	p.cleaner.readBytes.Add(int64(read))
	p.cleaner.writtenBytes.Add(int64(written))
	p.expansionBytes -= usualCompressionRatio * int64(read)
	if p.expansionBytes > maxExpansionBytes && p.lane == usualLane {
		return errExpands
	}
	p.pacer.yield()
	return p.cleaner.throttle.Take(p.ctx, read+written, func() float64 { return p.cleaner.opts.Config().MaxBytesPerSecond })
}
