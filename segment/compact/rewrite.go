package compact

import (
	"fmt"
	"math"

	"millrace/segment"
	"millrace/segment/batch"
)

// compact rewrites a group of segments as one segment and swaps it in.
func (p *pass) compact(group []segment.Sealed, txns *transactions) error {
	out, err := p.log.Compaction().NewCleaned(group, p.cfg.IOBufferBytes/max(p.cfg.Threads, 1))
	if err != nil {
		return err
	}
	defer out.Discard()
	txns.keep = out.AppendAborted
	g := groupPass{pass: p, out: out, txns: txns, end: group[len(group)-1].NextOffset}
	for _, s := range group {
		if err := p.expect(txns, s); err != nil {
			return err
		}
		if err := s.Scan(s.BaseOffset, g.batch); err != nil {
			return err
		}
	}
	if len(group) == 1 && !g.changed && g.next == g.end {
		return nil // the rewrite is identical to the segment
	}
	return out.Replace(p.ctx)
}

// groupPass is the state of rewriting one group.
type groupPass struct {
	*pass
	out     *segment.Cleaned
	txns    *transactions
	end     int64 // one past the last offset of the group
	next    int64 // one past the last offset read
	changed bool
}

// batch writes the part of b that is kept.
func (g *groupPass) batch(b batch.Batch) error {
	g.next = b.NextOffset()
	g.out.Passed(b.LeaderEpoch())
	v, err := g.txns.read(b)
	if err != nil {
		return err
	}
	left, err := g.filter(b, v)
	if err != nil {
		return fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)
	}
	if len(left) != len(b) || &left[0] != &b[0] {
		g.changed = true
	}
	if left == nil {
		return g.account(len(b), 0)
	}
	g.txns.markKept(left)
	// With delete.retention.ms=0, a horizon set by this pass has already expired, but removing the records takes
	// another pass. That pass does not schedule a further one.
	isNewOrUnexpired := !b.HasDeleteHorizon() || left.BaseTimestamp() > g.expiryMs
	if left.HasDeleteHorizon() && isNewOrUnexpired {
		g.horizonMs = min(g.horizonMs, left.BaseTimestamp())
	}
	if err := g.out.Append(left); err != nil {
		return err
	}
	return g.account(len(b), len(left))
}

// filter returns the part of b that is kept, or nil. The result is valid until the next call.
func (g *groupPass) filter(b batch.Batch, v verdict) (batch.Batch, error) {
	expired := b.HasDeleteHorizon() && b.BaseTimestamp() <= g.expiryMs
	mayRemove := expired && b.NextOffset() != g.state.End // the last readable record always stays
	keepsMarker := b.IsControl() && !mayRemove
	if v == discardable && !keepsMarker {
		return g.header(b), nil
	}
	if b.BaseOffset() > g.offsets.latest {
		return b, nil
	}
	o := batch.RetainOptions{
		HorizonMs: g.nowMs + min(g.state.Config.DeleteRetentionMs, math.MaxInt64-g.nowMs),
		Level:     g.level(b.Codec()),
	}
	if b.IsControl() {
		o.Keep = func(*batch.Record) bool { return true }
		o.Expires = v != needed
	} else {
		o.Keep = func(r *batch.Record) bool { return g.keeps(b, r, expired) }
	}
	var left batch.Batch
	var kept int32
	err := g.slot.Do(b, func(limit int) (err error) {
		o.Limit = limit
		left, kept, err = batch.Retain(g.buf[:0], b, o)
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case kept == 0:
		return g.header(b), nil
	}
	g.keepBuffer(left, b)
	return left, nil
}

// level returns the topic's compression level for a codec.
func (g *groupPass) level(c batch.Codec) int {
	levels := g.state.Config.CompressionLevels
	if int(c) >= len(levels) || levels[c] == 0 {
		return batch.DefaultLevel
	}
	return levels[c]
}

// keeps reports whether r is kept. expired is set if the delete horizon of b has passed.
func (g *groupPass) keeps(b batch.Batch, r *batch.Record, expired bool) bool {
	g.countRecord(r)
	offset := b.BaseOffset() + int64(r.OffsetDelta)
	switch {
	case offset > g.offsets.latest, offset == g.state.End-1:
		return true
	case r.Key == nil:
		return false
	case r.Value == nil && expired:
		return false
	}
	return offset >= g.offsets.get(r.Key)
}

// header returns b without its records if its header must be kept, and nil otherwise.
func (g *groupPass) header(b batch.Batch) batch.Batch {
	if b.NextOffset() != g.end && !g.holdsProducerState(b) {
		return nil
	}
	if b.Count() == 0 {
		return b
	}
	left := batch.Empty(g.buf[:0], b)
	g.keepBuffer(left, b)
	return left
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
	case last.LastOffset >= 0:
		return last.NeedsDataBatch(b)
	}
	return b.IsControl() && b.ProducerEpoch() == last.ProducerEpoch
}

// keepBuffer reuses the memory of left for the next batch, unless left is b itself.
func (g *groupPass) keepBuffer(left, b batch.Batch) {
	if &left[0] != &b[0] {
		g.buf = left[:0]
	}
}
