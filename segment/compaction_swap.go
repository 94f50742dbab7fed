package segment

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"millrace/segment/vfs"
)

// How a segment takes the place of a group of others. B is the base offset of both; C that of another of the group.
//
//	1  B.index.cleaned -> B.index.swap, and so on, last B.log.cleaned -> B.log.swap       from here on it is done
//	2  C.* -> C.*.deleted; B.index -> B.index.deleted, and so on, last B.log -> B.log.deleted
//	3  B.log.swap -> B.log; then B.index.swap -> B.index, and so on
//
// The directory is synced after each step. What a crash leaves says how far it came: with B.log.cleaned nothing has
// happened, and all is removed; with B.log.swap a start does 2 and 3, as often as it takes; with neither, B.log is the new
// one, and indexes that still have .swap are its.
//
// In the process the new segment takes its place in the log between 1 and 2, with its file open. Who wants to open the
// files of one of them by name meanwhile waits for openMu, and who has an old one open goes on reading it.

// commitOrder is the order in which files are named .swap: the log decides.
var commitOrder = []string{txnSuffix, timeSuffix, offsetSuffix, logSuffix}

// Replace puts the segment in the place of its group. When it returns nil that is durable. ErrSegmentGone: the group is
// no longer in the log as it was, or the log no longer compacts; nothing has happened then, nor after ErrNoSpace. After
// other errors the dir may be offline. Blocking, while the disk is full as well, until ctx is done; the log's lock is held for microseconds.
func (c *Cleaned) Replace(ctx context.Context) error {
	defer c.Discard()
	if err := c.finish(); err != nil {
		return c.explained(err)
	}
	c.close()
	l := c.log
	l.awaitUnjournaled(c.group)
	if err := l.dir.SyncRecoveryPoints(); err != nil {
		return c.explained(err)
	}
	if !l.beginSwap(c.group) {
		return fmt.Errorf("replace %s: %w", c.seg.path, ErrSegmentGone)
	}
	defer l.endSwap()
	if err := c.commit(); err != nil {
		return c.explained(err)
	}
	if err := c.install(ctx); vfs.IsNoSpace(err) && l.isClosed() {
		return ErrClosed // deleted; while it is merely being closed the dir must not count as stopped cleanly
	} else if err != nil {
		err = fmt.Errorf("replace %s: %w", c.seg.path, err)
		l.dir.failSoon(err)
		return err
	}
	return nil
}

// awaitUnjournaled waits until the journal has nothing of the group any more: a start may write all of it to the segments
// again, if it cannot tell what is in them.
func (l *Log) awaitUnjournaled(group []Sealed) {
	for l.isJournaled(group) && !l.isClosing() && l.dir.offline() == nil {
		l.dir.checkpointer.recycle()
	}
}

func (l *Log) isJournaled(group []Sealed) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	live := l.dir.journal.Live()
	return slices.ContainsFunc(group, func(s Sealed) bool { return s.seg.journaled >= live })
}

// beginSwap keeps everybody else from changing the log's files. False: the group is not in the log any more, or the log is
// not to be compacted any more.
func (l *Log) beginSwap(group []Sealed) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.canMaintain() || l.compaction.swapping || l.compaction.pauses > 0 || !l.cfg.Compact || l.groupAt(group) < 0 {
		return false
	}
	if last := group[len(group)-1]; last.NextOffset > l.checkpoint.recoveryPoint {
		return false
	}
	l.compaction.swapping = true
	return true
}

func (l *Log) endSwap() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.compaction.swapping = false
	l.changed.Broadcast()
}

// groupAt is where the group begins in l.segments, -1 if it is not there as a whole. Under l.mu.
func (l *Log) groupAt(group []Sealed) int {
	i := l.segmentIndex(group[0].BaseOffset)
	if i+len(group) > len(l.segments) {
		return -1
	}
	for j, s := range group {
		if l.segments[i+j] != s.seg {
			return -1
		}
	}
	return i
}

// commit is step 1. After an error nothing has happened.
func (c *Cleaned) commit() error {
	disk, path := c.log.dir.disk, c.seg.path
	var done []string
	err := func() error {
		for _, suffix := range commitOrder {
			err := disk.Rename(path+suffix+cleanedSuffix, path+suffix+swapSuffix)
			if suffix == txnSuffix && errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				return err
			}
			done = append(done, suffix)
		}
		return vfs.SyncDir(disk, c.log.path)
	}()
	if err == nil {
		c.named = true
		return nil
	}
	for i := len(done) - 1; i >= 0; i-- {
		_ = disk.Remove(path + done[i] + swapSuffix)
	}
	return err
}

// install is steps 2 and 3, and the change in memory before them. There is no way back: an error takes the dir offline, so want
// of file descriptors or of a block for a name is none.
func (c *Cleaned) install(ctx context.Context) error {
	l, seg := c.log, c.seg
	var read *file
	err := l.dir.retryOnEMFILE(func() (err error) {
		read, err = openFile(seg.path+logSuffix+swapSuffix, l.dir.files)
		return err
	})
	if err != nil {
		return err
	}
	seg.handle.Store(read)
	seg.timesKnown = true
	l.markRecoveredSealed(seg)
	seg.openMu.Lock()
	defer seg.openMu.Unlock()
	for _, s := range c.group {
		s.seg.openMu.Lock()
	}
	l.mu.Lock()
	i := l.groupAt(c.group)
	segments := append([]*segment(nil), l.segments[:i]...)
	segments = append(segments, seg)
	l.segments = append(segments, l.segments[i+len(c.group):]...)
	for _, s := range c.group {
		s.seg.replaced.Store(true)
		s.seg.dropped = true
	}
	keep := l.checkpoint.snapshotPath
	delay := l.cfg.deleteDelay()
	l.mu.Unlock()
	for _, s := range c.group {
		s.seg.openMu.Unlock()
	}
	l.dir.files.add(seg)
	for _, s := range c.group {
		if x := s.seg.indexes.Swap(nil); x != nil {
			x.offsets.Release()
			x.times.Release()
		}
		s.seg.closeHandle()
	}
	first, rest, err := l.finishSwap(seg.path, c.group[1:], keep, func(f func() error) error { return l.insistently(ctx, f) })
	l.dir.deleter.Schedule(0, first...)
	l.dir.deleter.Schedule(delay, rest...)
	return err
}

