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
	"sync"
	"time"

	"millrace/segment/dirmeta"
	"millrace/segment/vfs"
)

// A log is deleted in three steps. It is closed, its directory is renamed to a name that marks it as deleted, and the
// log dir's deleter removes that directory later, in the background. The rename frees the partition's name for a re-created
// topic, so nothing may use the old log's paths after it.
//
// The log dir also knows a log by its name in three places, and none of them may apply to the next log of that name:
//
//   - The checkpoint files hold offsets of each log, such as its recovery point.
//   - The journal is a write-ahead log that all logs of the log dir share. It is replayed into them at the next start.
//   - The manifest describes the logs as they were at the last clean shutdown.
//
// The second half of this file cleans up after a restart. It deals with directories that the cluster's metadata does not
// know (Orphans), and with checkpoint entries that have no directory (ForgetGone).

// Delete removes the log from its log dir. Its directory is renamed, and deleted after file.delete.delay.ms or at the
// next start. Append and Read return ErrClosed from now on, but ranges that were already returned stay valid. When
// Delete returns nil, the partition's name is durably free.
func (l *Log) Delete() error { return DeleteLogs([]*Log{l})[0] }

// DeleteLogs deletes many logs and returns one error, or nil, for each. It syncs each log dir only once, because all
// other metadata changes wait while a topic with thousands of partitions is deleted.
func DeleteLogs(logs []*Log) []error { return BeginDelete(logs)() }

// BeginDelete is the first half of DeleteLogs. It closes the logs without waiting for anything, which wakes the goroutines
// that are blocked in their methods. The caller must then call finish, which does the rest.
func BeginDelete(logs []*Log) (finish func() []error) {
	errs := make([]error, len(logs))
	byDir := map[*Dir][]*deletion{}
	for i, l := range logs {
		if errs[i] = l.beginDelete(); errs[i] == nil {
			byDir[l.dir] = append(byDir[l.dir], &deletion{log: l, err: &errs[i]})
		}
	}
	return func() []error {
		var wg sync.WaitGroup
		for d, list := range byDir {
			wg.Go(func() { d.finishDeletions(list) })
		}
		wg.Wait()
		return errs
	}
}

// deletion is a log being deleted.
type deletion struct {
	log       *Log
	renamedTo string // new path of its directory; empty if it has none
	err       *error // the log's element in the result of DeleteLogs
}

// finishDeletions deletes logs of this log dir that BeginDelete has closed. It stores each result in *deletion.err.
func (d *Dir) finishDeletions(list []*deletion) {
	// Wait until nothing writes to the logs. That includes the log dir's background jobs (fileWorker): one that still ran
	// when the names became free could touch the files of a re-created partition.
	for _, x := range list {
		x.awaitQuiescent()
	}
	d.fileWorker.Drain()
	// Rename the directories, and free the names. Each rename is tracked, so that a hung disk is detected as a stall.
	for _, x := range list {
		endTracking := d.stalls.track()
		x.renamedTo, *x.err = x.releaseAndRename()
		endTracking()
		if *x.err != nil {
			*x.err = fmt.Errorf("delete log: %w", *x.err)
		}
		d.forget(topicPartition{x.log.topic, x.log.partition}, x.log)
	}
	d.noteDeletedInJournal(list) // a new log of the same name must wait until the journal has no data of the old one

	// Nothing more is to be done for the logs whose rename has failed, and for those that have nothing on disk.
	list = slices.DeleteFunc(list, func(x *deletion) bool {
		// A log without a directory has left nothing on disk, unless it starts above offset 0. That happens if its
		// directory was removed from outside: the log then starts where the lost records ended, and has entries in the
		// checkpoint files.
		nothingOnDisk := x.renamedTo == "" && x.log.LogStartOffset() == 0
		return *x.err != nil || nothingOnDisk
	})
	if len(list) == 0 {
		return
	}
	d.persistDeletions(list)
}

// persistDeletions makes the renames of the logs durable, removes their checkpoint entries, and hands their directories
// to the deleter. It stores the result in *deletion.err of each.
func (d *Dir) persistDeletions(list []*deletion) {
	for _, x := range list {
		d.removeCheckpointEntries(x.log.topic, x.log.partition)
	}
	endTracking := d.stalls.track()
	defer endTracking()
	err := vfs.SyncDir(d.disk, d.opts.Path)
	if err == nil {
		err = d.RetryWithReserve(func() error {
			return errors.Join(d.damage.Write(), d.highWatermarks.Write(), d.ends.Write(), d.startOffsets.Write(), d.recoveryPoints.Write())
		})
	}
	// Delete the files even after an error. The error may be a full disk, and deleting them is what frees space.
	byDelay := map[time.Duration][]string{}
	for _, x := range list {
		*x.err = err
		delay := x.log.Config().deleteDelay()
		if x.renamedTo != "" {
			byDelay[delay] = append(byDelay[delay], x.renamedTo)
		}
	}
	for delay, paths := range byDelay {
		d.deleter.Schedule(delay, paths...)
	}
}

