package segment

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"millrace/segment/epoch"
	"millrace/segment/invariant"
	"millrace/segment/vfs"
)

// A log keeps its leader epochs in memory, in Log.epochs (the cache), and in the file leader-epoch-checkpoint. Unlike in
// Kafka, a new epoch is not written at once, because recovery finds the epochs above the recovery point in the batches.
//
// The rule is that the recovery point advances only when the file has the epochs of the records below it, and is on disk.
// syncDerivedState enforces the rule. The recovery point advances in a checkpoint, which flushes many logs of a log dir
// together, and when a rolled segment is flushed (sealed).
//
// Two things are therefore tracked: whether the file lacks an epoch that it must have (stale), and whether its last write is
// on disk (epochFileState). For example, after a change of leader:
//
//	event                                  function              stale   state
//	epoch 7 begins, in memory only         AssignLeaderEpoch     no      epochsDurable
//	its first record is appended           require               yes     epochsDurable
//	a checkpoint replaces the file         stage, finish         no      epochsUnsynced
//	the checkpoint flushes the new file    beginFlush, endFlush  no      epochsDurable
//	the recovery point is about to move    syncDerivedState      no      epochsDurable
//
// stage, finish, beginFlush and endFlush let many logs share their flushes. If they are skipped or fail, syncDerivedState calls
// epochFile.write, which replaces the file of one log.
//
// Log.mu is released during each write and flush. The counters in epochFileStatus tell afterwards whether the epochs or the file
// have changed meanwhile.
//
// Recovery, createDirectory, log_close.go and log_future.go write the file with their own code.

const epochFileName = "leader-epoch-checkpoint"

// epochFileState says whether the last write of leader-epoch-checkpoint is on disk.
type epochFileState uint8

const (
	epochsDurable          epochFileState = iota // the last write is on disk
	epochsUnsynced                               // the last write has succeeded, but may not be on disk
	epochsNeedDurableWrite                       // the last write has failed, or adoptEpochs demands a flush; a flushed write ends it
)

var epochFileTransitions = invariant.Transitions[epochFileState]{
	epochsDurable:          {epochsDurable, epochsUnsynced, epochsNeedDurableWrite},
	epochsUnsynced:         {epochsDurable, epochsUnsynced, epochsNeedDurableWrite},
	epochsNeedDurableWrite: {epochsDurable, epochsNeedDurableWrite},
}

// epochFile writes a log's leader-epoch-checkpoint. The recovery point advances only when the file is durable and not stale.
type epochFile struct {
	log             *Log
	mu              sync.Mutex // serializes writes of the file; taken before Log.mu
	epochFileStatus            // guarded by Log.mu
}

// epochFileStatus says how far the file is behind the log's epochs.
type epochFileStatus struct {
	// These fields tell whether the last write is on disk.
	state   epochFileState
	version int // counts the calls of setState, so that endFlush and finish can tell whether the file was replaced meanwhile

	// These fields tell whether the file is stale, which it is while the two counters differ. Starting an epoch does not make
	// the file stale. The file must have the epoch only once the epoch gets a record, or once epochFile.content has formatted
	// it for a write.
	newest          epoch.Entry // the newest entry that the file must have
	requiredChanges int         // how often the field newest has changed
	savedChanges    int         // the value that requiredChanges had when the file's current content was formatted
}

// require notes that the file must contain last, the newest entry of the cache. Each append calls it. The file becomes
// stale only if the entry has changed.
func (f *epochFileStatus) require(last epoch.Entry) {
	if last != f.newest {
		f.newest = last
		f.requiredChanges++
	}
}

// stale reports whether the file must be written before the recovery point advances.
func (f *epochFileStatus) stale() bool { return f.savedChanges != f.requiredChanges }

// markRemoved notes that the file was durably removed.
func (f *epochFileStatus) markRemoved() {
	f.newest = epoch.None
	f.savedChanges = f.requiredChanges
	f.setState(epochsDurable)
}

// epochContent is the content of a leader-epoch-checkpoint that is being written.
type epochContent struct {
	bytes           []byte
	requiredChanges int // epochFile.requiredChanges when the content was formatted
}

// content returns the content for the file. That includes the last epoch of the cache, even if it has no records. content
// calls require for that epoch, so the epoch's first record does not make the written file stale. Log.mu must be held.
func (f *epochFile) content() epochContent {
	f.require(f.log.epochs.Last())
	return epochContent{f.log.epochs.Format(), f.requiredChanges}
}

// setState changes the state. It counts as a new version even if the state stays the same.
func (f *epochFileStatus) setState(next epochFileState) {
	epochFileTransitions.Move(&f.state, next)
	f.version++
}

func (f *epochFileStatus) needsDurableWrite() bool { return f.state == epochsNeedDurableWrite }