// finishSwap does steps 2 and 3 with the files alone. It returns the ones to be removed: those of the segment that was at path,
// whose names the next compaction needs, and those of the others.
func (l *Log) finishSwap(path string, others []Sealed, keepSnapshot string, try func(func() error) error) (first, rest []string, err error) {
	disk := l.dir.disk
	for _, s := range others {
		renamed, err := l.dir.renameDeleted(s.seg.path, try)
		rest = append(rest, renamed...)
		if err != nil {
			return nil, rest, err
		}
		if snapshot := s.seg.path + snapshotSuffix; snapshot != keepSnapshot {
			_ = disk.Remove(snapshot) // or a later checkpoint does
		}
	}
	if first, err = l.dir.renameDeleted(path, try); err != nil {
		return first, rest, err
	}
	if err := try(func() error { return vfs.SyncDir(disk, l.path) }); err != nil {
		return first, rest, err
	}
	return first, rest, l.nameSwapped(path, try)
}

// insistently does f, half way through what cannot be undone, until there is space and a descriptor for it. Or until the log is being closed or
// ctx is done: the next start goes on with it then.
func (l *Log) insistently(ctx context.Context, f func() error) error {
	for {
		err := l.dir.retryOnEMFILE(func() error { return l.dir.space.RetryWithReserve(f) })
		if !vfs.IsNoSpace(err) || l.dir.offline() != nil || l.isClosing() {
			return err
		}
		l.dir.deleter.Expedite()
		if !pause(ctx.Done(), lookAgain) {
			return err
		}
	}
}

// nameSwapped is step 3.
func (l *Log) nameSwapped(path string, try func(func() error) error) error {
	disk := l.dir.disk
	for _, suffix := range []string{logSuffix, offsetSuffix, timeSuffix, txnSuffix} {
		err := try(func() error { return disk.Rename(path+suffix+swapSuffix, path+suffix) })
		if err != nil && !(suffix != logSuffix && errors.Is(err, fs.ErrNotExist)) {
			return err
		}
	}
	return try(func() error { return vfs.SyncDir(disk, l.path) })
}

// recoverSwaps finishes or undoes what a crash has interrupted, before segments are listed. It may be interrupted itself.
func (l *Log) recoverSwaps(names []string) error {
	have := map[string]bool{}
	for _, n := range names {
		have[n] = true
	}
	changed, disk := false, l.dir.disk
	for _, name := range names {
		stem, suffix := splitName(name)
		base, err := strconv.ParseInt(stem, 10, 64)
		if err != nil || base < 0 || stem != baseName(base) || !strings.HasSuffix(suffix, swapSuffix) {
			continue
		}
		path := filepath.Join(l.path, stem)
		switch kind := strings.TrimSuffix(suffix, swapSuffix); {
		case kind == logSuffix:
			if err := l.redoSwap(path, base, names); err != nil {
				return fmt.Errorf("finish replacing %s: %w", path, err)
			}
		case have[stem+logSuffix+swapSuffix]: // its log does both
		case have[stem+logSuffix+cleanedSuffix] || !have[stem+logSuffix]:
			if err := disk.Remove(filepath.Join(l.path, name)); err != nil {
				return err
			}
			changed = true
		default:
			if err := disk.Rename(filepath.Join(l.path, name), path+kind); err != nil {
				return err
			}
			changed = true
		}
	}
	if !changed {
		return nil
	}
	// Before the .cleaned files go: they say that the indexes were to be removed.
	return vfs.SyncDir(disk, l.path)
}

// redoSwap does steps 2 and 3 for the .log.swap of path.
func (l *Log) redoSwap(path string, base int64, names []string) error {
	next, err := l.endOf(path+logSuffix+swapSuffix, base)
	if err != nil {
		return err
	}
	l.dir.log.Info("a segment that compaction has made takes its place", "file", path+logSuffix, "base", base, "next", next)
	disk := l.dir.disk
	for _, name := range names {
		stem, suffix := splitName(name)
		at, err := strconv.ParseInt(stem, 10, 64)
		if err == nil && suffix == logSuffix && at > base && at < next {
			if err := removeSegmentFiles(disk, filepath.Join(l.path, stem)); err != nil {
				return err
			}
		}
	}
	for _, suffix := range []string{offsetSuffix, timeSuffix, txnSuffix} {
		if err := disk.Remove(path + suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := vfs.SyncDir(disk, l.path); err != nil {
		return err
	}
	return l.nameSwapped(path, l.dir.space.RetryWithReserve)
}

// endOf is one past the last offset in a segment file.
func (l *Log) endOf(path string, base int64) (int64, error) {
	fd, err := vfs.Open(path, unix.O_RDONLY|l.dir.directFlag)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return 0, fmt.Errorf("stat %s: %w", path, err)
	}
	s, err := newScanner(fd, st.Size)
	if err != nil {
		return 0, err
	}
	defer s.Close()
	for pos := int64(0); pos < st.Size; {
		b, err := s.BatchAt(pos, base, -1<<31, false)
		if err != nil {
			return 0, err
		}
		if b == nil {
			break // reading it says so
		}
		pos, base = pos+int64(b.Size()), b.NextOffset()
	}
	return base, nil
}
