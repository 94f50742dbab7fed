package delay

import (
	"slices"

	"millrace/broker/feature/queue/header"
	"millrace/broker/feature/queue/mark"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
)

// minStepBackMs is the smallest step back of the time after which stored times are corrected.
const minStepBackMs = 10_000

// scheduleCheck is a leader's search for recurring messages that were stored before the time was set back. Their next
// occurrence would wait until the time has caught up. A message that is released only once is left alone: if the new time
// were the wrong one, the message would be early.
type scheduleCheck struct {
	phase    checkPhase
	from, to int64 // the sources that remain
}

type checkPhase uint8

const (
	checkDue checkPhase = iota
	checkRunning
	checkDone
)

// followTime discards the times in memory if the time has been set back since the last step.
func (p *partition) followTime(nowMs int64) {
	if p.published.stepMs.Swap(nowMs)-nowMs < minStepBackMs {
		return
	}
	p.failure = failure{}
	if p.store != nil {
		p.store.unread = unreadState{}
		if p.store.saveMs != never {
			p.store.saveMs = atOnce
		}
	}
	if p.term != nil {
		p.term.prefetch, p.term.schedules, p.term.postponed = prefetch{}, scheduleCheck{}, postponement{}
	}
}

// reschedule does one round of the scheduleCheck, and carries the messages that it finds forward with a new due time.
func (p *partition) reschedule(w *worker) error {
	c, x, nowMs := &p.term.schedules, p.store.index, p.service.opts.NowMs()
	if c.phase == checkDue && x.Len() > 0 {
		*c = scheduleCheck{checkRunning, w.firstBatchAfter(p.replica, nowMs+minStepBackMs), x.End}
	}
	if c.phase != checkRunning || c.from >= c.to {
		c.phase = checkDone
		return nil
	}
	defer w.unload()
	n, _ := p.loadSources(w, c.from, c.to) // a message that cannot be read is reported when it is due
	if n == 0 {
		c.phase = checkDone
		return nil
	}
	next := w.messages[n-1].source + 1
	stale := w.messages[:0]
	for _, m := range w.messages {
		if dueMs := p.correctedDueMs(&m, nowMs); dueMs > 0 {
			m.DueMs = dueMs
			stale = append(stale, m)
		}
	}
	clear(w.messages[len(stale):])
	w.messages = stale
	err := p.copyMessages(w, mark.Carried, nil, func(*message) { p.service.stats.carried.Add(1) })
	if err != nil {
		return err
	}
	c.from = next
	if len(stale) > 0 {
		p.logger.Info("rescheduled recurring messages that were stored before the clock was set back", "messages", len(stale))
	}
	return nil
}

// firstBatchAfter returns an offset below which no batch has a timestamp of ms or later.
func (w *worker) firstBatchAfter(replica *replication.Partition, ms int64) (offset int64) {
	end := replica.LogEndOffset()
	found, err := replica.TimeSearch(&w.slot).OffsetForTimestamp(ms)
	if err == nil && found.Offset < 0 {
		return end
	}
	if err == nil {
		offset = found.Offset
		err = replica.Batches(segment.BatchOptions{Offset: offset, UpTo: end, MaxBytes: 1, Slot: &w.slot, Buffer: &w.buffer}, func(b batch.Batch) error {
			offset = min(offset, b.BaseOffset())
			return nil
		})
	}
	if err != nil {
		return 0
	}
	return offset
}

// correctedDueMs returns the next occurrence of a recurring message that was stored in the future, or else 0.
func (p *partition) correctedDueMs(m *message, nowMs int64) int64 {
	aheadMs := int64(minStepBackMs)
	if t := p.service.opts.Image().TopicByID(p.replica.TopicID); t != nil && m.createTime {
		aheadMs = max(aheadMs, t.Config.TimestampAfterMaxMs)
	}
	if !m.loaded || len(m.Cron) == 0 || m.storedMs-nowMs <= aheadMs {
		return 0
	}
	if m.DueMs > (mark.Message{DueMs: m.storedMs, Cron: m.Cron}).Next(m.storedMs) {
		return 0 // a delay header has postponed the first occurrence
	}
	return mark.Message{DueMs: nowMs, Cron: m.Cron}.Next(nowMs)
}

// unparsableRetryMs is the time after which a schedule that cannot be parsed is due again. Each attempt appends a copy.
const unparsableRetryMs = 5 * 60_000

// carryUnparsable takes the schedules that this node cannot parse out of w.messages, and carries them forward with a later due time.
// The node that accepted them may know more time zones. A release would end them, and waiting would hold up later messages.
func (p *partition) carryUnparsable(w *worker, nowMs int64) error {
	var carried []message
	w.messages = slices.DeleteFunc(w.messages, func(m message) bool {
		if len(m.Cron) == 0 {
			return false
		}
		_, err := header.ParseCron(m.Cron)
		if err == nil {
			return false
		}
		if _, ok := p.service.scheduleLog.Admit(scheduleLogRate, "unparsable"); ok {
			p.logger.Error("failed to parse a schedule; it waits for a leader that can", "offset", m.Original, "err", err)
		}
		m.DueMs = nowMs + unparsableRetryMs
		carried = append(carried, m)
		return true
	})
	return p.appendMarks(w, mark.Carried, carried, func(*message) { p.service.stats.carried.Add(1) })
}
