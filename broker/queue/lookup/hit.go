package lookup

import (
	"bytes"

	"millrace/broker/client/trace"
	"millrace/broker/queue/mark"
	"millrace/broker/queue/visible"
	"millrace/segment/batch"
)

// hit is a record that a search has found. It does not refer to the record's batch.
type hit struct {
	trace.Record
	// delay is the state of a delayed message as of this record. It is nil unless the record is its original or a mark.
	delay *trace.Delay
	kind  mark.Kind
	dueMs int64 // of the occurrence that a mark is about
}

var states = [...]trace.State{visible.Visible: trace.Visible, visible.Mark: trace.Mark, visible.Waiting: trace.Delayed, visible.Expired: trace.Expired}

// shows reports whether the caller may learn of a record.
func (s *source) shows(b batch.Batch, r *batch.Record) bool {
	if !s.view {
		return true
	}
	verdict, _ := s.rules.Record(b, r, s.nowMs)
	return verdict == visible.Visible
}

// describe returns the hit for a record.
func (s *source) describe(b batch.Batch, r *batch.Record) (h hit, err error) {
	verdict, _ := s.rules.Record(b, r, s.nowMs)
	h.Record = preview(r)
	h.Partition, h.Offset, h.TimestampMs, h.State = s.Index, b.BaseOffset()+int64(r.OffsetDelta), visible.TimestampOf(b, r), states[verdict]
	switch aborted, err := s.isAborted(b); {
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
		h.delay = &trace.Delay{State: trace.Cancelled, Original: m.Original, DueMs: m.DueMs, Cron: string(m.Cron), AtMs: h.TimestampMs}
		if m.Kind == mark.Released {
			h.delay.State, h.delay.Copy = trace.Released, new(h.Offset)
		}
	}
	if m, ok := mark.Waiting(b, r); ok {
		waiting := &trace.Delay{State: trace.Waiting, Original: m.Original, DueMs: m.DueMs, Cron: string(m.Cron)}
		if h.kind == mark.Released {
			waiting.Copy, waiting.AtMs = h.delay.Copy, h.delay.AtMs
		}
		h.delay = waiting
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
