package segment

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"millrace/segment/dirmeta"
	"millrace/segment/vfs"
)

// open recovers the log from its directory. No other goroutine knows the log yet. A log without a directory gets one
// with its first segment, so partitions that were never written cost nothing on disk.
func (r *logRecovery) open() error {
	l := r.log
	defer l.setLifecycle(logOpen)
	if _, err := os.Lstat(l.path); errors.Is(err, os.ErrNotExist) {
		return r.openWithoutDirectory()
	} else if err != nil {
		return err
	}
	l.directory.set(directoryCreated)
	if s := r.dir.manifest.take(l); s != nil && r.openFromManifest(s) {
		l.directory.set(directoryDurable)
		r.loadDamage()
		r.checkRecoveredEnd()
		return nil
	}
	if r.dir.manifest.loaded() { // so OpenDir has not looked, and the files may have been changed since the shutdown
		if err := r.dir.checkMessageFormat(l.path); err != nil {
			return err
		}
	}
	if err := l.checkPartitionMeta(); err != nil {
		return err
	}
	if err := r.recoverRestart(); err != nil {
		return err
	}
	r.loadDamage()
	if start, ok := r.dir.startOffsets.Get(l.topic, l.partition); ok {
		l.start.Store(start)
	}
	r.replayedTo = max(r.dir.replayed.end(l.name()), r.acknowledgedEnd())
	if err := r.recover(); err != nil {
		return err
	}
	r.checkRecoveredEnd()
	if err := r.dropEmptyFirstSegment(); err != nil {
		return err
	}
	if len(l.segments) > 0 {
		l.directory.set(directoryDurable)
	} else if !r.dir.clean { // a failed flush of this file may be why there is no segment
		meta := filepath.Join(l.path, dirmeta.PartitionFile)
		if err := r.dir.rewriteFile(meta); err != nil {
			return err
		}
		l.directory.metadataMtimeNs = mtimeNs(meta)
	}
	return nil
}

// dropEmptyFirstSegment removes the log's only segment if that is empty and begins at offset 0. In that case the
// directory and partition.metadata may never have been synced. The next append creates the segment again, which syncs
// them.
func (r *logRecovery) dropEmptyFirstSegment() error {
	l := r.log
	if len(l.segments) != 1 || l.segments[0].baseOffset != 0 || l.segments[0].size != 0 {
		return nil
	}
	s := l.segments[0]
	s.handle.Close()
	s.forgetIndexes()
	l.segments = nil
	return removeSegmentFiles(r.dir.disk, s.path)
}

// openWithoutDirectory opens a log that has no directory. Usually the log is new. If the checkpoint files know offsets
// of it, the directory was removed from outside, and the log continues after those offsets: consumers must never see
// two different records at one offset.
func (r *logRecovery) openWithoutDirectory() error {
	l := r.log
	recoveryPoint, _ := r.dir.recoveryPoints.Get(l.topic, l.partition)
	durableEnd, _ := r.dir.ends.Get(l.topic, l.partition)
	recoveryPoint = max(recoveryPoint, durableEnd)
	start, _ := r.dir.startOffsets.Get(l.topic, l.partition)
	if recoveryPoint > 0 {
		r.dir.log.Error("partition directory is missing and its records are lost; offsets continue after them",
			"dir", l.path, "offset", max(recoveryPoint, start))
		r.dir.stats.corruptRanges.Add(1)
		l.beginAt(max(recoveryPoint, start))
		l.advanceRecoveryPoint(recoveryPoint)
		r.loadDamage()
		l.noteDamage(start)
		r.checkRecoveredEnd()
		return r.dir.compaction.forget(l)
	}
	// The files on disk may still describe a deleted log of the same name. They are rewritten now, because the new
	// directory can reach the disk at any time, and a start after a crash would apply the old entries to it.
	for _, c := range []offsetFile{r.dir.highWatermarks.File, &r.dir.ends, r.dir.recoveryPoints, r.dir.startOffsets} {
		if offset, ok := c.Get(l.topic, l.partition); ok && offset == 0 {
			continue // harmless, and Kafka writes such an entry for every partition
		}
		if err := c.Forget(l.topic, l.partition); err != nil {
			return err
		}
	}
	return errors.Join(r.dir.damage.Forget(l.topic, l.partition), r.dir.compaction.forget(l))
}

