package segment

import "time"

// asyncState tracks the flushes of a log whose durability is Async. Guarded by Log.mu.
type asyncState struct {
	// flushTarget is the offset up to which a flush was requested. Nothing is committed until that flush is done.
	flushTarget int64
	// ackAfterFlush is set if flush.messages requested that flush. As in Kafka, later appends are then not
	// acknowledged until the flush is done.
	ackAfterFlush    bool
	unflushedRecords int64       // appended since the last flush request, for flush.messages
	timer            *time.Timer // fires flush.ms after the oldest unflushed record was appended; nil until first used
}

// When an Async log is flushed, and what it acknowledges meanwhile. Under Log.mu unless it says otherwise.

// countUnflushed asks for a flush when flush.messages or flush.ms is reached.
func (l *Log) countUnflushed(records int64) {
	if l.async.unflushedRecords == 0 {
		l.flushIn(l.cfg.FlushMs)
	}
	l.async.unflushedRecords += max(records, 1)
	l.checkFlushMessages()
}

// flushIn has an Async log flushed after so many ms. Beyond a day, as by default, that is left to checkpoints.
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

// stopFlushTimer is for a log that is closed, which the timer would keep in memory.
func (l *Log) stopFlushTimer() {
	if l.async.timer != nil {
		l.async.timer.Stop()
	}
}

// flushDue is what the timer does. No lock is held.
func (l *Log) flushDue() {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.lifecycle.stopping() || l.cfg.Durability != Async || l.async.unflushedRecords == 0 || l.dir.offline() != nil:
	case !l.truncating() && l.requestFlush():
		l.submit()
	default:
		l.flushIn(asyncCoalesceDelay.Milliseconds()) // behind what is under way
	}
}

// checkFlushMessages has an Async log flushed if flush.messages is reached.
func (l *Log) checkFlushMessages() {
	if l.manyUnflushed() {
		l.requestFlush()
	}
}

// manyUnflushed says that flush.messages is reached.
func (l *Log) manyUnflushed() bool {
	return l.cfg.FlushMessages > 0 && l.async.unflushedRecords >= l.cfg.FlushMessages
}

// requestFlush has an Async log flushed up to its end; false if it is being flushed. One target comes after the other: one that
// moves on is never reached where producers are faster than the disk.
func (l *Log) requestFlush() bool {
	if l.async.flushTarget > l.durable.Load() {
		return false
	}
	l.async.ackAfterFlush = l.manyUnflushed() // also where flush.ms was the first to ask
	l.async.flushTarget, l.async.unflushedRecords = l.end.Load(), 0
	return true
}

// acksBlocked says that an Async log acknowledges nothing more before a flush.
func (l *Log) acksBlocked() bool {
	return l.async.ackAfterFlush && l.async.flushTarget > l.durable.Load() || l.manyUnflushed()
}

// acknowledgeable is up to where records may be acknowledged, as far as they are not yet.
func (l *Log) acknowledgeable() int64 {
	if l.cfg.Durability != Async || l.acksBlocked() {
		return l.durable.Load()
	}
	return l.end.Load()
}

// flushedTo notes that everything below offset is on the disk, and says up to where may be acknowledged now: to be told without the
// log's mutex (notifyDurable).
func (l *Log) flushedTo(offset int64) (acknowledged int64) {
	l.durable.Store(max(l.durable.Load(), offset))
	l.checkOffsets()
	return l.acknowledgeable()
}
