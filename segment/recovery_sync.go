package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"millrace/segment/vfs"
)

// What recovery found behind the recovery point may be in the page cache only, and where it cut a file the disk may not know
// yet. All logs that a start recovers share the flushes for that: a thousand that were written just before a crash would
// need some thousand of them otherwise. Until then a log's recovery point stays where it was; a log that is appended to
// before is flushed by itself.

// unsyncedLogs is the logs with something recovered that may not be on the disk.
type unsyncedLogs struct {
	mu      sync.Mutex
	logs    []*Log
	started bool // SettleRecovered was called: logs opened from now on settle at once
}

// add takes a log that was recovered and says whether it has to be settled at once. No lock is held.
func (u *unsyncedLogs) add(l *Log) (now bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.started {
		u.logs = append(u.logs, l)
	}
	return u.started
}

// SyncRecovered makes durable what was recovered of the logs opened so far, so that the next start need not read it
// again. After an error the dir is offline. Blocking; to be called once, when the logs of a start are open.
func (d *Dir) SyncRecovered() error {
	d.unsyncedLogs.mu.Lock()
	logs := d.unsyncedLogs.logs
	d.unsyncedLogs.logs, d.unsyncedLogs.started = nil, true
	d.unsyncedLogs.mu.Unlock()
	if len(logs) == 0 {
		d.replayed.prune(d)
		return nil
	}
	return d.syncRecovered(logs)
}

func (d *Dir) syncRecovered(logs []*Log) error {
	if err := d.flushRecoveredLogs(logs); err != nil {
		err = fmt.Errorf("flush what was recovered: %w", err)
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
	d.fileWorker.submit(func() {}) // it writes the recovery points when it is done
	return nil
}

// flushRecoveredLogs flushes the logs. Most were idle, and have merely had their size set again (recovery_redo.go): for those a flush of the file
// system does even where it does not tell of every failure.
func (d *Dir) flushRecoveredLogs(logs []*Log) error {
	stirred := slices.DeleteFunc(slices.Clone(logs), func(l *Log) bool { return !l.recovery.modified })
	if !d.disk.SyncfsReportsErrors() && len(logs)-len(stirred) > vfs.MaxSingleSyncs {
		if err := d.syncAll(); err != nil {
			return err
		}
		logs = stirred
	}
	return d.flushAll(len(logs), func(i int) error { return d.retryOnEMFILE(logs[i].flushRecovered) })
}

// flushRecovered flushes all of one log. One that was deleted meanwhile needs nothing.
func (l *Log) flushRecovered() error {
	l.mu.Lock()
	var files []string
	if l.recovery.needsSync && !l.lifecycle.closed() {
		files = l.unsyncedRecoveredFiles()
		files = append(files, filepath.Join(l.path, epochFileName))
		if l.checkpoint.snapshotPath != "" {
			files = append(files, l.checkpoint.snapshotPath)
		}
	}
	l.mu.Unlock()
	for _, path := range files {
		if err := vfs.SyncFile(l.dir.disk, path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if len(files) == 0 {
		return nil
	}
	if err := vfs.SyncDir(l.dir.disk, l.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// unsyncedRecoveredFiles is the files of segments in which recovery found something new, or that it cut. The indexes are among them, which
// may be missing: once the recovery point has passed a segment they are believed. Under l.mu.
func (l *Log) unsyncedRecoveredFiles() (files []string) {
	for _, s := range l.segments {
		if s.unsynced {
			files = append(files, s.path+logSuffix, s.path+offsetSuffix, s.path+timeSuffix)
		}
	}
	return files
}

// syncBeforeAppend flushes the segments of a log that was not settled yet: what they end with must not change by a crash
// once there is something behind it. The recovery point is left to the next checkpoint. It is part of a file operation.
func (l *Log) syncBeforeAppend() error {
	if !l.recovery.needsSync {
		return nil
	}
	paths := l.unsyncedRecoveredFiles()
	err := l.withoutLock(func() error {
		for _, path := range paths {
			if err := vfs.SyncFile(l.dir.disk, path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		return nil
	})
	if err != nil {
		if !outOfFiles(err) {
			l.dir.failSoon(err)
		}
		return err
	}
	l.recovery.needsSync = false
	l.epochFile.markUnsynced()
	return nil
}
