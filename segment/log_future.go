package segment

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"millrace/segment/dirmeta"
	"millrace/segment/vfs"
)

// A future log is a copy of a partition's log in another log dir, which will replace it. As in Kafka, its directory is
// named TOPIC-PARTITION.HEXID-future. A long topic name is shortened there, so the log is identified by topic ID and
// partition.
//
// It is an ordinary log, except that its directory name takes the place of the topic name (Log.topic). Its entries in the log
// dir's checkpoint files are thus kept apart from those under the partition's name, which may belong to another log.
//
// A move has these steps:
//
//	CreateFuture, AppendAsFollower ...     the copy catches up
//	Seal                                   the copy is complete and durable
//	(the caller records the new log dir in the metadata)
//	Promote, OpenLog                       the directory gets the partition's name
//
// A crash leaves a future log or, after Promote, an ordinary one. The caller decides which of the two copies is
// current.

// Future is the directory of a future log.
type Future struct {
	Name      string // of the directory
	TopicID   [16]byte
	Partition int32
}

// Subdirectories returns the names of the directories in the log dir, including symbolic links to directories. After an
// error it returns the names read so far.
func (d *Dir) Subdirectories() (map[string]bool, error) {
	entries, err := os.ReadDir(d.opts.Path)
	names := map[string]bool{}
	for _, e := range entries {
		if vfs.IsDir(d.opts.Path, e) {
			names[e.Name()] = true
		}
	}
	return names, err
}

// Futures lists the future logs of the log dir that are not open. TopicID is zero if partition.metadata is missing or
// corrupt.
func (d *Dir) Futures() ([]Future, error) {
	entries, err := os.ReadDir(d.opts.Path)
	if err != nil {
		return nil, fmt.Errorf("list log dir: %w", err)
	}
	var out []Future
	for _, e := range entries {
		partition, ok := dirmeta.ParseFuture(e.Name())
		if !ok || !vfs.IsDir(d.opts.Path, e) || d.isOpen(e.Name(), partition) {
			continue
		}
		out = append(out, Future{Name: e.Name(), TopicID: d.TopicIDOf(e.Name()), Partition: partition})
	}
	return out, nil
}

// CreateFuture creates an empty future log for a partition.
func (d *Dir) CreateFuture(topic string, partition int32, o LogOptions) (*Log, error) {
	return d.OpenFuture(Future{dirmeta.FutureName(topic, partition), o.TopicID, partition}, o)
}

// OpenFuture opens a future log.
func (d *Dir) OpenFuture(f Future, o LogOptions) (*Log, error) {
	o.background = true // the I/O scheduler treats the copy's commits as background work
	l, err := d.openLog(topicPartition{f.Name, f.Partition}, filepath.Join(d.opts.Path, f.Name), o)
	if err != nil {
		return nil, err
	}
	// An ordinary log gets its directory with its first append. Create this one now, because after a restart it shows
	// that there is a move to resume. runFileOp lets createDirectory release Log.mu around its system calls.
	l.mu.Lock()
	err = l.runFileOp(l.createDirectory)
	l.mu.Unlock()
	if err != nil {
		_ = l.Delete() // err is the error to report
		return nil, err
	}
	return l, nil
}

// Seal completes the future log l, which is a copy of current. It takes over the producer state, leader epochs and log
// start offset of current, and makes everything durable. The caller must have copied all batches, and must block appends
// to current until one of the two logs serves the partition. The future log is closed even if Seal fails.
func (l *Log) Seal(current *Log) error {
	current.mu.Lock()
	start, end := current.start.Load(), current.end.Load()
	producers := current.producers.AppendSnapshot(nil)
	epochs := current.epochs.Format()
	current.mu.Unlock()
	// Copy the checkpoint entries of current, in memory: the progress of compaction, the high watermark and any damage.
	l.dir.compaction.copyEntries(l, &current.dir.compaction, current)
	l.dir.highWatermarks.Set(l.topic, l.partition, min(current.CheckpointedHighWatermark(), end))
	if offset, damaged := current.FirstDamagedOffset(); damaged {
		l.dir.damage.Set(l.topic, l.partition, offset)
	}
	err := l.sealFuture(start, end, producers, epochs)
	l.dir.forget(topicPartition{l.topic, l.partition}, l) // the log is no longer among the open logs
	if err != nil {
		return fmt.Errorf("seal %s: %w", l.path, err)
	}
	return nil
}

