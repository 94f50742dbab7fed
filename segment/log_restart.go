package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"millrace/segment/epoch"
	"millrace/segment/producer"
	"millrace/segment/vfs"
)

// To restart a log is to empty it and make it continue at another offset, as a follower must when its leader no longer
// has the records that it needs. It has nothing to do with a restart of the process. The steps are:
//
//  1. beginRestart creates the file OFFSET.restart.
//  2. completeRestart makes that file durable, removes the log's files and moves its checkpoint entries to OFFSET. Those
//     are the log's lines in the log dir's checkpoint files, such as log-start-offset-checkpoint.
//  3. endRestart, which completeRestart calls last, removes the file.
//
// A crash during step 2 can leave a part of the old records, or an empty log at the wrong offset. Recovery then finds the
// file, and completes the restart.

// restartSuffix names the file OFFSET.restart. The file holds a snapshot of the producer state with which the log restarts.
// It is empty if that state has no producers.
const restartSuffix = ".restart"

// Restart durably discards all records, leader epochs and producers, and makes the log begin and end at offset, which
// may be any offset. The log is then no longer damaged, that is, marked as possibly having lost records. After a crash the log
// is either unchanged or restarted. Restart blocks and fails like Truncate.
func (l *Log) Restart(offset int64) error { return l.RestartWith(offset, nil) }

// RestartWith is like Restart, but the emptied log begins with the given producer state. producers is nil, or the result
// of ProducersBelow on the log that has the records below offset.
func (l *Log) RestartWith(offset int64, producers []byte) error {
	if offset < 0 {
		return ErrOffsetOutOfRange
	}
	state := producer.New(l.Config().ProducerExpirationMs)
	if producers != nil {
		if err := state.DecodeSnapshot(producers); err != nil {
			return err
		}
	}
	// trim.mu keeps AdvanceStartOffset from running during the restart.
	l.trim.mu.Lock()
	defer l.trim.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	// Wait until all appended records are durable. awaitDrained waits only if its argument says that records will be removed,
	// which a restart always says.
	removesRecords := func() bool { return true }
	if err := l.awaitDrained(removesRecords); err != nil {
		return err
	}
	// Create the partition directory if there is none yet. The log dir would not remember the new offset without it.
	if l.directory.absent() {
		if err := l.runFileOp(l.createDirectory); err != nil {
			return err
		}
		if !l.canMaintain() { // runFileOp has released Log.mu meanwhile
			return l.cannotMaintainError()
		}
	}
	if err := l.whileCutting(func() error { return l.restart(offset, state) }); err != nil {
		return fmt.Errorf("restart %s at offset %d: %w", l.path, offset, err)
	}
	return nil
}

// restart does the work of Restart. It runs inside whileCutting (log_truncate.go): Log.mu is not held, the journal (the
// write-ahead log) holds nothing of this log, and nothing else uses the log's files.
func (l *Log) restart(offset int64, producers *producer.State) error {
	d := l.dir
	var snapshot []byte
	if producers.Len() > 0 {
		snapshot = producers.AppendSnapshot(nil)
	}
	l.mu.Lock()
	needsDirSync := !l.directory.durable()
	l.mu.Unlock()
	begin := func() error { return l.files.beginRestart(offset, snapshot, needsDirSync) }
	if err := d.space.RetryWithReserve(begin); err != nil {
		return err
	}
	// OFFSET.restart exists, so the restart must now be completed. A lack of file descriptors is retried, and a failure takes
	// the log dir offline.
	const allSegments = math.MaxInt
	l.detachSegments(allSegments, nil /* kept */) // closes them and takes them out of the log; their files remain
	l.mu.Lock()
	l.epochs = epoch.Cache{} // before the epoch file is removed, so that no goroutine writes the old epochs again
	l.mu.Unlock()
	err := d.retryOnEMFILE(func() error { return l.tryCompleteRestart(offset) })
	if err != nil {
		d.failSoon(fmt.Errorf("restart %s at offset %d: %w", l.path, offset, err))
		return err
	}
	l.resetToEmpty(offset, producers)
	return nil
}

// tryCompleteRestart is one attempt at steps 2 and 3 for an open log. Log.mu must not be held.
func (l *Log) tryCompleteRestart(offset int64) error {
	// These locks keep others from writing leader-epoch-checkpoint and transaction indexes while the files are removed.
	l.epochFile.mu.Lock()
	defer l.epochFile.mu.Unlock()
	l.aborts.writeMu.Lock()
	defer l.aborts.writeMu.Unlock()
	err := l.dir.space.RetryWithReserve(func() error { return l.files.completeRestart(offset) })
	noSpaceForCheckpoints := errors.Is(err, errStaleCheckpoints) && vfs.IsNoSpace(err)
	if noSpaceForCheckpoints && offset >= l.end.Load() {
		// The log's files are gone, but the checkpoint files still have its old offsets. Finish anyway: those offsets
		// are not above the new start, so they hide no new record. Until they are replaced, a crash leaves an empty log
		// that counts as damaged.
		return l.files.endRestart(offset)
	}
	return err
}

