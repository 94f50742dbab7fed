package segment

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"millrace/segment/checkpointfile"
	"millrace/segment/vfs"
)

// open recovers the log from its directory. Nobody else knows the log yet. A log that has none is empty, and gets one with
// its first segment (makeDirectory): a hundred thousand partitions that nothing was written to cost the disk nothing.
func (l *Log) open() error {
	defer l.setLifecycle(logOpen)
	if _, err := os.Lstat(l.path); errors.Is(err, os.ErrNotExist) {
		return l.forgetPredecessor()
	} else if err != nil {
		return err
	}
	l.directory.set(directoryCreated)
	if s := l.dir.manifest.take(l); s != nil && l.openFromManifest(s) {
		l.directory.set(directoryDurable)
		return nil
	}
	if err := l.checkPartitionMeta(); err != nil {
		return err
	}
	if start, ok := l.dir.startOffsets.Get(l.topic, l.partition); ok {
		l.start.Store(start)
	}
	l.recovery.replayedTo = l.dir.replayed.end(l.name())
	err := l.recover()
	l.recovery.replayedTo = 0
	if err != nil {
		return err
	}
	if err := l.dropUnborn(); err != nil {
		return err
	}
	if len(l.segments) > 0 {
		l.directory.set(directoryDurable)
	} else if !l.dir.clean { // it may be the flush of this file that has kept the first segment from being written
		meta := filepath.Join(l.path, partitionMetaFile)
		if err := l.dir.rewriteFile(meta); err != nil {
			return err
		}
		l.directory.metadataCtimeNs = mtimeNs(meta)
	}
	return nil
}

// dropUnborn removes the first segment of a log if it is all there is and has nothing in it: nobody knows whether directory
// and partition.metadata are on the disk. The next append makes it anew, and then they are.
func (l *Log) dropUnborn() error {
	if len(l.segments) != 1 || l.segments[0].baseOffset != 0 || l.segments[0].size != 0 {
		return nil
	}
	s := l.segments[0]
	s.closeHandle()
	s.forgetIndexes()
	l.segments = nil
	return removeSegmentFiles(l.dir.disk, s.path)
}

// forgetPredecessor removes what the checkpoints know of the name of a log that has no directory: it is of a log that is
// gone, and a start after a crash would believe it of this one. That is on the disk when it returns, since the directory
// may get there at any time.
func (l *Log) forgetPredecessor() error {
	if rp, _ := l.dir.recoveryPoints.Get(l.topic, l.partition); rp > 0 {
		l.dir.log.Error("directory of the partition is missing, made anew and empty", "dir", l.path, "was", rp)
		l.dir.stats.corruptRanges.Add(1)
	}
	for _, c := range []*checkpointfile.File{l.dir.recoveryPoints, l.dir.startOffsets} {
		if o, ok := c.Get(l.topic, l.partition); ok && o == 0 {
			continue // says nothing, and Kafka has one for each partition
		}
		if err := c.Forget(l.topic, l.partition); err != nil {
			return err
		}
	}
	return l.dir.compaction.forget(l)
}

// makeDirectory makes the directory of a log that has none. It reaches the disk together with the first segment
// (segment_creator.go): before that there is nothing in it to lose. ErrNoSpace. Under l.mu.
func (l *Log) makeDirectory() error {
	if !l.directory.absent() {
		return nil
	}
	make := func() error {
		if err := l.dir.disk.Mkdir(l.path); err != nil && !errors.Is(err, os.ErrExist) {
			return err
		}
		if err := l.checkPartitionMeta(); err != nil || l.epochs.Latest() < 0 {
			return err
		}
		return vfs.Create(l.dir.disk, filepath.Join(l.path, epochFileName), l.epochs.Format(), false)
	}
	err := l.dir.space.Admit(l.cfg.SpacePriority, make)
	if vfs.IsNoSpace(err) {
		l.dir.space.NoteFull()
		if l.cfg.SpacePriority.UsesReserve() && l.dir.space.Release() {
			err = make()
		}
	}
	if vfs.IsNoSpace(err) {
		// A topic that is made anew under the name would find whose it was.
		_ = l.dir.disk.Remove(filepath.Join(l.path, partitionMetaFile))
		_ = l.dir.disk.Remove(l.path) // it goes only if it is empty
		return l.allocationFailed(l.path, 0, err)
	}
	if err != nil {
		return fmt.Errorf("make directory of the partition: %w", err)
	}
	l.directory.set(directoryCreated)
	l.epochFile.markUnsynced()
	return nil
}