// createDirectory creates the partition directory if there is none. The directory is synced together with the first
// segment, because there is nothing in it to lose before that. It is a file operation.
func (l *Log) createDirectory() error {
	if !l.directory.absent() {
		return nil
	}
	priority := l.cfg.SpacePriority
	return l.withoutLock(func() error {
		l.epochFile.mu.Lock()
		defer l.epochFile.mu.Unlock()
		l.mu.Lock()
		epochs, hasEpochs := l.takeEpochs(), l.epochs.Latest() >= 0
		l.mu.Unlock()
		err := l.allocateAs(priority, func() error {
			if err := l.dir.disk.Mkdir(l.path); err != nil && !errors.Is(err, os.ErrExist) {
				return err
			}
			if err := l.checkPartitionMeta(); err != nil || !hasEpochs {
				return err
			}
			return vfs.Create(l.dir.disk, filepath.Join(l.path, epochFileName), epochs.bytes, false)
		})
		if vfs.IsNoSpace(err) {
			// A later topic of the same name must not find this topic's ID.
			_ = l.dir.disk.Remove(filepath.Join(l.path, dirmeta.PartitionFile))
			_ = l.dir.disk.Remove(l.path) // succeeds only if the directory is empty
			return l.allocationFailed(l.path, 0, err)
		}
		if err != nil {
			return fmt.Errorf("create partition directory: %w", err)
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.directory.set(directoryCreated)
		l.epochFile.saved = epochs.required
		l.epochFile.markUnsynced()
		return nil
	})
}

// beginClose refuses further appends, and has everything that was appended written and flushed.
func (l *Log) beginClose() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.lifecycle.closed() {
		l.setLifecycle(logClosing)
		l.submit()
	}
	l.awaitFileOp()
}

// drain waits until all records are durable and in the segment files, or the log dir is offline.
func (l *Log) drain() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for !l.lifecycle.closed() && (l.durable.Load() < l.end.Load() || l.firstUnwritten() != nil) {
		if err := l.dir.offline(); err != nil {
			return err
		}
		l.changed.Wait()
	}
	return nil
}

// close truncates the files to size and writes a producer snapshot. Dir.Close then syncs all logs at once. No write may
// be queued or in flight, unless the log dir is offline.
//
// close calls the file system under Log.mu. That is safe only because no event loop uses the log any more.
func (l *Log) close() error {
	errs := []error{l.writeTxnIndexes()}
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.compaction.swapping || l.truncating() || l.checkpoint.writingSnapshot || l.fileOp.running {
		l.changed.Wait()
	}
	if l.lifecycle.closed() {
		return nil
	}
	l.setLifecycle(logClosed)
	if l.dir.offline() == nil {
		if !l.directory.absent() {
			errs = append(errs, l.closeCleanly())
		}
		l.tail.drop()
	}
	for _, s := range l.segments {
		s.closeOut()
		s.handle.Close()
		if x := s.indexes.Load(); x != nil && l.staysInMemory(x) {
			s.forgetIndexes()
		}
		s.closeIndexes()
	}
	l.rollover.takePrepared().discard(l.dir.disk)
	return errors.Join(errs...)
}

func (l *Log) closeCleanly() error {
	for _, s := range l.segments {
		if s.out == nil {
			continue
		}
		if err := l.dir.disk.Truncate(s.out.Fd, s.size); err != nil {
			return fmt.Errorf("truncate %s to %d: %w", s.path+logSuffix, s.size, err)
		}
		_ = s.indexes.Load().addLargestTimestamp(s) // a full index merely lacks its last entry
	}
	if l.epochFile.writeFailed() || l.epochFile.stale() {
		write := func() error {
			return vfs.Replace(l.dir.disk, filepath.Join(l.path, epochFileName), l.epochs.Format(), true)
		}
		if err := l.retryWithReserve(write); err != nil {
			return fmt.Errorf("write leader epochs: %w", err)
		}
	}
	end := l.end.Load()
	path := filepath.Join(l.path, baseName(end)+snapshotSuffix)
	if _, err := os.Stat(path); err != nil || l.producers.Len() > 0 && l.checkpoint.snapshotPath != path {
		// Without space, the next start takes the producers from the clean-shutdown manifest or from the batches.
		if err := l.replaceSnapshot(path, l.producers.AppendSnapshot(nil)); err != nil && !vfs.IsNoSpace(err) {
			return fmt.Errorf("write producer snapshot: %w", err)
		}
	}
	return nil
}

// markClosedCleanly sets the recovery point to the log end offset, after the closed log has been synced.
func (l *Log) markClosedCleanly() {
	if l.directory.absent() {
		return
	}
	l.checkpoint.recoveryPoint = l.end.Load()
	l.dir.recoveryPoints.Set(l.topic, l.partition, l.checkpoint.recoveryPoint)
}

// closeIndexes seals and unmaps the indexes.
func (s *segment) closeIndexes() {
	if x := s.indexes.Swap(nil); x != nil {
		// If sealing fails, the next start truncates the files.
		_ = x.offsets.Close()
		_ = x.times.Close()
	}
}

// forgetIndexes closes the indexes of a segment that is being removed, without writing them.
func (s *segment) forgetIndexes() {
	if x := s.indexes.Swap(nil); x != nil {
		x.offsets.Forget()
		x.times.Forget()
	}
}
