package segment

// CloseIdle closes the log's files as if it had been idle, and reports whether it could.
func (l *Log) CloseIdle() bool {
	l.dir.checkpointer.request()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closeIdle()
}

// Checkpoint waits for a checkpoint, whether it succeeds or not.
func (d *Dir) Checkpoint() { d.checkpointer.recycle() }

// OpenLogs returns the number of logs whose active segment is open.
func (d *Dir) OpenLogs() int { return len(d.openLogs.list()) }
