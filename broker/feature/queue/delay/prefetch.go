package delay

const (
	// prefetchMs is how far a leader reads ahead. The further, the more messages share each read of a batch.
	prefetchMs = 10_000
	// minPlanIntervalMs limits how often the messages to read ahead are chosen.
	minPlanIntervalMs = 500
	// prefetchBytes is divided among the partitions that the broker leads, each of which gets at most roundBytes.
	prefetchBytes = 64 << 20
)

// prefetch holds the messages that will soon be due. Without it a release would wait for the disk, and would read and
// decompress a whole batch for each of the batch's due times.
type prefetch struct {
	messages  map[int64]*message // by source
	unread    []*message         // sorted by source
	plannedMs int64              // when the messages were chosen
	validMs   int64              // for how long that choice serves
}

// take returns the message in a source, which is loaded if it has been prefetched.
func (f *prefetch) take(source int64) message {
	m := f.messages[source]
	if m == nil {
		f.validMs = 0 // messages have arrived since the plan
		return message{source: source}
	}
	delete(f.messages, source)
	return *m
}

// prefetch makes at most one read, so that a release does not wait long. It returns when it has more to do.
func (p *partition) prefetch(w *worker) (nextMs int64, err error) {
	t, f, nowMs := p.term, &p.term.prefetch, p.service.opts.NowMs()
	planMs := f.plannedMs + max(f.validMs, minPlanIntervalMs)
	switch {
	case t.dueMs > nowMs+prefetchMs:
		*f = prefetch{plannedMs: f.plannedMs}
		if t.dueMs == never {
			return never, nil
		}
		return t.dueMs - prefetchMs, nil
	case t.dueMs < nowMs-minPlanIntervalMs: // a backlog is read in large rounds anyway
		*f = prefetch{}
		return never, nil
	case len(f.unread) > 0:
		w.beginLoad(roundBytes)
		f.unread, _ = w.loadSome(p.replica, f.unread) // the release reports an error
	case nowMs >= planMs:
		maxBytes := min(prefetchBytes/max(int(p.service.leading.Load()), 1), roundBytes)
		if w.entries, err = dueBy(w.entries[:0], p.store.index, nowMs+prefetchMs, maxBytes); err != nil {
			return never, err
		}
		if n := len(w.entries); n > 0 && int(w.entries[n-1].Size) > maxBytes {
			w.entries = w.entries[:n-1] // it is read when it is due
		}
		f.plan(w, nowMs)
	default:
		return planMs, nil
	}
	return atOnce, nil
}

// plan replaces the messages with those of w.entries that are not due yet.
func (f *prefetch) plan(w *worker, nowMs int64) {
	old, messages := *f, make([]message, 0, len(w.entries))
	*f = prefetch{messages: make(map[int64]*message, len(w.entries)), plannedMs: nowMs}
	for _, e := range w.entries {
		if e.DueMs <= nowMs && old.messages[e.Source] == nil {
			continue
		}
		f.validMs = (e.DueMs - nowMs) / 2
		messages = append(messages, old.take(e.Source))
		m := &messages[len(messages)-1]
		f.messages[e.Source] = m
		if !m.loaded {
			f.unread = append(f.unread, m)
		}
	}
	sortBySource(f.unread)
}