// beginDelete marks the log as closed. Its files stay open until releaseAndRename.
func (l *Log) beginDelete() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lifecycle.closed() {
		return ErrClosed
	}
	l.setLifecycle(logClosed)
	l.changed.Broadcast() // blocked callers see that the log is closed, and return
	return nil
}

// awaitQuiescent waits until only jobs of the file worker can still change the closed log.
func (x *deletion) awaitQuiescent() {
	l := x.log
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.truncating() { // on a closed log, the truncation fails or finishes soon
		l.changed.Wait()
	}
	l.awaitWritesInFlight()
	l.changed.Broadcast() // nothing was changed here; other waiters merely check their conditions again
}

// releaseAndRename releases the files and memory of a closed log, and renames its directory. renamedTo is empty if
// there is no directory or the rename failed.
func (x *deletion) releaseAndRename() (renamedTo string, err error) {
	l := x.log
	l.mu.Lock()
	segments := l.segments
	l.mu.Unlock()
	// Keep readers from opening the segments' files by path, which may soon belong to another log.
	for _, s := range segments {
		s.openMu.Lock()
		s.logDeleted = true
		s.openMu.Unlock()
	}
	// These two locks wait for a write of the leader epochs or a transaction index, and keep new ones out during the rename.
	l.epochFile.mu.Lock()
	defer l.epochFile.mu.Unlock()
	l.aborts.writeMu.Lock()
	defer l.aborts.writeMu.Unlock()
	l.mu.Lock()
	l.tail.drop() // releases the memory that holds the log's newest data
	for _, s := range segments {
		s.dropped = true // a read in progress sees that the segment is no longer part of the log
		s.closeOut()     // the descriptor for writing
		s.handle.Close() // the descriptor for reading
	}
	prepared := l.roller.takePrepared() // the file for the next segment, or nil
	hasNoDirectory := l.directory.absent()
	l.mu.Unlock()
	for _, s := range segments {
		s.forgetIndexes()
	}
	prepared.discard(l.dir.disk)
	if hasNoDirectory {
		return "", nil
	}
	return l.dir.renameDeletedDir(l.path)
}

// deleteDelay returns file.delete.delay.ms, capped to the longest Duration.
func (c LogConfig) deleteDelay() time.Duration {
	return time.Duration(min(c.FileDeleteDelayMs, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// renameDeletedDir renames a partition directory to mark it as deleted, and returns the new path.
func (d *Dir) renameDeletedDir(path string) (to string, err error) {
	to = filepath.Join(d.opts.Path, dirmeta.DeletedName(filepath.Base(path)))
	err = d.space.RetryWithReserve(func() error { return d.disk.Rename(path, to) })
	if vfs.IsNoSpace(err) {
		// The new name is longer and needs a disk block. Releasing the log dir's reserved space did not provide one. Free
		// space by removing the segments now, without the usual delay. If that fails, the second rename reports the error.
		d.files.AwaitClosed() // open files keep their space
		entries, _ := os.ReadDir(path)
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), logSuffix) && dirmeta.IsPartitionFile(e.Name()) {
				_ = d.disk.Remove(filepath.Join(path, e.Name()))
			}
		}
		err = d.disk.Rename(path, to)
	}
	if err != nil {
		return "", err
	}
	return to, nil
}

// orphanPath returns an unused path under which the named directory can be set aside.
func (d *Dir) orphanPath(name string) string {
	for nanos := d.opts.Now().UnixNano(); ; nanos++ {
		path := filepath.Join(d.opts.Path, dirmeta.OrphanName(name, nanos))
		if _, err := os.Lstat(path); err != nil {
			return path
		}
	}
}

