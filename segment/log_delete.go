package segment

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"millrace/segment/vfs"
)

// Suffixes of partition directories on their way out.
const (
	deleteDirSuffix = "-delete"
	orphanInfix     = ".orphan-"
)

// partitionFile matches the names of the files that Millrace or Kafka keep in a partition directory.
var partitionFile = regexp.MustCompile(`^(\d{20}\.|prepared\.\d+\.|leader-epoch-checkpoint|partition\.metadata)`)

// Delete takes the log out of the dir: its directory is renamed aside and removed after file.delete.delay.ms, or at
// the next start. Append and Read answer ErrClosed from now on; ranges handed out stay valid. When it returns nil
// the name is free, on the disk.
func (l *Log) Delete() error { return DeleteLogs([]*Log{l})[0] }

// DeleteLogs is Delete for many logs, and gives an error, or nil, for each. What waits for the disk is done once for all
// of a dir: a topic with thousands of partitions is deleted while every other change of the metadata waits.
func DeleteLogs(logs []*Log) []error {
	errs := make([]error, len(logs))
	of := map[*Dir][]*deletion{}
	for i, l := range logs {
		of[l.dir] = append(of[l.dir], &deletion{log: l, err: &errs[i]})
	}
	var wg sync.WaitGroup
	for d, list := range of {
		wg.Go(func() { d.delete(list) })
	}
	wg.Wait()
	return errs
}

// deletion is a log being deleted.
type deletion struct {
	log   *Log
	aside string // its directory's new name; empty: it has none
	err   *error
}

func (d *Dir) delete(list []*deletion) {
	// All are closed before one is waited for: their writes land meanwhile.
	list = slices.DeleteFunc(list, func(x *deletion) bool {
		*x.err = x.log.beginDelete()
		return *x.err != nil
	})
	for _, x := range list {
		x.log.awaitLanded()
	}
	// No job and no reader may be half way when the names become free: it would touch files of logs made anew under them.
	d.fileWorker.drain()
	for _, x := range list {
		if x.aside, *x.err = x.log.setAside(); *x.err != nil {
			*x.err = fmt.Errorf("delete log: %w", *x.err)
		}
		d.forget(topicPartition{x.log.topic, x.log.partition}, x.log)
	}
	d.noteDeletedInJournal(list)
	list = slices.DeleteFunc(list, func(x *deletion) bool { return x.aside == "" })
	if len(list) == 0 {
		return
	}
	for _, x := range list {
		for _, c := range d.checkpoints() {
			c.Remove(x.log.topic, x.log.partition)
		}
	}
	err := vfs.SyncDir(d.disk, d.opts.Path)
	if err == nil {
		err = d.space.RetryWithReserve(func() error { return errors.Join(d.startOffsets.Write(), d.recoveryPoints.Write()) })
	}
	// Whatever could not be written: on a full disk it is these files' space that is missing.
	doomed := map[time.Duration][]string{}
	for _, x := range list {
		*x.err = err
		delay := x.log.deleteDelay()
		doomed[delay] = append(doomed[delay], x.aside)
	}
	for delay, paths := range doomed {
		d.deleter.Schedule(delay, paths...)
	}
}

// beginDelete closes the log.
func (l *Log) beginDelete() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lifecycle.closed() {
		return ErrClosed
	}
	l.setLifecycle(logClosed)
	l.async.stopTimer()
	l.changed.Broadcast()
	return nil
}

// awaitLanded waits until nothing changes the closed log any more but jobs of the keeper.
func (l *Log) awaitLanded() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.truncating() { // it gives up, or is done soon
		l.changed.Wait()
	}
	l.awaitWritesInFlight()
	l.changed.Broadcast()
}

// setAside renames the log's directory and lets go of its files and memory. aside is empty if there is no directory, or if it
// could not be renamed.
func (l *Log) setAside() (aside string, err error) {
	l.mu.Lock()
	segments := l.segments
	l.mu.Unlock()
	for _, s := range segments {
		s.openMu.Lock()
		s.logDeleted = true
		s.openMu.Unlock()
	}
	l.epochFile.mu.Lock() // nor may a checkpoint that writes epochs
	defer l.epochFile.mu.Unlock()
	l.aborts.writeMu.Lock()
	defer l.aborts.writeMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tail.drop()
	for _, s := range l.segments {
		s.dropped = true
		s.closeOut()
		s.closeHandle()
		s.forgetIndexes()
	}
	if l.rollover.prepared != nil {
		l.rollover.prepared.discard(l.dir.disk)
		l.rollover.prepared = nil
	}
	if l.directory.absent() {
		return "", nil
	}
	// Last: files that are open keep their space.
	if aside, err = l.dir.renameAside(l.path); err != nil {
		aside = ""
	}
	return aside, err
}