// markUnsynced notes that the file may not be on disk. It does not end the state epochsNeedDurableWrite.
func (f *epochFileStatus) markUnsynced() {
	if !f.needsDurableWrite() {
		f.setState(epochsUnsynced)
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

// AssignLeaderEpoch starts a leader epoch at the log end offset, in memory. The epoch survives a crash once one of its
// records does. AssignLeaderEpoch does not block, and returns ErrWouldBlock during Truncate and Restart.
//
// If the log has records of a higher epoch, AssignLeaderEpoch returns ErrNewerEpoch. A higher epoch without records is
// dropped.
func (l *Log) AssignLeaderEpoch(epoch int32) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	const waitForTruncation = false
	if err := l.readable(waitForTruncation); err != nil {
		return err
	}
	end := l.end.Load()
	// The epoch of the last record counts only if the log is not empty.
	if last := l.epochs.At(end - 1); last > epoch && l.start.Load() < end {
		return fmt.Errorf("begin leader epoch %d: %w: %s has records of leader epoch %d", epoch, ErrNewerEpoch, l.path, last)
	}
	if epoch < l.epochs.Latest() {
		l.dropEpochsWithoutRecords()
	}
	l.epochs.Assign(epoch, end)
	return nil
}

// Epochs returns the leader epochs in the format of leader-epoch-checkpoint.
func (l *Log) Epochs() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.Format()
}

// adoptEpochs adds the epochs of another log, from which this one copies batches. It adds the entries up to and including the
// epoch upTo, whose first batch is about to be appended.
//
// It writes the file at once: compaction may have removed the first batches of these epochs, so recovery could not find
// where they begin.
func (l *Log) adoptEpochs(entries []epoch.Entry, upTo int32) error {
	l.mu.Lock()
	if upTo <= l.epochs.Latest() {
		l.mu.Unlock()
		return nil
	}
	// The file needs the partition directory. runFileOp releases Log.mu while it creates the directory.
	l.awaitFileOp()
	if err := l.runFileOp(l.createDirectory); err != nil {
		l.mu.Unlock()
		return err
	}
	for _, e := range entries {
		if l.epochs.Latest() < e.Epoch && e.Epoch <= upTo {
			l.epochs.Assign(e.Epoch, max(e.StartOffset, l.end.Load()))
			// epochFile.write normally does not flush the file while the directory is new, but these epochs must be durable.
			// This state forces the flush.
			l.epochFile.setState(epochsNeedDurableWrite)
		}
	}
	l.mu.Unlock()
	return l.epochFile.write()
}

// dropEpochsWithoutRecords removes the newest epochs if the log has no record of them. Log.mu must be held.
func (l *Log) dropEpochsWithoutRecords() {
	if end := l.end.Load(); l.start.Load() < end {
		l.epochs.TruncateFromEnd(end)
	} else {
		l.epochs.TruncateFromEnd(0) // the log is empty, so no epoch has a record
	}
}

// dropEpochsBelow removes the epochs of the records below offset, whose deletion must already be durable. That does not
// make the file stale. Log.mu must be held.
func (l *Log) dropEpochsBelow(offset int64) {
	// TruncateFromStart may raise the start offset of the last entry. epochFile.newest must change with it. Otherwise the
	// next append would see two different entries, and make the file stale.
	newestIsLast := l.epochs.Last() == l.epochFile.newest
	l.epochs.TruncateFromStart(offset)
	if newestIsLast {
		l.epochFile.newest = l.epochs.Last()
	}
}

