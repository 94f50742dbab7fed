package leader

import (
	"cmp"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/meta"
)

// failingAfterMs keeps the errors of a failover out of the status.
const failingAfterMs = 5000

// Report describes the partitions of one mirror that a broker leads. Brokers send it to each other.
type Report struct {
	Partitions map[string][]Partition `json:"partitions,omitempty"` // by topic
	// BytesPerSecond and CatchUpPerSecond are means over the last seconds. The latter is the offsets by which the lag shrinks.
	BytesPerSecond   int64 `json:"bytes_per_second,omitempty"`
	CatchUpPerSecond int64 `json:"catch_up_per_second,omitempty"`
	// Totals since the broker or the mirror was started.
	Bytes   int64 `json:"bytes,omitempty"`
	Records int64 `json:"records,omitempty"`
	Skipped int64 `json:"skipped,omitempty"`
}

// Partition is what only the leader of a partition knows.
type Partition struct {
	Index         int32 `json:"index"`
	Start         int64 `json:"start,omitempty"` // the first offset that counts as copied
	HighWatermark int64 `json:"offset,omitempty"`
	SourceEnd     int64 `json:"source_end,omitempty"` // -1: unknown
	LagMs         int64 `json:"lag_ms,omitempty"`
	// SyncedMs is the last time of which the log is known to have all records of the source, and no others.
	SyncedMs int64 `json:"synced_ms,omitempty"`
	SeenMs   int64 `json:"seen_ms,omitempty"` // when the source last answered a fetch
	// WrittenMs is when the source was last seen to grow, or else the highest timestamp that this leader has copied.
	WrittenMs int64 `json:"written_ms,omitempty"`
	// QuietMs is the SeenMs from which the source's producers count as stopped.
	QuietMs int64 `json:"quiet_ms,omitempty"`
	// State is Stopped or Failing if there is a Reason, and otherwise empty.
	State  mirrors.State `json:"state,omitempty"`
	Reason string        `json:"reason,omitempty"`
}

// LagRecords returns the offsets that the source was last seen to have beyond the copy.
func (p Partition) LagRecords() int64 { return max(p.SourceEnd-max(p.HighWatermark, p.Start), 0) }

// Report describes the named mirror. It does not block.
func (s *Service) Report(name string) Report {
	s.mu.Lock()
	m := s.mirrors[name]
	s.mu.Unlock()
	if m == nil {
		return Report{}
	}
	r := Report{Partitions: map[string][]Partition{}, Bytes: m.bytes.Load(), Records: m.records.Load(), Skipped: m.skipped.Load()}
	im, nowMs := s.opts.Image(), s.opts.NowMs()
	for _, t := range m.currentTerms() {
		r.Partitions[t.replica.Topic] = append(r.Partitions[t.replica.Topic], t.report(im, nowMs))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	r.BytesPerSecond, r.CatchUpPerSecond = m.byteRate.perSecond(), m.catchUpRate.perSecond()
	return r
}

func (t *term) report(im *meta.Image, nowMs int64) Partition {
	offsets, failing := t.replica.Offsets(), t.failingReason(nowMs)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.progress.advance(offsets.HighWatermark)
	state := t.reader.Read(im)
	p := Partition{
		Index: t.replica.Index, Start: max(offsets.LogStart, state.First), HighWatermark: offsets.HighWatermark,
		SourceEnd: t.progress.latest.end, LagMs: t.progress.lagMs(nowMs, t.beganMs),
		SyncedMs: t.progress.reached.atMs, SeenMs: t.progress.latest.atMs,
		WrittenMs: cmp.Or(t.progress.writes.lastMs, t.progress.timestampMs), QuietMs: t.progress.writes.quietMs,
	}
	switch {
	case state.Stop != "":
		p.State, p.Reason = mirrors.Stopped, state.Stop
	case t.blocked != "" && t.is(copying):
		p.State, p.Reason = mirrors.Stopped, t.blocked
	case failing != "":
		p.State, p.Reason = mirrors.Failing, failing
	}
	return p
}

// failingReason returns the last error if errors have lasted, and otherwise "".
func (t *term) failingReason(nowMs int64) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failure.err == nil || nowMs-t.failure.sinceMs < failingAfterMs || t.is(resting) {
		return ""
	}
	return t.failure.err.Error()
}
