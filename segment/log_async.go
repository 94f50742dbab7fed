package segment

import (
	"time"

	"millrace/segment/batch"
)

// asyncState tracks the flushes of a log whose durability is Async. Guarded by Log.mu.
type asyncState struct {
	// flushTarget is the offset up to which a flush was requested. Nothing is committed until that flush is done.
	flushTarget int64
	// ackAfterFlush is set if flush.messages or a marker requested that flush. As in Kafka, later appends are then not
	// acknowledged until the flush is done.
	ackAfterFlush    bool
	unflushedRecords int64       // appended since the last flush request, for flush.messages
	timer            *time.Timer // fires flush.ms after the oldest unflushed record was appended; nil until first used
	// unflushedMarker is set if a transaction marker is among the unflushed records. The coordinator never repeats an
	// acknowledged marker. If a crash lost one, its transaction would stay open, or end with the producer's next one.
	unflushedMarker bool
}

// flushing reports whether a requested flush is still incomplete, given the log's durable offset.
func (s *asyncState) flushing(durable int64) bool { return s.flushTarget > durable }

// reached reports whether the unflushed records have reached flush.messages, or include a marker.
func (s *asyncState) reached(flushMessages int64) bool {
	return s.unflushedMarker || flushMessages > 0 && s.unflushedRecords >= flushMessages
}

// beginFlush requests a flush up to the log end offset.
func (s *asyncState) beginFlush(end int64, ackAfterFlush bool) {
	s.flushTarget, s.unflushedRecords, s.unflushedMarker, s.ackAfterFlush = end, 0, false, ackAfterFlush
}

// stopTimer stops the timer, which would otherwise keep a closed log in memory.
func (s *asyncState) stopTimer() {
	if s.timer != nil {
		s.timer.Stop()
	}
}

// countUnflushed counts an appended batch towards flush.messages and flush.ms. Log.mu must be held.
func (l *Log) countUnflushed(b batch.Batch) {
	if l.async.unflushedRecords == 0 {
		l.flushIn(l.cfg.FlushMs)
	}
	l.async.unflushedRecords += max(int64(b.Count()), 1)
	l.async.unflushedMarker = l.async.unflushedMarker || b.IsControl()
	l.checkFlushMessages()
}

// flushIn schedules a flush of an Async log in ms milliseconds. A delay of more than a day, such as the default, is
// left to checkpoints. Log.mu must be held.
func (l *Log) flushIn(ms int64) {
	switch wait := time.Duration(ms) * time.Millisecond; {
	case ms > (24 * time.Hour).Milliseconds():
	case l.async.timer == nil:
		l.async.timer = time.AfterFunc(wait, l.flushDue)
	default:
		l.async.timer.Reset(wait)
	}
}

// RequestFlush starts a flush of everything appended so far, without waiting for it: DurableOffset shows the progress.
// Only an Async log needs it. The caller must not hold Log.mu.
func (l *Log) RequestFlush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.flushIn(0)
}

// flushDue runs when the flush timer fires.
func (l *Log) flushDue() {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.lifecycle.stopping() || l.cfg.Durability != Async || l.async.unflushedRecords == 0 || l.dir.offline() != nil:
	case !l.truncating() && l.requestFlush():
		l.submit()
	default:
		l.flushIn(asyncCoalesceDelay.Milliseconds()) // retry after the flush or truncation in progress
	}
}

// checkFlushMessages requests a flush if flush.messages is reached or a marker waits. Log.mu must be held.
func (l *Log) checkFlushMessages() {
	if l.async.reached(l.cfg.FlushMessages) {
		l.requestFlush()
	}
}

// requestFlush requests a flush up to the log end offset. It returns false if an earlier flush is incomplete: a target
// that kept moving would never be reached while producers are faster than the disk. Log.mu must be held.
func (l *Log) requestFlush() bool {
	if l.async.flushing(l.durable.Load()) {
		return false
	}
	l.async.beginFlush(l.end.Load(), l.async.reached(l.cfg.FlushMessages)) // also if flush.ms came first
	return true
}

// acksBlocked reports whether an Async log must be flushed before it acknowledges more records. Log.mu must be held.
func (l *Log) acksBlocked() bool {
	return l.async.ackAfterFlush && l.async.flushing(l.durable.Load()) || l.async.reached(l.cfg.FlushMessages)
}

// acknowledgeable returns the offset below which records may be acknowledged. Log.mu must be held.
func (l *Log) acknowledgeable() int64 {
	if l.cfg.Durability != Async || l.acksBlocked() {
		return l.durable.Load()
	}
	return l.end.Load()
}

// flushedTo records that everything below offset is on disk. Log.mu must be held. The caller passes the result to
// notifyDurable after unlocking.
func (l *Log) flushedTo(offset int64) (acknowledged int64) {
	l.durable.Store(max(l.durable.Load(), offset))
	l.checkOffsets()
	return l.acknowledgeable()
}
