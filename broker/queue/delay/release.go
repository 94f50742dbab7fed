package delay

import (
	"cmp"
	"fmt"

	"millrace/broker/queue/delay/due"
	"millrace/broker/queue/mark"
)

const (
	// roundBytes limits the messages of one round of releases.
	roundBytes = 8 << 20
	// messageOverhead is about the memory that a loaded message takes besides its content.
	messageOverhead = 200
)

// dueBy appends to dst the first messages that are due by a time, until their size reaches maxBytes.
func dueBy(dst []due.Entry, x *due.Index, ms int64, maxBytes int) ([]due.Entry, error) {
	err := x.Each(func(e due.Entry) bool {
		if e.DueMs > ms {
			return false
		}
		dst = append(dst, e)
		maxBytes -= int(e.Size) + messageOverhead
		return maxBytes > 0
	})
	return dst, err
}

// release appends copies of the first messages that are due.
func (p *partition) release(w *worker) (err error) {
	t, nowMs := p.term, p.service.opts.NowMs()
	if t.dueMs > nowMs {
		return nil
	}
	if w.entries, err = dueBy(w.entries[:0], p.store.index, nowMs, roundBytes); err != nil {
		return err
	}
	w.messages = w.messages[:0]
	for _, e := range w.entries {
		w.messages = append(w.messages, t.prefetch.take(e.Source))
	}
	return p.copyMessages(w, mark.Released, func(m *message) {
		p.service.stats.countRelease(max(nowMs-max(m.DueMs, m.storedMs), 0))
	})
}

// copyMessages loads w.messages, and appends marks for those that can be read.
func (p *partition) copyMessages(w *worker, kind mark.Kind, appended func(*message)) error {
	defer clear(w.messages)
	unread := w.loadAll(p.store.log, w.messages)
	for i := range w.messages {
		if m := &w.messages[i]; !m.loaded && !m.unreadable && unread == nil {
			return fmt.Errorf("%w: no message waits at offset %d", due.ErrCorrupt, m.source)
		}
	}
	p.store.setAside(w.messages)
	return cmp.Or(p.appendMarks(w, kind, w.messages, appended), unread)
}
