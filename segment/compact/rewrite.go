package compact

import (
	"fmt"
	"math"

	"millrace/segment"
	"millrace/segment/batch"
)

// This file is the second half of a pass, which is one compaction of a log. The first half has built the offset map, which
// has the latest offset of each key in the dirty segments, those that were not compacted before. The second half copies each
// group of consecutive segments to one new segment, and leaves out:
//
//   - Records of aborted transactions.
//   - Records without a key, and records whose key has a newer record.
//   - Tombstones, and markers whose transaction has no batches left. Both are removed in two steps. One pass gives their
//     batch a delete horizon, delete.retention.ms in the future. A later pass removes them when that horizon has expired,
//     that is, when it is at or before pass.expiryMs. The horizon is stored as the batch's base timestamp (KIP-534).
//
// filter and keepsRecord have the exceptions. A batch that loses all its records may keep its header (headerIfNeeded).

// compact rewrites a group of segments as one segment and swaps it in.
func (p *pass) compact(group []segment.Sealed, txns *transactions) error {
	out, err := p.log.Compaction().NewCleaned(group, p.cfg.IOBufferBytes/max(p.cfg.Threads, 1))
	if err != nil {
		return err
	}
	defer out.Discard()                    // does nothing after a successful Replace
	txns.appendToIndex = out.AppendAborted // aborted transactions whose markers stay go into the new transaction index
	g := groupPass{pass: p, out: out, txns: txns, endOffset: group[len(group)-1].NextOffset}
	for _, s := range group {
		if err := p.loadAborted(txns, s); err != nil { // tells txns which transactions of s will abort
			return err
		}
		if err := s.Scan(s.BaseOffset, g.rewriteBatch); err != nil {
			return err
		}
	}
	// Keep the old segment if the rewrite is identical to it.
	needsPadding := g.nextOffset != g.endOffset // the batches end before the group does, so Replace would add an empty batch to fill the gap
	if len(group) == 1 && !g.changed && !needsPadding {
		return nil
	}
	return out.Replace(p.ctx)
}

// groupPass is the state of rewriting one group.
type groupPass struct {
	*pass
	out        *segment.Cleaned
	txns       *transactions
	endOffset  int64 // one past the last offset of the group
	nextOffset int64 // one past the last offset read
	changed    bool  // a batch was removed or rewritten
}

// rewriteBatch is called with each batch b of the group, and writes the part of b that is kept.
func (g *groupPass) rewriteBatch(b batch.Batch) error {
	g.nextOffset = b.NextOffset()
	g.out.NoteEpoch(b.LeaderEpoch()) // if Replace pads the segment with an empty batch, that batch gets the last epoch
	v, err := g.txns.read(b)
	if err != nil {
		return err
	}
	kept, err := g.filter(b, v)
	if err != nil {
		return fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)
	}
	// filter returns b itself, not a copy, if it keeps b unchanged.
	isUnchanged := len(kept) == len(b) && &kept[0] == &b[0]
	if !isUnchanged {
		g.changed = true
	}
	if kept == nil { // b is removed, but the bytes that were read still count against the throttle
		const written = 0
		return g.countAndThrottle(len(b), written)
	}
	g.txns.markKept(kept)
	// Track the earliest delete horizon, because its expiry makes the cleaner schedule another pass. A horizon that this
	// pass has set always counts, even if it has already expired (delete.retention.ms=0). An older horizon that has
	// expired does not count: this pass has removed what it could, and further passes would change nothing.
	horizonIsNew := !b.HasDeleteHorizon()
	if kept.HasDeleteHorizon() && (horizonIsNew || kept.BaseTimestamp() > g.expiryMs) {
		g.horizonMs = min(g.horizonMs, kept.BaseTimestamp())
	}
	if err := g.out.Append(kept); err != nil {
		return err
	}
	return g.countAndThrottle(len(b), len(kept))
}

