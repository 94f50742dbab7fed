package lookup

import (
	"bytes"
	"context"

	"millrace/broker/api/readfilter"
	"millrace/broker/feature/queue/backlog"
	"millrace/broker/feature/queue/mark"
	"millrace/broker/feature/queue/trace"
	"millrace/broker/feature/queue/visible"
	"millrace/replication"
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

// schemaError means that the filter of a view cannot be applied to a record before Lookup has its answer.
type schemaError struct{ Lookup *visible.Lookup }

func (e *schemaError) Error() string { return "the schema registry is not available" }

// shows reports whether the caller may learn of a record. It fails with a *schemaError, or with the error of ctx if the batch takes long.
func (s *source) shows(ctx context.Context, b batch.Batch, r *batch.Record) (bool, error) {
	for s.view {
		switch verdict, _ := s.rules.WithFilter(s.filter).Record(&s.decoder, b, r, s.nowMs); {
		case verdict != readfilter.Postponed:
			return verdict == readfilter.Visible, nil
		case s.decoder.Awaited() != nil:
			return false, &schemaError{s.decoder.Awaited()}
		case ctx.Err() != nil:
			return false, ctx.Err()
		}
	}
	return true, nil
}

// describe returns the hit for a record that the source shows. It may wait for the disk.
func (s *source) describe(b batch.Batch, r *batch.Record) (h hit, err error) {
	verdict, _ := s.rules.Record(&s.decoder, b, r, s.nowMs)
	h.Record = preview(r)
	h.Partition, h.Offset, h.TimestampMs, h.State = s.Index, b.BaseOffset()+int64(r.OffsetDelta), b.TimestampOf(r), states[verdict]
	committed := backlog.Source{Partition: s.Partition, Isolation: replication.ReadCommitted}
	switch aborted, err := committed.IsAborted(b); {
	case err != nil:
		return h, err
	case aborted:
		h.State = trace.Aborted
		return h, nil
	case b.IsTransactional() && h.Offset >= s.stable:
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