func (l *Log) deleteDelay() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cfg.deleteDelay()
}

// deleteDelay is file.delete.delay.ms. The largest values are longer than a Duration.
func (c *LogConfig) deleteDelay() time.Duration {
	return time.Duration(min(c.FileDeleteDelayMs, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// renameAside gives a partition's directory the name of one that is being deleted. The longer name may take a block of a full
// disk.
func (d *Dir) renameAside(path string) (aside string, err error) {
	if aside, err = asideName(path); err != nil {
		return "", err
	}
	err = d.space.RetryWithReserve(func() error { return d.disk.Rename(path, aside) })
	if vfs.IsNoSpace(err) { // what is to go later makes the space for that
		entries, _ := os.ReadDir(path)
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), logSuffix) && partitionFile.MatchString(e.Name()) {
				_ = d.disk.Remove(filepath.Join(path, e.Name()))
			}
		}
		err = d.disk.Rename(path, aside)
	}
	return aside, err
}

// maxName is the longest file name, bytes. That of a partition's directory can be so long that nothing can be added.
const maxName = 255

// asideName is Kafka's name for a partition directory that is being deleted.
func asideName(path string) (string, error) {
	var id [16]byte
	if _, err := rand.Read(id[:]); err != nil {
		return "", err
	}
	dir, name := filepath.Split(path)
	suffix := "." + hex.EncodeToString(id[:]) + deleteDirSuffix
	if len(name)+len(suffix) > maxName {
		name = name[:maxName-len(suffix)]
	}
	return filepath.Join(dir, name+suffix), nil
}

// orphanName is a free name to set an orphan aside under: its own, cut if need be so that topic and partition can still
// be told, and the time.
func orphanName(path string, now time.Time) string {
	dir, name := filepath.Split(path)
	for at := now.UnixNano(); ; at++ {
		suffix := fmt.Sprintf("%s%d", orphanInfix, at)
		to := name + suffix
		if over := len(to) - maxName; over > 0 {
			i := strings.LastIndexByte(name, '-')
			to = name[:i-over] + name[i:] + suffix
		}
		to = filepath.Join(dir, to)
		if _, err := os.Lstat(to); err != nil {
			return to
		}
	}
}

// Orphans looks for partition directories that the metadata does not know, by name and topic id, and renames them
// aside: data is never deleted because something else is missing. It returns their new paths. known is asked with zeros
// where a directory does not say which topic id it belongs to, which damage can cause. Removed are directories that
// were deleted before the last stop, and those of which deleted says that their topic was: a crash came before they were
// renamed, or the dir was offline. Call it before or after opening logs; open ones are never orphans.
func (d *Dir) Orphans(known func(topic string, partition int32, id [16]byte) bool, deleted func(id [16]byte) bool) ([]string, error) {
	entries, err := os.ReadDir(d.opts.Path)
	if err != nil {
		return nil, fmt.Errorf("list log dir: %w", err)
	}
	var aside, gone []string
	late := 0 // directories of deleted topics
	defer func() { d.deleter.Schedule(0, d.dropReusedLinks(gone, entries)...) }()
	for _, e := range entries {
		if !vfs.IsDir(d.opts.Path, e) {
			continue
		}
		path := filepath.Join(d.opts.Path, e.Name())
		if isDeletedDir(e.Name()) {
			gone = append(gone, path)
			continue
		}
		topic, partition, ok := parsePartitionDir(e.Name())
		if !ok || d.isOpen(topic, partition) {
			continue
		}
		id, ok := d.manifest.topicID(topic, partition, path)
		if !ok {
			id, _ = readTopicID(path)
		}
		if known(topic, partition, id) {
			continue
		}
		d.replayed.forget(e.Name())
		if deleted(id) {
			to, err := d.renameAside(path)
			if err != nil {
				return aside, fmt.Errorf("delete log of a deleted topic: %w", err)
			}
			for _, c := range d.checkpoints() {
				c.Remove(topic, partition)
			}
			d.manifest.forget(topicPartition{topic, partition})
			gone = append(gone, to)
			late++
			continue
		}
		to, err := d.SetAside(e.Name())
		if vfs.IsNoSpace(err) {
			d.log.Error("partition directory unknown to the metadata keeps its name until the next start", "dir", path, "err", err)
			continue
		}
		if err != nil {
			return aside, err
		}
		aside = append(aside, to)
	}
	if late > 0 {
		d.log.Info("removing partitions that were left of deleted topics", "dir", d.opts.Path, "partitions", late)
	}
	if len(aside)+late == 0 {
		return nil, nil
	}
	d.saveRecoveryPoints()
	return aside, vfs.SyncDir(d.disk, d.opts.Path)
}