// resetToEmpty sets the state in memory to that of an empty log at offset, with the given producers. Log.mu must not be held.
func (l *Log) resetToEmpty(offset int64, producers *producer.State) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.start.Store(offset)
	l.end.Store(offset)
	l.durable.Store(offset)
	l.integrity.setDamage(notDamaged)
	if l.highWatermark.Load() != noHighWatermark {
		l.highWatermark.Store(offset)
	}
	l.epochFile.markRemoved()
	l.setProducers(producers)
	l.aborts.abortsEnd.Store(abortsUnknown)
	l.write.earlyAcks = earlyAcks{}
	l.checkpoint = checkpointState{recoveryPoint: offset}
	l.recovery = recoveryState{}
	l.compaction.gapsBelow = 0  // no gaps between segments remain
	l.compaction.validBelow = 0 // a compaction in progress is void
	l.trim.requestedStart = offset
	l.dir.openLogs.remove(l) // the log has no open segment any more
}

// beginRestart creates the file OFFSET.restart. needsDirSync is set if the partition directory may not be on disk yet, in
// which case it is synced first. After an error the file does not exist.
func (lf *logFiles) beginRestart(offset int64, snapshot []byte, needsDirSync bool) error {
	d := lf.dir
	d.truncationSlots <- struct{}{} // limits how many truncations and restarts work on files at once
	defer func() { <-d.truncationSlots }()
	if needsDirSync {
		err := errors.Join(vfs.SyncFile(d.disk, lf.metadataPath()), vfs.SyncDir(d.disk, lf.path))
		if err = errors.Join(err, vfs.SyncDir(d.disk, d.opts.Path)); err != nil {
			if !IsTransient(err) { // a failed sync takes the log dir offline, unless space or descriptors were lacking
				d.failSoon(err)
			}
			return err
		}
	}
	// The file's directory entry is synced later, by removeLogFiles.
	syncContent := snapshot != nil
	return vfs.Create(d.disk, lf.restartPath(offset), snapshot, syncContent)
}

func (lf *logFiles) restartPath(offset int64) string {
	return filepath.Join(lf.path, baseName(offset)+restartSuffix)
}

// completeRestart removes the log's files, moves its checkpoint entries to offset, and then removes the file that
// beginRestart has created. It can be repeated after an error or a crash.
func (lf *logFiles) completeRestart(offset int64) error {
	d := lf.dir
	if err := lf.removeLogFiles(); err != nil {
		return err
	}
	d.removeCheckpointEntries(lf.topic, lf.partition)
	d.startOffsets.Set(lf.topic, lf.partition, offset)
	d.recoveryPoints.Set(lf.topic, lf.partition, offset)
	for _, c := range d.checkpoints() {
		if err := c.Write(); err != nil {
			return fmt.Errorf("%w: %w", errStaleCheckpoints, err)
		}
	}
	return lf.endRestart(offset)
}

// errStaleCheckpoints means that a restart has removed the log's files, but has not written the checkpoint files.
var errStaleCheckpoints = errors.New("the checkpoint files describe the old log")

// endRestart durably removes the file that beginRestart has created. If the file holds producers, it is renamed to the
// producer snapshot at offset instead. A missing file means that an earlier call has got this far.
func (lf *logFiles) endRestart(offset int64) error {
	d := lf.dir
	info, err := os.Stat(lf.restartPath(offset))
	if err == nil {
		if hasProducers := info.Size() > 0; hasProducers {
			err = d.disk.Rename(lf.restartPath(offset), lf.snapshotPath(offset))
		} else {
			err = d.disk.Remove(lf.restartPath(offset))
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return vfs.SyncDir(d.disk, lf.path)
}

// removeLogFiles durably removes the segments of the log and all files that describe them.
func (lf *logFiles) removeLogFiles() error {
	d := lf.dir
	d.truncationSlots <- struct{}{}
	defer func() { <-d.truncationSlots }()
	if err := vfs.SyncDir(d.disk, lf.path); err != nil { // OFFSET.restart must be durable before anything is removed
		return err
	}
	entries, err := os.ReadDir(lf.path)
	if err != nil {
		return err
	}
	suffixes := []string{logSuffix, offsetSuffix, timeSuffix, txnSuffix, txnChecksumSuffix, snapshotSuffix, corruptMarkerSuffix}
	for _, e := range entries {
		_, suffix := splitName(strings.TrimSuffix(e.Name(), swapSuffix)) // compaction's *.swap files are removed too
		isLogFile := e.Name() == epochFileName || slices.Contains(suffixes, suffix)
		if !isLogFile {
			continue
		}
		if err := d.disk.Remove(filepath.Join(lf.path, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return vfs.SyncDir(d.disk, lf.path)
}
