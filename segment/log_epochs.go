package segment

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"millrace/segment/vfs"
)

// epochFile is the state of a log's leader-epoch-checkpoint. Guarded by Log.mu.
type epochFile struct {
	mu          sync.Mutex // serializes writes of the file; taken before Log.mu
	version     int        // counts writes of the file
	unsynced    bool       // the file is up to date, but may not be on disk
	writeFailed bool       // the file could not be written
}

const epochFileName = "leader-epoch-checkpoint"

// LeaderEpoch is the newest epoch, -1 if there is none.
func (l *Log) LeaderEpoch() int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.Latest()
}

// AssignLeaderEpoch starts an epoch at the end offset. When it returns nil leader-epoch-checkpoint is on the
// disk, unless nothing was ever appended to the log. Blocking.
func (l *Log) AssignLeaderEpoch(epoch int32) error {
	l.mu.Lock()
	if l.lifecycle.closed() {
		l.mu.Unlock()
		return ErrClosed
	}
	changed := l.epochs.Assign(epoch, l.end.Load())
	l.mu.Unlock()
	if !changed {
		return nil
	}
	return l.writeEpochs()
}

func (l *Log) writeEpochs() error {
	l.epochFile.mu.Lock()
	defer l.epochFile.mu.Unlock()
	l.mu.Lock()
	path, content, closed, absent, fresh := filepath.Join(l.path, epochFileName), l.epochs.Format(), l.lifecycle.closed(), l.directory.absent(), !l.directory.durable()
	l.epochFile.unsynced = l.epochFile.unsynced || fresh
	l.epochFile.version++
	l.mu.Unlock()
	if closed {
		return ErrClosed
	}
	if absent {
		return nil // they are written when the directory is made
	}
	write := vfs.WriteAtomic
	if fresh {
		// Nothing was written in any epoch: there is nothing to be protected yet.
		write = func(disk Disk, path string, content []byte) error { return vfs.Replace(disk, path, content, false) }
	}
	err := l.dir.space.RetryWithReserve(func() error { return write(l.dir.disk, path, content) })
	l.mu.Lock()
	l.epochFile.writeFailed = err != nil
	l.epochFile.unsynced = l.epochFile.unsynced && (fresh || err != nil)
	l.mu.Unlock()
	if err != nil {
		return fmt.Errorf("write leader epochs: %w", err)
	}
	return nil
}

// fixEpochs makes the leader epochs durable if they are not, and were not flushed with the rest of a checkpoint: the recovery
// point is about to pass the batches that tell of them.
func (l *Log) fixEpochs() error {
	l.mu.Lock()
	fixed := !l.epochFile.unsynced && !l.epochFile.writeFailed
	l.mu.Unlock()
	if fixed {
		return nil
	}
	return l.writeEpochs()
}

// unsyncedEpochVersion says which writing of the leader epochs only has to be flushed, above 0; 0: there is none.
func (l *Log) unsyncedEpochVersion() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.epochFile.unsynced || l.epochFile.writeFailed || l.lifecycle.closed() {
		return 0
	}
	return l.epochFile.version + 1
}

// markEpochsSynced notes that it was flushed.
func (l *Log) markEpochsSynced(n int) {
	l.mu.Lock()
	if n == l.epochFile.version+1 {
		l.epochFile.unsynced = false
	}
	l.mu.Unlock()
}

// saveEpochs is writeEpochs on the keeper. A lost entry is found again in the batches.
func (l *Log) saveEpochs() {
	if err := l.writeEpochs(); err != nil && !errors.Is(err, ErrClosed) && !l.isClosed() {
		l.dir.log.Warn("leader epochs not written", "topic", l.topic, "partition", l.partition, "err", err)
	}
}

// EndOffsetForEpoch returns the largest epoch at or below the asked one and where it ends; for one older than all that are known, where
// those begin; -1, -1 if none is.
func (l *Log) EndOffsetForEpoch(epoch int32) (foundEpoch int32, endOffset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.EndOffsetFor(epoch, l.end.Load())
}

// EpochForOffset is the leader epoch of the record at offset, -1 if it is not known.
func (l *Log) EpochForOffset(offset int64) int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.At(offset)
}