// write replaces the file with the epochs in the cache. It flushes the file if the partition directory is durable, or if
// the state is epochsNeedDurableWrite. write waits for the disk, and Log.mu must not be held.
func (f *epochFile) write() error {
	l := f.log
	f.mu.Lock()
	defer f.mu.Unlock()
	l.mu.Lock()
	path := l.files.epochPath()
	content := f.content()
	closed, absent := l.lifecycle.closed(), l.directory.absent()
	// A new partition directory is not durable until it has been synced, so a crash may lose it together with the file. The
	// flush is then left to a checkpoint. The state epochsNeedDurableWrite is the exception: only a write with a flush ends it.
	flush := l.directory.durable() || f.needsDurableWrite()
	next := epochsDurable // the state after the write
	if !flush {
		next = epochsUnsynced
		f.markUnsynced() // before the write, so that no checkpoint assumes that the new file is durable
	}
	l.mu.Unlock()
	if closed {
		return ErrClosed
	}
	if absent {
		return nil // the file is written when the directory is created
	}
	// If the disk is full, the write is repeated with the log dir's reserved space.
	err := l.files.retryWithReserve(func() error {
		if flush {
			return vfs.WriteAtomic(l.dir.disk, path, content.bytes)
		}
		return vfs.Replace(l.dir.disk, path, content.bytes, false /* sync */)
	})
	if err != nil {
		next = epochsNeedDurableWrite
		err = fmt.Errorf("write leader epochs: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	f.setState(next)
	if err == nil {
		f.savedChanges = content.requiredChanges
	}
	return err
}

// save calls write, as a job of the file worker. It logs a failure instead of returning it. The state is then
// epochsNeedDurableWrite, so the recovery point does not advance until a write succeeds. Meanwhile recovery can find the
// unwritten epochs in the batches. Adopted epochs cannot be found there, so adoptEpochs calls write and returns its error.
func (f *epochFile) save() {
	if err := f.write(); err != nil && !errors.Is(err, ErrClosed) && !f.log.isClosed() {
		f.log.dir.log.Warn("failed to write leader-epoch-checkpoint", "topic", f.log.topic, "partition", f.log.partition, "err", err)
	}
}

// beginFlush is for a checkpoint, which flushes the files of many logs together. If the file is written but may not be on
// disk, it returns the file's version, which is positive. The caller then flushes the file and calls endFlush. Otherwise it
// returns 0.
func (f *epochFile) beginFlush() int {
	f.log.mu.Lock()
	defer f.log.mu.Unlock()
	if f.log.lifecycle.closed() || f.state != epochsUnsynced {
		return 0
	}
	return f.version
}

// endFlush notes that the file was flushed after beginFlush returned version. If the version has changed since, the flush
// may have missed the newest content, and does not count.
func (f *epochFile) endFlush(version int) {
	f.log.mu.Lock()
	defer f.log.mu.Unlock()
	if version == f.version {
		f.setState(epochsDurable)
	}
}

// syncDerivedState makes the leader epochs and the aborted transactions durable, and reports whether that succeeded. After
// a failure the recovery point must not advance, because recovery derives both only from the batches above the recovery
// point. No lock may be held.
func (l *Log) syncDerivedState() bool {
	l.mu.Lock()
	durable := l.epochFile.state == epochsDurable && !l.epochFile.stale()
	l.mu.Unlock()
	err := l.aborts.write()
	if !durable {
		err = errors.Join(err, l.epochFile.write())
	}
	if err != nil && !l.isClosed() {
		l.dir.log.Warn("failed to write leader epochs or a transaction index; the recovery point does not advance",
			"dir", l.path, "err", err)
	}
	return err == nil
}

// stagedEpochFile is the temporary name of a new leader-epoch-checkpoint. Recovery removes a file of that name.
const stagedEpochFile = epochFileName + ".staged.tmp"

// stagedEpochs is a staged file, and the state of the log's epochFile when it was written.
type stagedEpochs struct {
	log                      *Log
	requiredChanges, version int // copies of the fields of epochFileStatus
}

// replaceStaleEpochFiles replaces the stale leader epoch files of the logs. After a failover there are thousands. It
// therefore writes all of them under a temporary name (stage), flushes them together, and then renames them (finish). The
// caller flushes the renames. After an error a file stays stale, and syncDerivedState or the closing of the log writes it
// later.
func (d *Dir) replaceStaleEpochFiles(logs []*Log) {
	var staged []stagedEpochs
	for _, l := range logs {
		if s, ok := l.epochFile.stage(); ok {
			staged = append(staged, s)
		}
	}
	if len(staged) == 0 {
		return
	}
	err := d.flushAll(len(staged), func(i int) error {
		return syncFiles(d.disk, filepath.Join(staged[i].log.path, stagedEpochFile)) // missing if the log was deleted
	})
	if err != nil && !IsTransient(err) {
		d.failSoon(fmt.Errorf("flush leader epochs: %w", err))
	}
	flushed := err == nil
	for _, s := range staged {
		s.finish(flushed)
	}
}

// stage writes the staged file, without a flush, if the log's file is stale. It reports whether it did. It skips a file in
// the state epochsNeedDurableWrite, and a log that is closed, being truncated or without a directory.
func (f *epochFile) stage() (s stagedEpochs, ok bool) {
	l := f.log
	f.mu.Lock()
	defer f.mu.Unlock()
	l.mu.Lock()
	canStage := f.stale() && !f.needsDurableWrite() && l.canModify() && !l.directory.absent()
	if !canStage {
		l.mu.Unlock()
		return s, false
	}
	content, version := f.content(), f.version
	l.mu.Unlock()
	const flush = false // the caller flushes all staged files together
	err := vfs.Create(l.dir.disk, filepath.Join(l.path, stagedEpochFile), content.bytes, flush)
	return stagedEpochs{log: l, requiredChanges: content.requiredChanges, version: version}, err == nil
}

// finish renames the staged file if it was flushed and the log's file has not changed meanwhile. Otherwise it removes
// the staged file.
func (s stagedEpochs) finish(flushed bool) {
	l := s.log
	l.epochFile.mu.Lock()
	defer l.epochFile.mu.Unlock()
	l.mu.Lock()
	closed := l.lifecycle.closed()
	unchanged := l.epochFile.version == s.version && !l.truncating()
	l.mu.Unlock()
	if closed {
		return // the path may belong to a re-created partition
	}
	from := filepath.Join(l.path, stagedEpochFile)
	renamed := false
	if flushed && unchanged {
		renamed = l.dir.disk.Rename(from, l.files.epochPath()) == nil
	}
	if !renamed {
		_ = l.dir.disk.Remove(from) // after a failure, recovery removes it
		return                      // if the log's file is still stale, syncDerivedState or the closing of the log writes it
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.epochFile.savedChanges = s.requiredChanges
	l.epochFile.markUnsynced() // the rename is not on disk yet
}
