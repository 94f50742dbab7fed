package segment

import (
	"errors"
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"

	"millrace/segment/space"
	"millrace/segment/vfs"
)

// rolloverState is what a log needs to decide when to roll, and the file that it rolls to. Guarded by Log.mu.
type rolloverState struct {
	lastAppendMs int64         // when the last batch was appended, or the active segment was opened
	jitterMs     int64         // subtracted from segment.ms; drawn anew for each segment
	prepared     *preparedFile // the next segment's file, or nil
	preparing    bool          // the file worker is creating that file
}

// Steps in which a segment file is allocated, so that thousands of small partitions do not eat the disk and a
// busy one seldom asks.
const (
	firstStep = 1 << 20
	lastStep  = 64 << 20
	// leastStep is what a new file gets on a disk that has no firstStep left.
	leastStep = 16 << 10
)

// preparedFile is a segment file made ahead of need, under a temporary name.
type preparedFile struct {
	path      string
	out       *file // for writing
	read      *file
	allocated int64
}

func (p *preparedFile) discard(disk Disk) {
	p.out.Release()
	p.read.Release()
	_ = disk.Remove(p.path)
}

// allocateTo is the size a segment file of the given size should be extended to next so that it holds need bytes.
func allocateTo(allocated, need int64, c *LogConfig) int64 {
	limit := alignUp(int64(c.SegmentBytes), blockSize)
	next := allocated
	for next < need || next == allocated {
		switch {
		case c.Preallocate:
			next = limit
		case next < firstStep:
			next = firstStep
		case next < lastStep:
			next *= 2
		default:
			next += lastStep
		}
		if next >= limit {
			next = limit
			break
		}
	}
	return max(next, alignUp(need, blockSize))
}

// extend makes sure that need bytes of the segment are allocated. Usually the keeper has done it already.
func (l *Log) extend(seg *segment, need int64) error {
	if need = alignUp(need, blockSize); need <= seg.allocated {
		return nil
	}
	to, err := l.dir.space.Allocate(seg.out.fd, seg.allocated, allocateTo(seg.allocated, need, &l.cfg), need, l.cfg.SpacePriority)
	if err != nil {
		return l.allocationFailed(seg.path+logSuffix, seg.allocated, err)
	}
	seg.allocated = to
	return nil
}

// allocationFailed turns a full disk into ErrNoSpace, and has housekeeping make space.
func (l *Log) allocationFailed(path string, at int64, err error) error {
	if vfs.IsNoSpace(err) {
		l.dir.stats.noSpace.Add(1)
		l.dir.space.NoteFull()
		return fmt.Errorf("%w: allocate %s at %d", ErrNoSpace, path, at)
	}
	return fmt.Errorf("allocate %s at %d: %w", path, at, err)
}

// extendAhead asks the keeper for the next step, or for the next segment's file, before they are needed.
func (l *Log) extendAhead(seg *segment) {
	ahead := min(seg.allocated/2, lastStep/2)
	if seg.size < seg.allocated-ahead {
		return
	}
	if seg.allocated < int64(l.cfg.SegmentBytes) {
		if !seg.extending {
			seg.extending = true
			l.dir.fileWorker.submitUrgent(func() { l.extendStep(seg) })
		}
	} else if l.rollover.prepared == nil && !l.rollover.preparing && !l.dir.openLogs.many() {
		l.rollover.preparing = true
		l.dir.fileWorker.submitUrgent(l.prepare)
	}
}

// extendStep is extendAhead's work, on the keeper. A full disk is left for Append to find.
func (l *Log) extendStep(seg *segment) {
	l.mu.Lock()
	from, cfg := seg.allocated, l.cfg
	cfg.SpacePriority = space.Data // the reserve is not for what is not needed yet
	to := allocateTo(from, seg.size, &cfg)
	out := seg.retainOut()
	if seg.rolled() || !l.canModify() || to <= from || out == nil {
		seg.extending = false
		l.mu.Unlock()
		if out != nil {
			out.Release()
		}
		return
	}
	l.mu.Unlock()
	err := error(unix.ENOSPC)
	if l.dir.space.HasRoom(to - from) {
		to, err = l.dir.space.Allocate(out.fd, from, to, to, cfg.SpacePriority)
	}
	out.Release()
	l.mu.Lock()
	defer l.mu.Unlock()
	seg.extending = false
	if err == nil && !l.truncating() && seg.out == out {
		seg.allocated = max(seg.allocated, to)
	}
}

