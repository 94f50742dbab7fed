package delay

import (
	"cmp"
	"fmt"
	"slices"

	"millrace/broker/feature/queue/delay/due"
	"millrace/broker/feature/queue/mark"
)

const (
	// roundBytes limits the messages of one round of releases.
	roundBytes = 8 << 20
	// messageOverhead is about the memory that a loaded message takes besides its content.
	messageOverhead  = 200
	maxRoundMessages = roundBytes/messageOverhead + 1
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
		t.postponed = postponement{}
		return nil
	}
	if w.entries, err = dueBy(w.entries[:0], p.store.index, nowMs, roundBytes); err != nil {
		return err
	}
	if len(w.entries) == 0 || p.stillPostponed(w.entries[0].Source, nowMs) {
		return nil
	}
	defer w.unload()
	w.messages, w.releaseMs = w.messages[:0], nowMs
	for _, e := range w.entries[:min(len(w.entries), t.roundMessages)] {
		w.messages = append(w.messages, t.prefetch.take(e.Source))
	}
	unread := p.loadRound(w)
	w.messages = p.limitRepeats(w.messages, nowMs)
	if err := p.carryUnparsable(w, nowMs); err != nil {
		return err
	}
	var repeats, repeatBytes int
	err = p.copyMessages(w, mark.Released, unread, func(m *message) {
		p.service.stats.countRelease(max(nowMs-max(m.DueMs, m.storedMs), 0))
		if m.repeats {
			repeats, repeatBytes = repeats+1, repeatBytes+sizeOf(&m.content)+mark.MaxBytes
		}
	})
	p.chargeRepeats(repeats, repeatBytes)
	return err
}

// loadRound loads w.messages. If their batches are too much work for one step, it keeps only the first messages, possibly
// none, and makes the next round smaller. A round of one message is always loaded.
func (p *partition) loadRound(w *worker) error {
	t, before := p.term, w.slot.Bytes()
	n, err := w.loadAll(p.replica, w.messages)
	if n == len(w.messages) {
		if w.slot.Bytes()-before < maxLoadWork/2 {
			t.roundMessages = min(2*t.roundMessages, maxRoundMessages)
		}
		return err
	}
	t.roundMessages = max(n/2, 1)
	loaded := slices.IndexFunc(w.messages, func(m message) bool { return !m.loaded })
	clear(w.messages[loaded:])
	w.messages = w.messages[:loaded]
	return err
}

// copyMessages appends marks for those of w.messages that are loaded. unread is the error of loading them.
func (p *partition) copyMessages(w *worker, kind mark.Kind, unread error, appended func(*message)) error {
	for i := range w.messages {
		if m := &w.messages[i]; !m.loaded && !m.unreadable && unread == nil {
			return fmt.Errorf("%w: no message waits at offset %d", due.ErrCorrupt, m.source)
		}
	}
	p.store.setAside(w.messages)
	return cmp.Or(p.appendMarks(w, kind, w.messages, appended), unread)
}
