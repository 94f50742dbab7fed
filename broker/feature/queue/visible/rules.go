package visible

import (
	"math"

	"millrace/broker/api/readfilter"
	"millrace/broker/base/config"
	"millrace/broker/feature/queue/header"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/feature/queue/selector"
	"millrace/segment/batch"
)

// Rules decide which records are hidden. The zero value hides nothing. Equal Rules give equal verdicts.
type Rules struct {
	filter    *selector.Selector
	ttlMs     int64 // the topic's message.ttl.ms, or 0 if it has none
	ttlHeader bool  // records may have a TTL of their own
	delayed   bool  // the log may hold delayed batches
}

// Of returns the rules of the topic that stores the records. The filter of a view is added with WithFilter.
func Of(c *config.Topic) Rules {
	q := queueconfig.Of(c)
	return Rules{ttlMs: max(q.MessageTTLMs, 0), ttlHeader: q.Features.Has(queueconfig.FeatureTTL), delayed: c.DefersRecords}
}

// WithFilter returns rules that also hide the records which s does not match. s may be nil.
func (r Rules) WithFilter(s *selector.Selector) Rules {
	r.filter = s
	return r
}

// WithoutExpiry returns rules under which no record expires.
func (r Rules) WithoutExpiry() Rules {
	r.ttlMs, r.ttlHeader = 0, false
	return r
}

// Expire reports whether records can expire.
func (r Rules) Expire() bool { return r.ttlMs > 0 || r.ttlHeader }

// HidesNothing reports whether every record is visible.
func (r Rules) HidesNothing() bool { return r == Rules{} }

// Batch judges a batch by its header. If whole is set, v holds for all its records. Otherwise each needs a call of Record.
// Control batches are visible.
func (r Rules) Batch(b batch.Batch, nowMs int64) (v readfilter.Verdict, whole bool) {
	switch {
	case b.IsControl():
		return readfilter.Visible, true
	case isMarks(b):
		return readfilter.Mark, true
	case b.HasHidden() || r.filter != nil:
		return readfilter.Visible, false
	case expired(b.MaxTimestamp(), r.ttlMs, nowMs):
		return readfilter.Expired, true
	}
	// A batch header lacks the oldest timestamp, so it shows that no record has expired only if all have the same one.
	return readfilter.Visible, !r.ttlHeader && (r.ttlMs == 0 || b.IsLogAppendTime())
}

// Record judges one record of b. It allocates only to decode a record with a schema. work is the selector's cost, as the number of bytes
// that take as long to scan. A caller that limits the bytes of a scan must add it.
func (r Rules) Record(d *Decoder, b batch.Batch, rec *batch.Record, nowMs int64) (v readfilter.Verdict, work int) {
	switch {
	case b.IsControl():
		return readfilter.Visible, 0
	case isMarks(b):
		return readfilter.Mark, 0
	case b.HasHidden() && header.Read(rec).Delayed():
		return readfilter.Waiting, 0
	}
	v, steps := d.Filter(r.filter, b, rec)
	if v == readfilter.Visible && nowMs > r.ExpiresMs(b, rec) {
		v = readfilter.Expired
	}
	return v, max(steps-freeSteps, 0)
}

// ExpiresMs returns the last time at which a record of b has not expired, which is math.MaxInt64 if it never does.
func (r Rules) ExpiresMs(b batch.Batch, rec *batch.Record) int64 {
	ttlMs := r.ttlMs
	if r.ttlHeader {
		if own := header.Read(rec).TTLMs; own > 0 && (ttlMs == 0 || own < ttlMs) {
			ttlMs = own
		}
	}
	timestampMs := b.TimestampOf(rec)
	if timestampMs < 0 { // so that the record expires with its batch
		timestampMs = b.MaxTimestamp()
	}
	if ttlMs == 0 || timestampMs < 0 {
		return math.MaxInt64
	}
	return timestampMs + min(ttlMs, math.MaxInt64-timestampMs)
}

// freeSteps take about as long as decoding a record. Ordinary selectors need no more.
const freeSteps = 32

// isMarks reports whether the broker wrote b to keep track of delayed delivery.
func isMarks(b batch.Batch) bool { return b.HasHidden() && b.ProducerID() == batch.BrokerProducerID }

// expired reports whether the TTL has passed. A record without a timestamp or without a TTL never expires.
func expired(timestampMs, ttlMs, nowMs int64) bool {
	return ttlMs > 0 && timestampMs >= 0 && nowMs-timestampMs > ttlMs
}