// filter returns the part of b that is kept, or nil. The result is valid until the next call. v is the verdict on b's transaction:
//
//	needed       the transaction of b, if it has one, gives no reason to remove b
//	orphaned     b is a marker whose transaction loses its last batch in this pass
//	discardable  b has aborted records, or is a marker whose transaction has no batches left
func (g *groupPass) filter(b batch.Batch, v verdict) (batch.Batch, error) {
	expired := b.HasDeleteHorizon() && b.BaseTimestamp() <= g.expiryMs
	// Aborted records are removed at once. A marker is removed only after its delete horizon, and never if it is the last
	// record that consumers can read.
	isLastReadable := b.NextOffset() == g.state.End // state.End is the offset up to which consumers can read
	keepsMarker := b.IsControl() && (!expired || isLastReadable)
	if v == discardable && !keepsMarker {
		return g.headerIfNeeded(b), nil
	}
	if b.BaseOffset() > g.offsets.lastOffset { // the offset map does not cover b, so a later pass compacts it
		return b, nil
	}
	// Filter the records. Retain gives the batch a delete horizon if it has none yet, and if it keeps a tombstone or
	// o.ForceHorizon is set.
	o := batch.RetainOptions{
		HorizonMs: g.nowMs + min(g.state.Config.DeleteRetentionMs, math.MaxInt64-g.nowMs), // min prevents an overflow
		Level:     g.compressionLevel(b.Codec()),
	}
	if b.IsControl() {
		o.Keep = func(*batch.Record) bool { return true }
		o.ForceHorizon = v != needed // no batch of the marker's transaction remains
	} else {
		o.Keep = func(r *batch.Record) bool { return g.keepsRecord(b, r, expired) }
	}
	var kept batch.Batch
	var keptRecords int32
	// g.slot bounds the memory for decompression, and may wait for it. limit is how much Retain may use.
	err := g.slot.Do(b, func(limit int) (err error) {
		o.Limit = limit
		kept, keptRecords, err = batch.Retain(g.buf[:0], b, o)
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case keptRecords == 0:
		return g.headerIfNeeded(b), nil
	}
	g.reuseBuffer(kept, b)
	return kept, nil
}

// compressionLevel returns the topic's compression level for a codec, or the default level if the topic sets none.
func (g *groupPass) compressionLevel(c batch.Codec) int {
	levels := g.state.Config.CompressionLevels
	if int(c) >= len(levels) || levels[c] == 0 {
		return batch.DefaultLevel
	}
	return levels[c]
}

// keepsRecord reports whether the record r of the batch b is kept. expired is set if the delete horizon of b has passed.
func (g *groupPass) keepsRecord(b batch.Batch, r *batch.Record, expired bool) bool {
	g.countRecord(r)
	offset := b.BaseOffset() + int64(r.OffsetDelta)
	switch {
	case offset > g.offsets.lastOffset: // the offset map does not cover r
		return true
	case offset == g.state.End-1: // the last record that consumers can read
		return true
	case r.Key == nil:
		return false
	case r.Value == nil && expired: // an expired tombstone
		return false
	}
	// Keep the record unless its key has a newer one. get returns -1 for a key that is not in the dirty segments.
	return offset >= g.offsets.get(r.Key)
}

// headerIfNeeded returns b without its records if its header must be kept, and nil otherwise. The header of the group's last
// batch is kept so that no gap opens between segments. A header that holds producer state is kept so that the state can be
// rebuilt from the log.
func (g *groupPass) headerIfNeeded(b batch.Batch) batch.Batch {
	if b.NextOffset() != g.endOffset && !g.holdsProducerState(b) {
		return nil
	}
	if b.Count() == 0 {
		return b
	}
	kept := batch.Empty(g.buf[:0], b)
	g.reuseBuffer(kept, b)
	return kept
}

// holdsProducerState reports whether the state of an active producer comes from b.
func (g *groupPass) holdsProducerState(b batch.Batch) bool {
	if !b.HasProducer() {
		return false
	}
	last, ok := g.producers[b.ProducerID()]
	switch {
	case !ok:
		return false
	case last.LastOffset >= 0: // the producer has written data in its current epoch
		return last.NeedsDataBatch(b)
	}
	// The producer has written no data in its current epoch, so only a marker shows that epoch in the log.
	return b.IsControl() && b.ProducerEpoch() == last.ProducerEpoch
}

// reuseBuffer reuses the memory of kept for the next batch, unless kept is b itself.
func (g *groupPass) reuseBuffer(kept, b batch.Batch) {
	if &kept[0] != &b[0] {
		g.buf = kept[:0]
	}
}
