package segment

import (
	"fmt"
	"slices"
	"sync"

	"millrace/segment/vfs"
)

// Batches that recovery found above the recovery point may be only in the page cache, and its truncations may not be on
// disk yet. All logs of a startup share the flushes for that; otherwise a thousand logs would need several thousand.
// Until then a log's recovery point does not move, and a log that is appended to flushes its own files first.

// recoveryState is what a log knows about its recovery until the result is on disk. Guarded by Log.mu.
type recoveryState struct {
	needsSync   bool  // what recovery found may not be on disk yet
	modified    bool  // recovery found new batches or truncated a file
	recoveredTo int64 // becomes the recovery point after the sync

	lostProducers bool // see Log.LostProducers
}

// unsyncedLogs collects the recovered logs that wait for SyncRecovered.
type unsyncedLogs struct {
	mu      sync.Mutex
	logs    []*Log
	started bool // SyncRecovered was called, so logs opened from now on are synced at once
}

// add registers a recovered log, or reports that the caller must sync it now.
func (u *unsyncedLogs) add(l *Log) (now bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.started {
		u.logs = append(u.logs, l)
	}
	return u.started
}

// SyncRecovered makes the recovery of the logs opened so far durable, so that the next startup need not repeat it. Call
// it once, when the logs of a startup are open. It blocks. An error takes the log dir offline.
func (d *Dir) SyncRecovered() error {
	d.unsyncedLogs.mu.Lock()
	logs := d.unsyncedLogs.logs
	d.unsyncedLogs.logs = nil
	d.unsyncedLogs.started = true
	d.unsyncedLogs.mu.Unlock()
	if len(logs) == 0 {
		d.replayed.prune(d)
		return nil
	}
	return d.syncRecovered(logs)
}

func (d *Dir) syncRecovered(logs []*Log) error {
	if err := d.flushRecoveredLogs(logs); err != nil {
		err = fmt.Errorf("flush recovered logs: %w", err)
		d.fail(err)
		return err
	}
	for _, l := range logs {
		l.mu.Lock()
		if l.recovery.needsSync && l.canModify() {
			l.recovery.needsSync = false
			if !l.epochFile.writeFailed() {
				l.advanceRecoveryPoint(l.recovery.recoveredTo)
			}
		}
		l.mu.Unlock()
	}
	d.replayed.prune(d)
	d.fileWorker.Submit(func() {}) // the worker writes the recovery points when it becomes idle
	return nil
}

// flushRecoveredLogs flushes the logs. Most were idle, and only had their file size set again (recovery_rewrite.go).
// For those, one syncfs is enough even on kernels where it does not report every failure.
func (d *Dir) flushRecoveredLogs(logs []*Log) error {
	modified := slices.DeleteFunc(slices.Clone(logs), func(l *Log) bool { return !l.recovery.modified })
	if !d.disk.SyncfsReportsErrors() && len(logs)-len(modified) > vfs.MaxSingleSyncs {
		if err := d.syncAll(); err != nil {
			return err
		}
		logs = modified
	}
	return d.flushAll(len(logs), func(i int) error { return d.retryOnEMFILE(logs[i].flushRecovered) })
}

// flushRecovered flushes the files that recovery touched. It does nothing if the log was deleted meanwhile.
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
	if err := syncFiles(l.dir.disk, files...); err != nil || len(files) == 0 {
		return err
	}
	return ignoreMissing(vfs.SyncDir(l.dir.disk, l.path))
}

// syncBeforeAppend flushes the recovered segments if SyncRecovered has not: a crash must not change their end once new
// batches follow it. The next checkpoint advances the recovery point. It is part of a file operation.
func (l *Log) syncBeforeAppend() error {
	if !l.recovery.needsSync {
		return nil
	}
	paths := l.segments.unsyncedRecoveredFiles()
	err := l.withoutLock(func() error { return syncFiles(l.dir.disk, paths...) })
	if err != nil {
		if !vfs.IsOutOfFiles(err) {
			l.dir.failSoon(err)
		}
		return err
	}
	l.recovery.needsSync = false
	l.epochFile.markUnsynced()
	return nil
}
