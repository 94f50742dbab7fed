package segment

import (
	"errors"
	"fmt"
	"os"

	"millrace/segment/vfs"
)

// beginClose refuses further appends, and has everything that was appended written and flushed.
func (l *Log) beginClose() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.lifecycle.closed() {
		l.setLifecycle(logClosing)
		l.write.submit()
	}
	l.awaitFileOp()
}

// close truncates the files to size and writes a producer snapshot. Dir.Close then syncs all logs at once. No write may
// be queued or in flight, unless the log dir is offline.
//
// close calls the file system under Log.mu. That is safe only because no event loop uses the log any more.
func (l *Log) close() error {
	errs := []error{l.aborts.write()}
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.swapping || l.truncating() || l.checkpoint.writingSnapshot || l.fileOp.running {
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
		if x := s.indexes.Load(); x != nil && l.files.staysInMemory(x) {
			s.forgetIndexes()
		}
		s.closeIndexes()
	}
	l.roller.takePrepared().discard(l.dir.disk)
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
			return vfs.Replace(l.dir.disk, l.files.epochPath(), l.epochs.Format(), true)
		}
		if err := l.files.retryWithReserve(write); err != nil {
			return fmt.Errorf("write leader epochs: %w", err)
		}
	}
	end := l.end.Load()
	path := l.files.snapshotPath(end)
	_, statErr := os.Stat(path)
	mayBeStale := l.producers.Len() > 0 && l.checkpoint.snapshotPath != path
	if statErr != nil || mayBeStale {
		// Without space, the next start takes the producers from the clean-shutdown manifest or from the batches.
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