// isDeletedDir reports whether name marks a directory of a log dir as deleted.
func isDeletedDir(name string) bool {
	return strings.HasSuffix(name, deleteDirSuffix) && strings.Contains(name, ".")
}

// dropReusedLinks takes the paths of deleted directories and the entries of the log dir. A deleted directory may be a
// symbolic link whose target has since been given to another partition. dropReusedLinks removes such links without
// following them, and returns the other paths.
func (d *Dir) dropReusedLinks(deleted []string, entries []fs.DirEntry) []string {
	inUse := map[string]bool{}
	for _, e := range entries {
		if e.Type() == fs.ModeSymlink && !isDeletedDir(e.Name()) {
			if target, ok := vfs.LinkedDir(filepath.Join(d.opts.Path, e.Name())); ok {
				inUse[target] = true
			}
		}
	}
	return slices.DeleteFunc(deleted, func(path string) bool {
		target, ok := vfs.LinkedDir(path)
		if ok && inUse[target] {
			_ = d.disk.Remove(path)
		}
		return ok && inUse[target]
	})
}

// ForgetGone removes from the checkpoints what they say of logs that are neither open nor have a directory: they were deleted, or
// moved to another dir, and a crash came before that was written. Call it when all logs of the dir are open, and none is being moved.
func (d *Dir) ForgetGone() {
	for _, c := range d.checkpoints() {
		for _, tp := range c.Keys() {
			if d.isOpen(tp.Topic, tp.Partition) {
				continue
			}
			path := d.logPath(topicPartition{tp.Topic, tp.Partition})
			if futureDir.MatchString(tp.Topic) {
				path = filepath.Join(d.opts.Path, tp.Topic) // a replica that is to be moved goes by the name of its directory
			}
			if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
				c.Remove(tp.Topic, tp.Partition)
			}
		}
	}
}

// SetAside renames a partition's directory that is not open and that the metadata do not know, and says to what. It is on the
// disk at the latest when what gets the name is.
func (d *Dir) SetAside(name string) (to string, err error) {
	path := filepath.Join(d.opts.Path, name)
	to = orphanName(path, d.opts.Now())
	if err := d.space.RetryWithReserve(func() error { return d.disk.Rename(path, to) }); err != nil {
		return "", fmt.Errorf("set orphan aside: %w", err)
	}
	if topic, partition, ok := parsePartitionDir(name); ok {
		d.recoveryPoints.Remove(topic, partition) // the next log of that name has lost nothing
	}
	d.log.Warn("partition directory unknown to the metadata, set aside", "dir", to)
	return to, nil
}

func (d *Dir) isOpen(topic string, partition int32) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, taken := d.logs[topicPartition{topic, partition}]
	return taken
}

// NamesPartition says that a directory of that name in a log dir is taken for one of a partition.
func NamesPartition(name string) bool {
	_, _, ok := parsePartitionDir(name)
	return ok
}

// parsePartitionDir splits TOPIC-PARTITION.
func parsePartitionDir(name string) (topic string, partition int32, ok bool) {
	i := strings.LastIndexByte(name, '-')
	if i <= 0 || strings.Contains(name, orphanInfix) {
		return "", 0, false
	}
	p, err := strconv.ParseInt(name[i+1:], 10, 32)
	if err != nil || p < 0 || strconv.FormatInt(p, 10) != name[i+1:] {
		return "", 0, false
	}
	return name[:i], int32(p), true
}
