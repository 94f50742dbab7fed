package segment

// holdState limits the deletion of records in a log with LogConfig.Held. Guarded by Log.mu.
type holdState struct {
	offset      int64 // records from here on are kept
	truncations int64 // offset is void after a later truncation, since other records may then lie below it
	expired     int64 // where retention would have moved the log start offset in its last pass
	requested   int64 // the last argument of LimitToHold
}

// held returns the offset from which records are kept. Log.mu must be held.
func (l *Log) held() int64 {
	switch {
	case !l.cfg.Held:
		return l.end.Load()
	case l.hold.truncations != l.truncations.Load():
		return l.start.Load()
	}
	return max(l.hold.offset, l.start.Load())
}

// Hold returns the offset from which a log with LogConfig.Held keeps its records, and the offset below which it would
// delete them otherwise.
func (l *Log) Hold() (held, wanted int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.held(), min(max(l.hold.expired, l.hold.requested), l.end.Load())
}

// RaiseHold allows the deletion of the records below offset. The permission is not stored.
func (l *Log) RaiseHold(offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.held()
	l.hold.offset, l.hold.truncations = max(before, offset), l.truncations.Load()
	if offset > before && l.hold.expired > before && !l.lifecycle.closed() {
		l.dir.fileWorker.Submit(l.retentionJob)
	}
}

// LimitToHold returns how far towards offset the caller may advance the log start offset, and records that it wants to.
func (l *Log) LimitToHold(offset int64) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hold.requested = offset
	return min(offset, l.held())
}

// noteExpired records how far retention would go from segment n on, given the bytes in excess of retention.bytes.
// Log.mu must be held.
func (l *Log) noteExpired(n int, excess int64, ages fileAges) {
	for _, s := range l.segments[n:] {
		if old, _ := l.expired(s, ages); !old && (excess < s.size || excess <= 0) { // an error only ends the search
			return
		}
		l.hold.expired = s.nextOffset
		excess -= s.size
	}
}