// sealFuture closes the future log and makes its files durable. start and end are the offsets of the current log.
// producers and epochs are the contents of a producer snapshot and of leader-epoch-checkpoint.
func (l *Log) sealFuture(start, end int64, producers, epochs []byte) error {
	// 1. Close the log.
	unsynced, err := l.closeFuture(start)
	if err != nil {
		return err
	}
	// 2. The copy must end where the current log does. The exception is an empty current log, if the copy has no segments:
	// the copy then takes its end offset from the log start offset when it is opened again.
	bothEmpty := start == end && len(l.segments) == 0
	if got := l.end.Load(); got != end && !bothEmpty {
		return fmt.Errorf("the future log ends at offset %d, but the current log at %d", got, end)
	}
	// 3. Sync the files that closing has changed, write the current log's producers and epochs, and sync the directory.
	const flush = true
	disk := l.dir.disk
	for _, path := range unsynced {
		if err := syncFiles(disk, path+logSuffix, path+offsetSuffix, path+timeSuffix); err != nil {
			return err
		}
	}
	if err := vfs.Replace(disk, l.files.snapshotPath(end), producers, flush); err != nil {
		return err
	}
	l.epochFile.mu.Lock() // a checkpoint may be writing the same file
	err = vfs.Replace(disk, l.files.epochPath(), epochs, flush)
	l.epochFile.mu.Unlock()
	if err != nil {
		return err
	}
	if err := vfs.SyncFile(disk, l.files.metadataPath()); err != nil {
		return err
	}
	if err := vfs.SyncDir(disk, l.path); err != nil {
		return err
	}
	// 4. Everything is on disk, so move the recovery point to the end, and write the checkpoint files of the log dir.
	l.markClosedCleanly()
	l.dir.startOffsets.Set(l.topic, l.partition, start)
	for _, c := range l.dir.checkpoints() {
		if err := c.Write(); err != nil {
			return err
		}
	}
	return vfs.SyncDir(disk, l.dir.opts.Path)
}

// closeFuture closes the future log with all its batches on disk, and raises its log start offset to start. It closes the log
// even after an error. unsynced has the paths, without a suffix, of the segments that were not sealed. Closing truncates their
// files and writes their indexes, so the caller must sync them again.
func (l *Log) closeFuture(start int64) (unsynced []string, err error) {
	// Refuse appends, and wait until all batches are in the segment files and the file worker has finished its jobs.
	l.beginClose()
	err = l.write.drain()
	l.dir.fileWorker.Drain()
	if l.start.Load() < start { // take over the log start offset of the current log
		l.start.Store(start)
	}
	for _, s := range l.segments {
		if !s.sealed() {
			unsynced = append(unsynced, s.path)
		}
	}
	// Sync before closing, because the journal, the log dir's write-ahead log, discards the data of a closed log.
	for _, path := range unsynced {
		err = errors.Join(err, syncFiles(l.dir.disk, path+logSuffix))
	}
	return unsynced, errors.Join(err, l.close(), l.dir.offline())
}

// Promote durably renames the directory of a sealed future log from futureName to the partition's name, so that OpenLog
// opens it. A directory that already has the partition's name is set aside under another name. After an error or a crash, call
// Promote again.
//
// If the process is out of file descriptors, Promote waits for one. If the disk is full, it uses the log dir's reserved space.
func (d *Dir) Promote(futureName, topic string, partition int32) error {
	// A deleted log with the partition's name may still have data in the journal, the log dir's write-ahead log. Wait until
	// that data is gone, because after a crash it would be replayed into this log.
	d.AwaitName(topic, partition)
	return d.retryOnEMFILE(func() error {
		return d.space.RetryWithReserve(func() error { return d.promote(futureName, topic, partition) })
	})
}

