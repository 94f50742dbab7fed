package delay

import (
	"millrace/broker/feature/queue/delay/due"
	"millrace/broker/feature/queue/mark"
	"millrace/segment"
	"millrace/segment/batch"
)

// term is the state of a leader in one epoch.
type term struct {
	epoch int32
	log   *segment.Log
	// marksEnd is an offset above all marks in the log. The leader appends only when its index has reached it.
	marksEnd int64
	dueMs    int64 // of the first waiting message
	turn     int   // the writer that goes first
	prefetch prefetch

	roundMessages int // the most messages in the next round of releases
	postponed     postponement

	schedules scheduleCheck
	// refused is set while the log takes no marks from this leader. Those of a mirror's source may still arrive.
	refused bool
}

// writers are the reasons to append a round of marks. They take turns, so that none starves another.
var writers = [...]func(*partition, *worker) error{
	(*partition).release, (*partition).serveWrite, (*partition).serveRetention, (*partition).reschedule,
}

// lead does the leader's part of a step, and returns when it has more to do.
func (p *partition) lead(w *worker) (nextMs int64, err error) {
	t, x := p.term, p.store.index
	t.dueMs = never
	if err := t.log.Config().Refusal.Err; err != nil {
		t.refused, t.prefetch = true, prefetch{}
		p.serveReads()
		for _, r := range p.takeRequests(func(r *request) bool { return r.writes }) {
			r.done <- err
		}
		return never, nil
	}
	if t.refused {
		t.refused, t.marksEnd = false, t.log.LogEndOffset()
	}
	if err := p.finishPurge(); err != nil {
		return never, err
	}
	if err := x.Each(func(e due.Entry) bool { t.dueMs = e.DueMs; return false }); err != nil {
		return never, err
	}
	p.serveReads()
	if p.service.opts.NowMs() < p.failure.retryMs {
		return p.failure.retryMs, nil
	}
	for i := 0; i < len(writers) && x.End >= t.marksEnd; i++ {
		write := writers[t.turn]
		t.turn = (t.turn + 1) % len(writers)
		if err := write(p, w); err != nil {
			t.prefetch = prefetch{}
			return never, err
		}
	}
	nextMs, err = p.prefetch(w)
	if x.End >= t.marksEnd { // otherwise the high watermark brings the next step
		nextMs = min(nextMs, max(t.dueMs, t.postponed.untilMs, 1))
		if t.schedules.phase != checkDone {
			nextMs = atOnce
		}
	}
	return nextMs, err
}

const (
	// maxBatchBytes is below the default limits of all consumers.
	maxBatchBytes = 512 << 10
	// minCompressedBytes is the size from which a batch gets the codec of its first message's source.
	minCompressedBytes = 4 << 10
)

// appendMarks appends a mark of one kind for each loaded message, in order, and calls appended for each that is in the log.
func (p *partition) appendMarks(w *worker, kind mark.Kind, messages []message, appended func(*message)) error {
	limit := maxBatchBytes
	if t := p.service.opts.Image().TopicByID(p.replica.TopicID); t != nil {
		limit = min(limit, int(t.Config.MaxMessageBytes))
	}
	nowMs := p.service.opts.NowMs()
	if kind == mark.Released {
		nowMs = max(nowMs, w.releaseMs) // a node with a wrong clock corrects its estimate of the cluster's time in small steps
	}
	for len(messages) > 0 {
		n := w.fill(kind, messages, limit, nowMs)
		if w.builder.Len() == 0 {
			return nil
		}
		if w.builder.Size() < min(minCompressedBytes, limit) {
			w.builder.Codec = batch.None
		}
		b, err := w.builder.Build(w.built[:0])
		if err != nil {
			return err
		}
		w.built = b
		if kind != mark.Released {
			b.SetHidden(nowMs)
		}
		info, err := p.replica.AppendInEpoch(b, segment.TxnRules{}, p.term.epoch, nil, 0)
		if err != nil {
			return err
		}
		p.term.marksEnd = info.LastOffset + 1
		for i := range messages[:n] {
			if messages[i].loaded {
				appended(&messages[i])
			}
		}
		messages = messages[n:]
	}
	return nil
}

// fill puts the marks of the first n messages in the builder. A single mark may exceed the limit.
func (w *worker) fill(kind mark.Kind, messages []message, limit int, nowMs int64) (n int) {
	w.builder.Reset()
	for ; n < len(messages); n++ {
		m := &messages[n]
		switch {
		case !m.loaded:
			continue
		case w.builder.Len() == 0:
			w.builder.Codec = m.codec
		case w.builder.Size()+sizeOf(&m.content)+len(m.Cron)+mark.MaxBytes > limit:
			return n
		}
		next := mark.Mark{Kind: kind, Message: m.Message, Source: m.source}
		if kind == mark.Released {
			next.NextMs = m.Next(nowMs)
		}
		r := next.Record(w.headers, m.content)
		w.headers = r.RawHeaders
		w.builder.AddRecord(nowMs, &r)
	}
	return n
}