// beginClose has everything appended so far written and flushed.
func (l *Log) beginClose() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.lifecycle.closed() {
		l.setLifecycle(logClosing)
		if l.cfg.Durability == Async {
			l.async.flushTarget = l.end.Load()
		}
		l.submit()
	}
}

// drain waits until everything is durable and in the segment files, or cannot be any more.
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

// close cuts the files to size and leaves a snapshot and a recovery point at the end; the dir makes that durable for
// all logs at once. Nothing is queued or under way unless the dir is offline.
func (l *Log) close() error {
	errs := []error{l.writeTxnIndexes()}
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.compaction.swapping || l.truncating() || l.checkpoint.writingSnapshot {
		l.changed.Wait()
	}
	if l.lifecycle.closed() {
		return nil
	}
	l.setLifecycle(logClosed)
	l.async.stopTimer()
	if l.dir.offline() == nil {
		if !l.directory.absent() {
			errs = append(errs, l.closeCleanly())
		}
		l.tail.drop()
	}
	for _, s := range l.segments {
		s.closeOut()
		s.closeHandle()
		if x := s.indexes.Load(); x != nil && l.staysYoung(x) {
			s.forgetIndexes()
		}
		s.closeIndexes()
	}
	if l.rollover.prepared != nil {
		l.rollover.prepared.discard(l.dir.disk)
	}
	return errors.Join(errs...)
}

func (l *Log) closeCleanly() error {
	for _, s := range l.segments {
		if s.out == nil {
			continue
		}
		if err := l.dir.disk.Truncate(s.out.fd, s.size); err != nil {
			return fmt.Errorf("truncate %s to %d: %w", s.path+logSuffix, s.size, err)
		}
		if x := s.indexes.Load(); x != nil && s.maxTimestamp >= 0 {
			// A full index merely lacks its last entry.
			_ = x.times.Append(s.maxTimestamp, s.maxTimestampAt)
		}
	}
	if l.epochFile.writeFailed() {
		if err := vfs.Replace(l.dir.disk, filepath.Join(l.path, epochFileName), l.epochs.Format(), true); err != nil {
			return fmt.Errorf("leader epochs: %w", err)
		}
	}
	end := l.end.Load()
	path := filepath.Join(l.path, baseName(end)+snapshotSuffix)
	if _, err := os.Stat(path); err != nil || l.producers.Len() > 0 && l.checkpoint.snapshotPath != path {
		// Without space the next start has them from the file of stopped logs, or from the batches.
		if err := l.replaceSnapshot(path, l.producers.AppendSnapshot(nil)); err != nil && !vfs.IsNoSpace(err) {
			return fmt.Errorf("producer snapshot: %w", err)
		}
	}
	return nil
}

// closedCleanly notes that all of the closed log is on the disk.
func (l *Log) closedCleanly() {
	if l.directory.absent() {
		return
	}
	l.checkpoint.recoveryPoint = l.end.Load()
	l.dir.recoveryPoints.Set(l.topic, l.partition, l.checkpoint.recoveryPoint)
}

// closeIndexes seals and unmaps the indexes.
func (s *segment) closeIndexes() {
	if x := s.indexes.Swap(nil); x != nil {
		// What is not sealed is cut at the next start.
		_ = x.offsets.Close()
		_ = x.times.Close()
	}
}

// forgetIndexes is closeIndexes for a segment that is gone, or about to be.
func (s *segment) forgetIndexes() {
	if x := s.indexes.Swap(nil); x != nil {
		x.offsets.Forget()
		x.times.Forget()
	}
}
