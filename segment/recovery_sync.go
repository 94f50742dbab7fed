package segment

import (
	"fmt"
	"slices"
	"sync"

	"millrace/segment/vfs"
)

// A log's recovery point is the offset below which it is known to be on disk. Batches that recovery found above the recovery
// point may be only in the page cache, and the truncations that recovery made may not be on disk yet.
//
// Flushing each log as it is opened would take several thousand flushes for a thousand logs. So all logs of a startup are
// flushed together, in SyncRecovered. Until then a log's recovery point does not move, and a log that is appended to flushes
// its own files first (syncBeforeAppend).
//
// If the log dir's write-ahead log (the journal) was corrupt, Dir.replayed has offsets that tell recovery which records may
// have been lost. They are kept in a file until the recovered logs are on disk. d.replayed.prune then removes the offsets of
// the opened logs.

// recoveryState is what a log knows about its recovery until the result is on disk. Guarded by Log.mu.
type recoveryState struct {
	needsSync   bool  // what recovery found may not be on disk yet
	modified    bool  // recovery found new batches or truncated a file
	recoveredTo int64 // becomes the recovery point after the sync

	lostProducers bool // the producer state may be incomplete; see Log.LostProducers
}

// unsyncedLogs collects the recovered logs that wait for SyncRecovered.
type unsyncedLogs struct {
	mu          sync.Mutex
	logs        []*Log
	syncStarted bool // SyncRecovered was called, so logs opened from now on are synced at once
}

// add registers a recovered log, or reports that the caller must sync it now.
func (u *unsyncedLogs) add(l *Log) (syncNow bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.syncStarted {
		u.logs = append(u.logs, l)
	}
	return u.syncStarted
}

// SyncRecovered makes the recovery of the logs opened so far durable, so that the next startup need not repeat it. Call
// it once, when the logs of a startup are open. It blocks. An error takes the log dir offline.
func (d *Dir) SyncRecovered() error {
	d.unsyncedLogs.mu.Lock()
	logs := d.unsyncedLogs.logs
	d.unsyncedLogs.logs = nil
	d.unsyncedLogs.syncStarted = true
	d.unsyncedLogs.mu.Unlock()
	if len(logs) == 0 {
		d.replayed.prune(d) // no log waits for a flush
		return nil
	}
	return d.syncRecovered(logs)
}

// syncRecovered flushes the recovered logs, and then advances their recovery points.
func (d *Dir) syncRecovered(logs []*Log) error {
	if err := d.flushRecoveredLogs(logs); err != nil {
		err = fmt.Errorf("flush recovered logs: %w", err)
		d.fail(err)
		return err
	}
	for _, l := range logs {
		l.mu.Lock()
		// Skip a log that syncBeforeAppend has flushed, and one that is closed or being truncated.
		if l.recovery.needsSync && l.canModify() {
			l.recovery.needsSync = false
			// The leader epochs of everything below a recovery point must be in leader-epoch-checkpoint. If that file could not
			// be written, the recovery point therefore stays where it is.
			if !l.epochFile.needsDurableWrite() {
				l.advanceRecoveryPoint(l.recovery.recoveredTo)
			}
		}
		l.mu.Unlock()
	}
	d.replayed.prune(d)
	// The file worker writes the recovery points to disk whenever it runs out of jobs. Submit an empty job to trigger that.
	d.fileWorker.Submit(func() {})
	return nil
}

// flushRecoveredLogs flushes the logs. One syncfs is faster than many single flushes, but on an old kernel it does not report
// every failure. There are therefore three cases, in which "many" means more than vfs.MaxSingleSyncs:
//
//   - A few logs are flushed one by one (flushAll).
//   - Many logs are flushed with one syncfs if the kernel reports its failures (also flushAll).
//   - On an old kernel, one syncfs covers the unmodified logs if there are many. All other logs are flushed one by one.
//
// The last case is safe because an unmodified log has no new batches that an unreported failure could lose. It was idle at the
// crash, and recovery has only set its file size again (recovery_rewrite.go).
func (d *Dir) flushRecoveredLogs(logs []*Log) error {
	modified := slices.DeleteFunc(slices.Clone(logs), func(l *Log) bool { return !l.recovery.modified })
	numUnmodified := len(logs) - len(modified)
	if !d.disk.SyncfsReportsErrors() && numUnmodified > vfs.MaxSingleSyncs {
		if err := d.syncAll(); err != nil {
			return err
		}
		logs = modified
	}
	return d.flushAll(len(logs), func(i int) error { return d.retryOnEMFILE(logs[i].flushRecovered) })
}

// flushRecovered flushes the files that recovery touched. It does nothing if the log was flushed, closed or deleted
// meanwhile.
func (l *Log) flushRecovered() error {
	l.mu.Lock()
	var files []string
	if l.recovery.needsSync && !l.lifecycle.closed() {
		files = l.segments.unsyncedRecoveredFiles()
		files = append(files, l.files.epochPath())
		if l.checkpoint.snapshotPath != "" {
			files = append(files, l.checkpoint.snapshotPath)
		}
	}
	l.mu.Unlock()
	if len(files) == 0 {
		return nil
	}
	if err := syncFiles(l.dir.disk, files...); err != nil {
		return err
	}
	return ignoreMissing(vfs.SyncDir(l.dir.disk, l.path))
}

// syncBeforeAppend flushes the recovered segments if SyncRecovered has not done so yet. Once new batches follow the
// recovered ones, a crash must not change where the recovered ones end. The next checkpoint advances the recovery point.
//
// It must be called within runFileOp (log_fileop.go), with Log.mu held. It releases Log.mu during the flush.
func (l *Log) syncBeforeAppend() error {
	if !l.recovery.needsSync {
		return nil
	}
	paths := l.segments.unsyncedRecoveredFiles()
	err := l.withoutLock(func() error { return syncFiles(l.dir.disk, paths...) })
	if err != nil {
		// A failed flush takes the log dir offline. A lack of file descriptors does not, since the flush can be tried
		// again.
		if !vfs.IsOutOfFiles(err) {
			l.dir.failSoon(err)
		}
		return err
	}
	l.recovery.needsSync = false
	l.epochFile.markUnsynced() // leader-epoch-checkpoint was not flushed here, so the next checkpoint must do it
	return nil
}