// promote is one attempt of Promote. Each step can be repeated.
func (d *Dir) promote(futureName, topic string, partition int32) error {
	path := d.logPath(topicPartition{topic, partition})
	from := filepath.Join(d.opts.Path, futureName)
	if _, err := os.Lstat(from); errors.Is(err, os.ErrNotExist) {
		if _, err := os.Lstat(path); err == nil { // an earlier call has done the rename
			return d.forgetFuture(futureName, partition)
		}
	}
	// Copy the checkpoint entries to the partition's name. Those under the future log's name are removed only after the
	// rename. So after a crash, the entries exist under whichever name the directory has.
	for _, c := range d.checkpoints() {
		if o, ok := c.Get(futureName, partition); ok {
			c.Set(topic, partition, o)
		} else {
			c.Remove(topic, partition) // any such entry is about another log
		}
		if err := c.Write(); err != nil {
			return err
		}
	}
	// Drop what the last clean shutdown and the journal replay have recorded under the partition's name. It is about another log.
	d.manifest.take(topicPartition{topic, partition})
	d.replayed.forget(filepath.Base(path))
	if _, err := os.Lstat(path); err == nil {
		aside := d.orphanPath(filepath.Base(path))
		d.log.Warn("set aside a directory that has the name of a moved replica", "dir", aside)
		if err := d.disk.Rename(path, aside); err != nil {
			return fmt.Errorf("set aside %s: %w", path, err)
		}
	}
	if err := d.disk.Rename(from, path); err != nil {
		return fmt.Errorf("promote future log: %w", err)
	}
	return d.forgetFuture(futureName, partition)
}

// forgetFuture is the last step of Promote. It makes the rename durable, and removes the checkpoint entries under the
// future log's name.
func (d *Dir) forgetFuture(futureName string, partition int32) error {
	if err := vfs.SyncDir(d.disk, d.opts.Path); err != nil {
		return err
	}
	d.removeCheckpointEntries(futureName, partition)
	return nil
}

// TopicIDOf returns the topic ID in the partition.metadata of the named directory, or zero if it cannot be read.
func (d *Dir) TopicIDOf(name string) [16]byte {
	id, _ := dirmeta.ReadTopicID(filepath.Join(d.opts.Path, name))
	return id
}

// Discard deletes the directory of a log that is not open: an abandoned future log, or a log that was moved to another
// log dir.
func (d *Dir) Discard(name string) error {
	path := filepath.Join(d.opts.Path, name)
	renamedTo, err := d.renameDeletedDir(path)
	if err != nil {
		return fmt.Errorf("discard %s: %w", path, err)
	}
	if partition, ok := dirmeta.ParseFuture(name); ok {
		d.removeCheckpointEntries(name, partition)
	} else if topic, partition, ok := dirmeta.ParsePartition(name); ok {
		d.removeCheckpointEntries(topic, partition)
	}
	const noDelay = 0
	d.deleter.Schedule(noDelay, renamedTo)
	return vfs.SyncDir(d.disk, d.opts.Path)
}

// RecordedEnd returns the highest offset that the log dir has recorded as durable for a log that is not open, as its
// recovery point or in the file .millrace_ends. known is false if neither has an entry for the log.
func (d *Dir) RecordedEnd(topic string, partition int32) (offset int64, known bool) {
	recoveryPoint, hasPoint := d.recoveryPoints.Get(topic, partition)
	end, hasEnd := d.ends.Get(topic, partition)
	return max(recoveryPoint, end), hasPoint || hasEnd
}

// BelongsTo reports whether the named directory has the given topic ID. An ID that differs in only a few bytes matches
// too, because that means a corrupt partition.metadata rather than another topic.
func (d *Dir) BelongsTo(name string, id [16]byte) bool {
	found := d.TopicIDOf(name)
	return found == id || dirmeta.CorruptTopicID(found, id)
}
