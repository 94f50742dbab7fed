package lookup

import (
	"bytes"
	"context"

	"millrace/broker/api/readfilter"
	"millrace/broker/feature/queue/mark"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/feature/queue/selector"
	"millrace/broker/feature/queue/trace"
	"millrace/broker/feature/queue/visible"
	"millrace/broker/meta"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
)

// hit is a record that a search has found. It does not refer to the record's batch.
type hit struct {
	trace.Record
	// Delay is the state of a delayed message as of this record. It is nil unless the record is its original or a mark.
	Delay *trace.Delay
	kind  mark.Kind
	dueMs int64 // of the occurrence that a mark is about
}

// Occurrence returns the state of the one occurrence that a released copy stands for. It returns nil for other records.
func (h *hit) Occurrence() *trace.Delay {
	if h.kind != mark.Released {
		return nil
	}
	return &trace.Delay{State: trace.Released, Original: *h.Original, DueMs: h.dueMs, Cron: h.Delay.Cron, Copy: &h.Offset, AtMs: h.TimestampMs}
}

// isMarkOf reports whether a record is a mark of the delayed message that was produced at the offset original.
func isMarkOf(b batch.Batch, r *batch.Record, original int64) bool {
	m := mark.Read(b, r)
	return m.Kind != mark.None && m.Original == original
}

var states = [...]trace.State{
	readfilter.Visible: trace.Visible, readfilter.Mark: trace.Mark, readfilter.Waiting: trace.Delayed, readfilter.Expired: trace.Expired,
}

// describer describes the records of one partition for one request: their content, whether consumers see them, their part
// in a delayed message, and how share groups treat them.
type describer struct {
	partition *replication.Partition
	view      bool
	rules     visible.Rules      // without the filter
	filter    *selector.Selector // of the view, or nil
	decoder   visible.Decoder
	nowMs     int64
	stable    int64 // the last stable offset
}

// newDescriber returns a describer for a partition of the topic stored. The caller has asked for named, which is stored or a view of it.
func newDescriber(p *replication.Partition, named, stored *meta.Topic, decoder visible.Decoder, nowMs int64) describer {
	return describer{
		partition: p, view: named != stored, rules: visible.Of(stored.Config), filter: queueconfig.Of(named.Config).ViewFilter,
		decoder: decoder,
		nowMs:   nowMs, stable: p.LastStableOffset(),
	}
}

// schemaError means that the filter of a view cannot be applied to a record before Lookup has its answer.
type schemaError struct{ Lookup *visible.Lookup }

func (e *schemaError) Error() string { return "the schema registry is not available" }

// Shows reports whether the caller may learn of a record. It fails with a *schemaError, or with the error of ctx if the batch takes long.
func (d *describer) Shows(ctx context.Context, b batch.Batch, r *batch.Record) (bool, error) {
	for d.view {
		switch verdict, _ := d.rules.WithFilter(d.filter).Record(&d.decoder, b, r, d.nowMs); {
		case verdict != readfilter.Postponed:
			return verdict == readfilter.Visible, nil
		case d.decoder.Awaited() != nil:
			return false, &schemaError{d.decoder.Awaited()}
		case ctx.Err() != nil:
			return false, ctx.Err()
		}
	}
	return true, nil
}

// Describe returns the hit for a record that the describer shows. It may wait for the disk.
func (d *describer) Describe(b batch.Batch, r *batch.Record) (h hit, err error) {
	verdict, _ := d.rules.Record(&d.decoder, b, r, d.nowMs)
	h.Record = preview(r)
	h.Partition, h.Offset, h.TimestampMs, h.State = d.partition.Index, b.BaseOffset()+int64(r.OffsetDelta), b.TimestampOf(r), states[verdict]
	switch aborted, err := d.isAborted(b); {
	case err != nil:
		return h, err
	case aborted:
		h.State = trace.Aborted
		return h, nil
	case b.IsTransactional() && h.Offset >= d.stable:
		h.State = trace.Uncommitted
	}
	if m := mark.Read(b, r); m.Kind != mark.None {
		h.Original, h.kind, h.dueMs = new(m.Original), m.Kind, m.DueMs
		h.Delay = &trace.Delay{State: trace.Cancelled, Original: m.Original, DueMs: m.DueMs, Cron: string(m.Cron), AtMs: h.TimestampMs}
		if m.Kind == mark.Released {
			h.Delay.State, h.Delay.Copy = trace.Released, new(h.Offset)
		}
	}
	if m, ok := mark.Waiting(b, r); ok {
		waiting := &trace.Delay{State: trace.Waiting, Original: m.Original, DueMs: m.DueMs, Cron: string(m.Cron)}
		if h.kind == mark.Released {
			waiting.Copy, waiting.AtMs = h.Delay.Copy, h.Delay.AtMs
		}
		h.Delay = waiting
	}
	return h, nil
}

// isAborted reports whether a batch belongs to an aborted transaction.
func (d *describer) isAborted(b batch.Batch) (bool, error) {
	if !b.IsTransactional() {
		return false, nil
	}
	aborted, err := d.partition.Aborted(b.BaseOffset(), b.NextOffset())
	return segment.IsAborted(b, aborted), err
}

// preview copies the content of a record, within trace.PreviewBytes. Of too many headers it keeps the last, because those
// count where names repeat, and the broker appends its own.
func preview(r *batch.Record) trace.Record {
	const headerOverhead = 16 // so that empty headers are bounded too
	cut := func(b []byte) []byte { return bytes.Clone(b[:min(len(b), trace.PreviewBytes)]) }
	p := trace.Record{Key: cut(r.Key), Value: cut(r.Value), ValueBytes: len(r.Value)}
	left := len(r.RawHeaders) + headerOverhead*int(r.HeaderCount)
	for key, value := range r.AllHeaders() {
		if left <= trace.PreviewBytes {
			p.Headers = append(p.Headers, trace.Header{Key: string(key), Value: bytes.Clone(value)})
		}
		left -= len(key) + len(value) + headerOverhead + 2 // each length takes at least a byte
	}
	p.Truncated = len(p.Key) < len(r.Key) || len(p.Value) < len(r.Value) || len(p.Headers) < int(r.HeaderCount)
	return p
}
