package segment

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"millrace/segment/vfs"
	"millrace/tools/invariant"
)

const epochFileName = "leader-epoch-checkpoint"

// epochFileState says how far the last write of leader-epoch-checkpoint got.
type epochFileState uint8

const (
	epochsDurable     epochFileState = iota
	epochsUnsynced                   // the file is up to date, but may not be on disk
	epochsWriteFailed                // the file may be out of date; only a durable write ends this state
)

var epochFileTransitions = invariant.Transitions[epochFileState]{
	epochsDurable:     {epochsDurable, epochsUnsynced, epochsWriteFailed},
	epochsUnsynced:    {epochsDurable, epochsUnsynced, epochsWriteFailed},
	epochsWriteFailed: {epochsDurable, epochsWriteFailed},
}

// epochFile is the state of a log's leader-epoch-checkpoint. Guarded by Log.mu.
type epochFile struct {
	mu      sync.Mutex // serializes writes of the file; taken before Log.mu
	state   epochFileState
	version int // counts transitions, so that a flush can tell whether the file was replaced meanwhile
}

func (f *epochFile) set(next epochFileState) {
	epochFileTransitions.Move(&f.state, next)
	f.version++
}

func (f *epochFile) writeFailed() bool { return f.state == epochsWriteFailed }

// markUnsynced notes that the file may not be on disk.
func (f *epochFile) markUnsynced() {
	if !f.writeFailed() {
		f.set(epochsUnsynced)
	}
}

// unsyncedVersion returns a positive version if a flush is all that the file needs, and otherwise 0.
func (f *epochFile) unsyncedVersion() int {
	if f.state != epochsUnsynced {
		return 0
	}
	return f.version
}

// markSynced notes that the file was flushed after unsyncedVersion returned version.
func (f *epochFile) markSynced(version int) {
	if version == f.version {
		f.set(epochsDurable)
	}
}

// LeaderEpoch returns the newest leader epoch, or -1 if there is none.
func (l *Log) LeaderEpoch() int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.Latest()
}

// EndOffsetForEpoch returns the largest leader epoch at or below the given one, and the offset at which it ends. An
// epoch older than all known ones ends where the first of those begins. The result is -1, -1 if no epoch is known.
func (l *Log) EndOffsetForEpoch(epoch int32) (foundEpoch int32, endOffset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.EndOffsetFor(epoch, l.end.Load())
}

// EpochForOffset returns the leader epoch of the record at offset, or -1 if it is not known.
func (l *Log) EpochForOffset(offset int64) int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.At(offset)
}

// AssignLeaderEpoch starts a leader epoch at the log end offset. When it returns nil, leader-epoch-checkpoint is on
// disk, unless nothing was ever appended to the log. It blocks.
func (l *Log) AssignLeaderEpoch(epoch int32) error {
	l.mu.Lock()
	err := l.readable(true) // a truncation is about to move the log end offset
	changed := err == nil && l.epochs.Assign(epoch, l.end.Load())
	l.mu.Unlock()
	if !changed {
		return err
	}
	return l.writeEpochs()
}

func (l *Log) writeEpochs() error {
	l.epochFile.mu.Lock()
	defer l.epochFile.mu.Unlock()
	l.mu.Lock()
	path, content := filepath.Join(l.path, epochFileName), l.epochs.Format()
	closed, absent := l.lifecycle.closed(), l.directory.absent()
	// Until the directory is durable no batch has been written, so there is nothing to protect with a flush.
	next := epochsDurable
	if !l.directory.durable() && !l.epochFile.writeFailed() {
		next = epochsUnsynced
	}
	if next == epochsUnsynced {
		l.epochFile.markUnsynced() // before the write, so that no checkpoint takes the new file for durable
	}
	l.mu.Unlock()
	if closed {
		return ErrClosed
	}
	if absent {
		return nil // the file is written when the directory is created
	}
	err := l.dir.space.RetryWithReserve(func() error {
		if next == epochsUnsynced {
			return vfs.Replace(l.dir.disk, path, content, false)
		}
		return vfs.WriteAtomic(l.dir.disk, path, content)
	})
	if err != nil {
		next, err = epochsWriteFailed, fmt.Errorf("write leader epochs: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.epochFile.set(next)
	return err
}

// saveEpochs is writeEpochs as a job for the file worker. A failure is only logged, because recovery finds a lost entry
// again in the batches.
func (l *Log) saveEpochs() {
	if err := l.writeEpochs(); err != nil && !errors.Is(err, ErrClosed) && !l.isClosed() {
		l.dir.log.Warn("failed to write leader-epoch-checkpoint", "topic", l.topic, "partition", l.partition, "err", err)
	}
}

// unsyncedEpochVersion is epochFile.unsyncedVersion for a checkpoint, which flushes the files of many logs together.
func (l *Log) unsyncedEpochVersion() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lifecycle.closed() {
		return 0
	}
	return l.epochFile.unsyncedVersion()
}

func (l *Log) markEpochsSynced(version int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.epochFile.markSynced(version)
}

// syncDerivedState makes the leader epochs and the aborted transactions durable, and reports whether that succeeded.
// If not, the recovery point must stay where it is: recovery derives both only from the batches above it. No lock may
// be held.
func (l *Log) syncDerivedState() bool {
	l.mu.Lock()
	durable := l.epochFile.state == epochsDurable
	l.mu.Unlock()
	err := l.writeTxnIndexes()
	if !durable {
		err = errors.Join(err, l.writeEpochs())
	}
	if err != nil && !l.isClosed() {
		l.dir.log.Warn("failed to write leader epochs or a transaction index; the recovery point does not advance",
			"dir", l.path, "err", err)
	}
	return err == nil
}
