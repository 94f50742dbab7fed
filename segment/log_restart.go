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

// restartSuffix names the file OFFSET.restart, whose creation commits a Restart. It holds the new producers, if any. Recovery
// completes a restart if it finds the file. Without it, a crash could leave a part of the old records, or an empty log at the wrong offset.
const restartSuffix = ".restart"

// Restart durably discards all records, leader epochs and producers, and makes the log begin and end at offset, which
// may be any offset. The log is then no longer damaged. After a crash the log is either unchanged or restarted. Restart
// blocks and fails like Truncate.
func (l *Log) Restart(offset int64) error { return l.RestartWith(offset, nil) }

// RestartWith is Restart for a log that continues another. producers is the result of ProducersBelow on that one, or nil.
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
	l.trim.mu.Lock()
	defer l.trim.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.awaitDrained(func() bool { return true }); err != nil {
		return err
	}
	if l.directory.absent() { // the log dir remembers no offsets for a log without a directory
		if err := l.runFileOp(l.createDirectory); err != nil {
			return err
		}
		if !l.canMaintain() {
			return l.notMaintainable()
		}
	}
	if err := l.whileCutting(func() error { return l.restart(offset, state) }); err != nil {
		return fmt.Errorf("restart %s at offset %d: %w", l.path, offset, err)
	}
	return nil
}

// restart does the work of Restart. See whileCutting.
func (l *Log) restart(offset int64, producers *producer.State) error {
	d := l.dir
	var snapshot []byte
	if producers.Len() > 0 {
		snapshot = producers.AppendSnapshot(nil)
	}
	l.mu.Lock()
	fresh := !l.directory.durable()
	l.mu.Unlock()
	if err := d.space.RetryWithReserve(func() error { return l.files.beginRestart(offset, snapshot, fresh) }); err != nil {
		return err
	}
	l.detachSegments(math.MaxInt, nil)
	l.mu.Lock()
	l.epochs = epoch.Cache{} // already now, so that no other goroutine writes the old ones to the file again
	l.mu.Unlock()
	err := d.retryOnEMFILE(func() error {
		l.epochFile.mu.Lock()
		defer l.epochFile.mu.Unlock()
		l.aborts.writeMu.Lock()
		defer l.aborts.writeMu.Unlock()
		err := d.space.RetryWithReserve(func() error { return l.files.completeRestart(offset) })
		if errors.Is(err, errStaleCheckpoints) && vfs.IsNoSpace(err) && offset >= l.end.Load() {
			// The old checkpoint entries are below offset, so they hide no record. Until they are replaced, a crash leaves
			// an empty log that counts as damaged.
			return l.files.endRestart(offset)
		}
		return err
	})
	if err != nil {
		d.failSoon(fmt.Errorf("restart %s at offset %d: %w", l.path, offset, err))
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.start.Store(offset)
	l.end.Store(offset)
	l.durable.Store(offset)
	l.integrity.setDamage(notDamaged)
	if l.highWatermark.Load() != noHighWatermark {
		l.highWatermark.Store(offset)
	}
	l.epochFile.removed()
	l.setProducers(producers)
	l.aborts.end.Store(abortsUnknown)
	l.write.earlyAcks = earlyAcks{}
	l.checkpoint = checkpointState{recoveryPoint: offset}
	l.recovery = recoveryState{}
	l.compaction.gapsBelow, l.compaction.validBelow = 0, 0
	l.trim.deletedTo = offset
	d.openLogs.remove(l)
	return nil
}

// beginRestart creates the file that commits a restart. fresh is set if the directory may not be on disk.
// After an error the file does not exist.
func (lf *logFiles) beginRestart(offset int64, snapshot []byte, fresh bool) error {
	d := lf.dir
	d.truncationSlots <- struct{}{}
	defer func() { <-d.truncationSlots }()
	if fresh {
		err := errors.Join(vfs.SyncFile(d.disk, lf.metadataPath()), vfs.SyncDir(d.disk, lf.path))
		if err = errors.Join(err, vfs.SyncDir(d.disk, d.opts.Path)); err != nil {
			if !IsTransient(err) {
				d.failSoon(err)
			}
			return err
		}
	}
	return vfs.Create(d.disk, lf.restartPath(offset), snapshot, snapshot != nil)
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

// endRestart durably removes the file that beginRestart has created, or makes it the producer snapshot.
func (lf *logFiles) endRestart(offset int64) error {
	d := lf.dir
	info, err := os.Stat(lf.restartPath(offset))
	if err == nil && info.Size() > 0 {
		err = d.disk.Rename(lf.restartPath(offset), lf.snapshotPath(offset))
	} else if err == nil {
		err = d.disk.Remove(lf.restartPath(offset))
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
	if err := vfs.SyncDir(d.disk, lf.path); err != nil { // the commit point
		return err
	}
	entries, err := os.ReadDir(lf.path)
	if err != nil {
		return err
	}
	suffixes := []string{logSuffix, offsetSuffix, timeSuffix, txnSuffix, txnChecksumSuffix, snapshotSuffix, corruptMarkerSuffix}
	for _, e := range entries {
		_, suffix := splitName(strings.TrimSuffix(e.Name(), swapSuffix))
		if e.Name() != epochFileName && !slices.Contains(suffixes, suffix) {
			continue
		}
		if err := d.disk.Remove(filepath.Join(lf.path, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return vfs.SyncDir(d.disk, lf.path)
}
