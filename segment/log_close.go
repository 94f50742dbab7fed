package segment

import (
	"errors"
	"fmt"
	"os"

	"millrace/segment/vfs"
)

// Dir.Close closes each log in steps: it calls beginClose, waits until the log's data is written, calls close, syncs the
// file system, and calls markClosedCleanly.

// beginClose refuses further appends, and asks the writer to write everything that was appended. It does not wait for those
// writes. It waits only for a running file operation, such as opening or extending the last segment (see log_fileop.go).
func (l *Log) beginClose() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.lifecycle.closed() {
		l.setLifecycle(logClosing)
		l.write.submit()
	}
	l.awaitFileOp()
}

// close cuts the preallocated space off the files, writes a producer snapshot, and closes the files. Dir.Close then syncs
// all logs at once. No write may be queued or in flight, unless the log dir is offline.
//
// close calls the file system under Log.mu. That is safe only because no event loop uses the log any more.
func (l *Log) close() error {
	errs := []error{l.aborts.write()} // writes the indexes of aborted transactions
	l.mu.Lock()
	defer l.mu.Unlock()
	// Wait for the operations that have released Log.mu while they work on the log's files.
	// l.swapping is set while retention, compaction or a repair changes sealed segments.
	for l.swapping || l.truncating() || l.checkpoint.writingSnapshot || l.fileOp.running {
		l.changed.Wait()
	}
	if l.lifecycle.closed() {
		return nil // the log was deleted, or abandoned on a full disk, so errs no longer matters
	}
	l.setLifecycle(logClosed)
	// In an offline log dir, the files are left as after a crash. The log's buffers in l.tail are not released either,
	// because a write may still be in flight.
	if l.dir.offline() == nil {
		if !l.directory.absent() { // the partition directory exists
			errs = append(errs, l.closeCleanly())
		}
		l.tail.drop()
	}
	for _, s := range l.segments {
		s.closeOut()     // the descriptor for writing
		s.handle.Close() // the descriptor for reading
		// Closing would write in-memory indexes to files. On a full disk they are dropped instead, and rebuilt after the
		// next start.
		if x := s.indexes.Load(); x != nil && l.files.staysInMemory(x) {
			s.forgetIndexes()
		}
		s.closeIndexes()
	}
	l.roller.takePrepared().discard(l.dir.disk) // the file for the next segment, if one was created
	return errors.Join(errs...)
}

// closeCleanly cuts the preallocated space off the open segments, and brings the leader epoch file and the producer
// snapshot up to date. Log.mu must be held.
func (l *Log) closeCleanly() error {
	for _, s := range l.segments {
		if s.out == nil { // not open for writing
			continue
		}
		if err := l.dir.disk.Truncate(s.out.Fd, s.size); err != nil {
			return fmt.Errorf("truncate %s to %d: %w", s.path+logSuffix, s.size, err)
		}
		_ = s.indexes.Load().addLargestTimestamp(s) // if the time index is full, it merely lacks this last entry
	}
	if l.epochFile.needsDurableWrite() || l.epochFile.stale() {
		write := func() error {
			const flush = true
			return vfs.Replace(l.dir.disk, l.files.epochPath(), l.epochs.Format(), flush)
		}
		if err := l.files.retryWithReserve(write); err != nil {
			return fmt.Errorf("write leader epochs: %w", err)
		}
	}
	// Write a producer snapshot at the log end offset. If a snapshot exists at that offset already, it is kept in two cases:
	// the last checkpoint wrote it, or the log has no producers.
	end := l.end.Load()
	path := l.files.snapshotPath(end)
	_, statErr := os.Stat(path)
	mayBeStale := l.producers.Len() > 0 && l.checkpoint.snapshotPath != path
	if statErr != nil || mayBeStale {
		// A full disk is no error. The next start then takes the producers from the clean-shutdown manifest or from the batches.
		if err := l.files.replaceSnapshot(path, l.producers.AppendSnapshot(nil)); err != nil && !vfs.IsNoSpace(err) {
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

// closeIndexes seals the indexes, which cuts their files to size, and unmaps them.
func (s *segment) closeIndexes() {
	if x := s.indexes.Swap(nil); x != nil {
		// If sealing fails, the next start truncates the files.
		_ = x.offsets.Close()
		_ = x.times.Close()
	}
}

// forgetIndexes closes the indexes without writing them, because the segment is being removed or the disk is full.
func (s *segment) forgetIndexes() {
	if x := s.indexes.Swap(nil); x != nil {
		x.offsets.Forget()
		x.times.Forget()
	}
}
