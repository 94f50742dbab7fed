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

	"millrace/segment/dirmeta"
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
	if err := d.space.RetryWithReserve(func() error { return l.beginRestart(offset, snapshot) }); err != nil {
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
		err := d.space.RetryWithReserve(func() error { return l.completeRestart(offset) })
		if errors.Is(err, errStaleCheckpoints) && vfs.IsNoSpace(err) && offset >= l.end.Load() {
			// The old checkpoint entries are below offset, so they hide no record. Until they are replaced, a crash leaves
			// an empty log that counts as damaged.
			return l.endRestart(offset)
		}
		return err
	})
	if err != nil {
		d.failSoon(fmt.Errorf("restart %s at offset %d: %w", l.path, offset, err))
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.beginAt(offset)
	l.setDamage(notDamaged)
	if l.highWatermark.Load() != noHighWatermark {
		l.highWatermark.Store(offset)
		d.highWatermarks.markChanged()
	}
	l.epochFile.removed()
	l.setProducers(producers)
	l.aborts.end.Store(abortsUnknown)
	l.earlyAcks = earlyAcks{}
	l.checkpoint, l.recovery = checkpointState{recoveryPoint: offset}, recoveryState{}
	l.compaction.gapsBelow, l.compaction.validBelow = 0, 0
	l.trim.deletedTo = offset
	d.openLogs.remove(l)
	return nil
}

// beginRestart creates the file that commits a restart. After an error the file does not exist.
func (l *Log) beginRestart(offset int64, snapshot []byte) error {
	d := l.dir
	l.mu.Lock()
	fresh := !l.directory.durable()
	l.mu.Unlock()
	d.truncationSlots <- struct{}{}
	defer func() { <-d.truncationSlots }()
	if fresh {
		err := errors.Join(vfs.SyncFile(d.disk, filepath.Join(l.path, dirmeta.PartitionFile)), vfs.SyncDir(d.disk, l.path))
		if err = errors.Join(err, vfs.SyncDir(d.disk, d.opts.Path)); err != nil {
			if !IsTransient(err) {
				d.failSoon(err)
			}
			return err
		}
	}
	return vfs.Create(d.disk, l.restartPath(offset), snapshot, snapshot != nil)
}

func (l *Log) restartPath(offset int64) string {
	return filepath.Join(l.path, baseName(offset)+restartSuffix)
}

// completeRestart removes the log's files, moves its checkpoint entries to offset, and then removes the file that
// beginRestart has created. It can be repeated after an error or a crash.
func (l *Log) completeRestart(offset int64) error {
	d := l.dir
	if err := l.removeLogFiles(); err != nil {
		return err
	}
	d.removeCheckpointEntries(l.topic, l.partition)
	d.startOffsets.Set(l.topic, l.partition, offset)
	d.recoveryPoints.Set(l.topic, l.partition, offset)
	for _, c := range d.checkpoints() {
		if err := c.Write(); err != nil {
			return fmt.Errorf("%w: %w", errStaleCheckpoints, err)
		}
	}
	return l.endRestart(offset)
}

// errStaleCheckpoints means that a restart has removed the log's files, but has not written the checkpoint files.
var errStaleCheckpoints = errors.New("the checkpoint files describe the old log")

// endRestart durably removes the file that beginRestart has created, or makes it the producer snapshot.
func (l *Log) endRestart(offset int64) error {
	d := l.dir
	info, err := os.Stat(l.restartPath(offset))
	if err == nil && info.Size() > 0 {
		err = d.disk.Rename(l.restartPath(offset), filepath.Join(l.path, baseName(offset)+snapshotSuffix))
	} else if err == nil {
		err = d.disk.Remove(l.restartPath(offset))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return vfs.SyncDir(d.disk, l.path)
}

// removeLogFiles durably removes the segments of the log and all files that describe them.
func (l *Log) removeLogFiles() error {
	d := l.dir
	d.truncationSlots <- struct{}{}
	defer func() { <-d.truncationSlots }()
	if err := vfs.SyncDir(d.disk, l.path); err != nil { // the commit point
		return err
	}
	entries, err := os.ReadDir(l.path)
	if err != nil {
		return err
	}
	suffixes := []string{logSuffix, offsetSuffix, timeSuffix, txnSuffix, txnChecksumSuffix, snapshotSuffix, corruptMarkerSuffix}
	for _, e := range entries {
		_, suffix := splitName(strings.TrimSuffix(e.Name(), swapSuffix))
		if e.Name() != epochFileName && !slices.Contains(suffixes, suffix) {
			continue
		}
		if err := d.disk.Remove(filepath.Join(l.path, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return vfs.SyncDir(d.disk, l.path)
}

// recoverRestart completes the Restart that a crash has interrupted, if there is one.
func (r *logRecovery) recoverRestart() error {
	l := r.log
	offsets, err := listOffsets(l.path, restartSuffix)
	if err != nil || len(offsets) == 0 {
		return err
	}
	r.dir.log.Info("completing an interrupted restart of a log", "dir", l.path, "offset", offsets[0])
	r.dir.replayed.forget(l.name())
	return l.completeRestart(offsets[0])
}