// Orphans compares the directories of the log dir with the cluster's metadata. The first case that fits a directory applies:
//
//  1. It was marked as deleted before the last stop. It is deleted.
//  2. It is not a partition directory, its log is open, or isKnown finds its name and topic ID in the metadata. It stays.
//  3. isDeleted reports that its topic was deleted. It is deleted. Such a directory remains if the broker crashed, or the log
//     dir was offline, when the topic was deleted.
//  4. Otherwise it is an orphan, and is set aside: it is renamed but keeps its data, because the metadata may be what is wrong.
//
// Orphans returns the new paths of the orphans. The callbacks get a zero ID if the directory's partition.metadata is missing or
// corrupt. Orphans may be called before or after logs are opened.
func (d *Dir) Orphans(isKnown func(topic string, partition int32, id [16]byte) bool, isDeleted func(id [16]byte) bool) ([]string, error) {
	entries, err := os.ReadDir(d.opts.Path)
	if err != nil {
		return nil, fmt.Errorf("list log dir: %w", err)
	}
	var aside []string    // the new paths of the directories that were set aside
	var toDelete []string // the directories to delete
	leftovers := 0        // how many of those belong to deleted topics and had not been marked as deleted
	// Even after an error, the directories found so far are deleted, without a delay.
	defer func() { d.deleter.Schedule(0, d.dropReusedLinks(toDelete, entries)...) }()
	for _, e := range entries {
		if !vfs.IsDir(d.opts.Path, e) {
			continue
		}
		path := filepath.Join(d.opts.Path, e.Name())
		if dirmeta.IsDeleted(e.Name()) { // case 1
			toDelete = append(toDelete, path)
			continue
		}
		topic, partition, ok := dirmeta.ParsePartition(e.Name())
		if !ok || d.isOpen(topic, partition) { // case 2
			continue
		}
		id := d.topicIDOfDir(topic, partition, path)
		if isKnown(topic, partition, id) { // also case 2
			continue
		}
		// The directory is about to lose its name. The offsets that the journal's replay has recorded under that name must
		// not apply to the next log that has it.
		d.replayed.forget(e.Name())
		if isDeleted(id) { // case 3
			to, err := d.renameDeletedDir(path)
			if err != nil {
				return aside, fmt.Errorf("delete log of a deleted topic: %w", err)
			}
			d.removeCheckpointEntries(topic, partition)
			d.manifest.take(topicPartition{topic, partition})
			toDelete = append(toDelete, to)
			leftovers++
			continue
		}
		to, err := d.SetAside(e.Name()) // case 4
		if vfs.IsNoSpace(err) {
			d.log.Error("failed to set aside a partition directory that is not in the metadata; will retry at the next start", "dir", path, "err", err)
			continue
		}
		if err != nil {
			return aside, err
		}
		aside = append(aside, to)
	}
	if leftovers > 0 {
		d.log.Info("removing leftover partitions of deleted topics", "dir", d.opts.Path, "partitions", leftovers)
	}
	if len(aside)+leftovers == 0 {
		return nil, nil
	}
	d.saveRecoveryPoints() // the entries of the renamed directories were removed only in memory
	return aside, vfs.SyncDir(d.disk, d.opts.Path)
}

// topicIDOfDir returns the topic ID of the partition directory at path: from the manifest, or else from partition.metadata.
func (d *Dir) topicIDOfDir(topic string, partition int32, path string) [16]byte {
	id, ok := d.manifest.topicID(topic, partition, path)
	if !ok {
		id, _ = dirmeta.ReadTopicID(path) // zero if the read fails
	}
	return id
}

// dropReusedLinks returns those of the deleted directories whose contents are safe to remove. entries lists the log dir.
// A deleted directory may be a symbolic link whose target has since been given to another partition. dropReusedLinks
// removes such a link without following it, and leaves it out of the result.
func (d *Dir) dropReusedLinks(deleted []string, entries []fs.DirEntry) []string {
	inUse := map[string]bool{}
	for _, e := range entries {
		if e.Type() == fs.ModeSymlink && !dirmeta.IsDeleted(e.Name()) {
			if target, ok := vfs.LinkedDir(filepath.Join(d.opts.Path, e.Name())); ok {
				inUse[target] = true
			}
		}
	}
	return slices.DeleteFunc(deleted, func(path string) bool {
		target, ok := vfs.LinkedDir(path)
		reused := ok && inUse[target]
		if reused {
			_ = d.disk.Remove(path) // after a failure, the next start finds the link again
		}
		return reused
	})
}

// ForgetGone removes the checkpoint entries of logs that are not open and have no directory. Such entries remain if the
// broker crashed just after a log was deleted or moved. Call it when all logs are open and none is being moved.
func (d *Dir) ForgetGone() {
	for _, c := range d.checkpoints() {
		for _, tp := range c.Keys() {
			if d.isOpen(tp.Topic, tp.Partition) || isJournalKey(tp.Topic) { // the file of end offsets also lists journal files
				continue
			}
			path := d.logPath(topicPartition{tp.Topic, tp.Partition})
			// A future log is one that is being copied from another log dir. Its entry has the directory name as the topic.
			if _, future := dirmeta.ParseFuture(tp.Topic); future {
				path = filepath.Join(d.opts.Path, tp.Topic)
			}
			if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
				c.Remove(tp.Topic, tp.Partition)
			}
		}
	}
}

// SetAside renames a partition directory that is not open and not in the metadata, and returns its new path. It does not
// sync the log dir. If a new directory with the old name is created, the sync of that directory's entry covers the rename
// too.
func (d *Dir) SetAside(name string) (to string, err error) {
	path := filepath.Join(d.opts.Path, name)
	to = d.orphanPath(name)
	if err := d.space.RetryWithReserve(func() error { return d.disk.Rename(path, to) }); err != nil {
		return "", fmt.Errorf("set aside orphan partition directory: %w", err)
	}
	if topic, partition, ok := dirmeta.ParsePartition(name); ok {
		// If these entries stayed, recovery would conclude that the next log of that name has lost records.
		d.recoveryPoints.Remove(topic, partition)
		d.ends.Remove(topic, partition)
	}
	d.log.Warn("set aside a partition directory that is not in the metadata", "dir", to)
	return to, nil
}

// isOpen reports whether the log is open or being opened.
func (d *Dir) isOpen(topic string, partition int32) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, taken := d.logs[topicPartition{topic, partition}]
	return taken
}

// NamesPartition reports whether name is the name of a partition directory, TOPIC-N.
func NamesPartition(name string) bool {
	_, _, ok := dirmeta.ParsePartition(name)
	return ok
}