// prepare makes the file of the segment after the active one, on the keeper.
func (l *Log) prepare() {
	l.mu.Lock()
	cfg, path, skip := l.cfg, l.path, l.lifecycle.closed()
	l.mu.Unlock()
	cfg.SpacePriority = space.Data // as in extendStep
	var p *preparedFile
	if !skip {
		var err error
		if p, err = l.createFile(l.unnamedFile(path), &cfg); err != nil && !errors.Is(err, ErrNoSpace) {
			l.dir.log.Warn("next segment not prepared", "topic", l.topic, "partition", l.partition, "err", err)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rollover.preparing = false
	if l.lifecycle.closed() && p != nil {
		p.discard(l.dir.disk)
		return
	}
	l.rollover.prepared = p
}

// unnamedFile is a name in dir for a segment file, which a start removes: where there is no space for it the log goes on in the segment
// before, and a file that cannot be removed must not count as the next one.
func (l *Log) unnamedFile(dir string) string {
	return filepath.Join(dir, fmt.Sprintf("prepared.%d%s%s", l.dir.filesMade.Add(1), logSuffix, deletedSuffix))
}

// createFile makes a segment file with its first step allocated.
func (l *Log) createFile(path string, c *LogConfig) (*preparedFile, error) {
	flags := unix.O_RDWR | unix.O_CREAT | unix.O_TRUNC
	fd, err := l.dir.disk.Open(path, flags|l.dir.directFlag)
	if vfs.IsNoSpace(err) { // XFS makes no file when few blocks are left
		l.dir.space.NoteFull()
		if c.SpacePriority.UsesReserve() && l.dir.space.Release() {
			fd, err = l.dir.disk.Open(path, flags|l.dir.directFlag)
		}
	}
	if vfs.IsNoSpace(err) {
		return nil, l.allocationFailed(path, 0, err)
	}
	if err != nil {
		return nil, err
	}
	to, err := l.dir.space.Allocate(fd, 0, allocateTo(0, 1, c), leastStep, c.SpacePriority)
	if err != nil {
		unix.Close(fd)
		_ = l.dir.disk.Remove(path)
		return nil, l.allocationFailed(path, 0, err)
	}
	read, err := openFile(path, l.dir.files)
	if err != nil {
		unix.Close(fd)
		_ = l.dir.disk.Remove(path)
		return nil, err
	}
	return &preparedFile{path: path, out: newFile(fd, l.dir.files), read: read, allocated: to}, nil
}

// newActive starts a segment at the end offset. Its file gets its name and a durable directory entry by the keeper; the writer
// waits for that, the appender does not.
func (l *Log) newActive(now int64) (*segment, error) {
	if err := l.checkOpenLimit(); err != nil {
		return nil, err
	}
	if err := l.makeDirectory(); err != nil {
		return nil, err
	}
	if err := l.syncBeforeAppend(); err != nil {
		return nil, err
	}
	seg := newSegment(l.path, l.end.Load())
	p := l.rollover.prepared
	l.rollover.prepared = nil
	if p == nil {
		var err error
		path := l.unnamedFile(l.path)
		if len(l.segments) == 0 && seg.baseOffset == 0 {
			path = seg.path + logSuffix // there is nothing that could go on without it
		}
		if p, err = l.createFile(path, &l.cfg); err != nil {
			return nil, err
		}
	}
	seg.out, seg.allocated = p.out, p.allocated
	seg.handle.Store(p.read)
	seg.timesKnown = true
	seg.createdMs = now
	bytes := min(youngIndexBytes, maxIndexBytes(&l.cfg))
	if x, err := createIndexes(seg.path, "", seg.baseOffset, bytes); err == nil {
		seg.takeIndexes(x, bytes)
	} else {
		l.dir.log.Warn("index not created; reads scan until it is rebuilt", "file", seg.path, "err", err)
	}
	l.dir.files.add(seg)
	l.segments = append(l.segments, seg)
	l.drawJitter()
	l.dir.segmentCreator.add(pendingSegment{log: l, seg: seg, from: p.path})
	l.markOpen()
	l.dir.stats.segmentsCreated.Add(1)
	return seg, nil
}

// roll ends the active segment and starts the next one at the end offset.
func (l *Log) roll(now int64) error {
	old := l.active()
	if _, err := l.newActive(now); err != nil {
		return err
	}
	old.setState(segmentRolled)
	l.tail.close()
	l.tail.partial = nil
	l.endSegment(old)
	return nil
}

// rollAside is roll for who is no appender: event loops do not come to wait for it.
func (l *Log) rollAside(now int64) error {
	l.atFiles.Add(1)
	defer l.atFiles.Add(-1)
	return l.roll(now)
}

// rollIdle is roll for a log that rests, and goes on resting: the next segment is an empty file without indexes until
// it is appended to. On a full disk there is no space for more before the old one is deleted, and maybe nothing else to
// delete.
func (l *Log) rollIdle(old *segment, now int64) error {
	l.atFiles.Add(1)
	defer l.atFiles.Add(-1)
	if err := l.syncBeforeAppend(); err != nil {
		return err
	}
	out, err := l.dir.disk.Open(old.path+logSuffix, unix.O_RDWR) // it is sealed through it
	if err != nil {
		return err
	}
	next := newSegment(l.path, l.end.Load())
	err = l.dir.space.RetryWithReserve(func() error {
		fd, err := l.dir.disk.Open(next.path+logSuffix, unix.O_RDWR|unix.O_CREAT|unix.O_TRUNC)
		if err == nil {
			unix.Close(fd)
		}
		return err
	})
	if err != nil {
		unix.Close(out)
		return err
	}
	if x := old.indexes.Swap(nil); x != nil { // they are cut to size already
		x.offsets.Release()
		x.times.Release()
	}
	old.out = newFile(out, l.dir.files)
	old.setState(segmentRolled)
	next.state, next.timesKnown, next.createdMs = segmentIdle, true, now
	l.segments = append(l.segments, next)
	l.drawJitter()
	l.dir.segmentCreator.add(pendingSegment{log: l, seg: next, from: next.path + logSuffix})
	l.dir.stats.segmentsCreated.Add(1)
	l.endSegment(old)
	return nil
}

// endSegment has a segment that was rolled sealed, and the producers as they were at its end written.
func (l *Log) endSegment(old *segment) {
	l.checkpoint.bytesSinceSnapshot = 0
	snapshot, at := l.producers.AppendSnapshot(nil), l.end.Load()
	path := filepath.Join(l.path, baseName(at)+snapshotSuffix)
	l.dir.fileWorker.submit(func() { l.writeSnapshot(path, snapshot) })
	l.tail.park()
	l.sealWhenWritten(old)
	l.dir.stats.rolls.Add(1)
}

// activate opens the files of the last segment to append to it again, after a start or a rest. Its indexes are not being
// rebuilt. Under l.mu, which it does not give up.
func (l *Log) activate(seg *segment) error {
	if err := l.checkOpenLimit(); err != nil {
		return err
	}
	if err := l.syncBeforeAppend(); err != nil {
		return err
	}
	fd, err := l.dir.disk.Open(seg.path+logSuffix, unix.O_RDWR|l.dir.directFlag)
	if err != nil {
		return err
	}
	out := newFile(fd, l.dir.files)
	// Not the readers' handle: who opens that or the indexes holds openMu, and waits for l.mu.
	read, err := openFile(seg.path+logSuffix, l.dir.files)
	if err != nil {
		out.Release()
		return err
	}
	defer read.Release()
	var partial []byte
	if n := seg.size % l.dir.align; n > 0 {
		partial = make([]byte, n)
		if err := readFull(read.fd, partial, seg.size-n); err != nil {
			out.Release()
			return fmt.Errorf("%s: %w", seg.path, err)
		}
	}
	bytes := indexBytesFor(seg.mostEntries(&l.cfg), &l.cfg)
	err = l.dir.space.Admit(l.cfg.SpacePriority, func() error { return l.openForAppend(seg, bytes) })
	if vfs.IsNoSpace(err) && l.cfg.SpacePriority.UsesReserve() && l.dir.space.Release() {
		err = l.openForAppend(seg, bytes)
	}
	if err != nil {
		out.Release()
		if vfs.IsNoSpace(err) {
			return l.allocationFailed(seg.path, seg.size, err)
		}
		return err
	}
	seg.out = out
	seg.setState(segmentActive)
	l.tail.partial = partial
	l.markOpen()
	return nil
}
