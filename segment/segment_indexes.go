package segment

import (
	"errors"
	"io/fs"
	"math"

	"golang.org/x/sys/unix"

	"millrace/index"
	"millrace/segment/batch"
	"millrace/segment/vfs"
)

const (
	// inMemoryIndexBytes is the first size of an offset index, which has no file then: most segments of a node with thousands of partitions
	// never need more.
	inMemoryIndexBytes = 512
	// inMemorySegmentBytes is how large a segment gets before its indexes have files all the same: a start after a crash reads it from its beginning
	// without them.
	inMemorySegmentBytes = 1 << 20
	// firstIndexBytes is the first size with a file; it grows eightfold when half full.
	firstIndexBytes = 16 << 10
)

// takeIndexes makes x the segment's indexes and enters what waited. What finds no room goes on waiting, for larger ones.
func (s *segment) takeIndexes(x *indexes, bytes int) {
	for len(s.pendingEntries) > 0 && !x.full() {
		x.add(s.pendingEntries[0])
		s.pendingEntries = s.pendingEntries[1:]
	}
	if len(s.pendingEntries) == 0 {
		s.pendingEntries = nil
	}
	s.indexBytes = bytes
	s.growing, s.growAt = false, bytes/8/2
	s.indexes.Store(x)
}

// IndexStride is how many bytes of log lie at least between two index entries: a batch has one at most, whatever index.interval.bytes says.
func (c *LogConfig) IndexStride() int64 { return max(int64(c.IndexIntervalBytes), batch.HeaderSize) }

// maxIndexEntries is how many index entries the segment's batches can have.
func (s *segment) maxIndexEntries(c *LogConfig) int {
	return int(min(s.size/c.IndexStride(), s.nextOffset-s.baseOffset))
}

// indexBytesFor is the size of an offset index that has n entries: they fill half of it at most, unless it is as large as it
// may be.
func indexBytesFor(n int, c *LogConfig) int {
	bytes, most := firstIndexBytes, maxIndexBytes(c)
	for bytes < most && bytes/8/2 < n {
		bytes *= 8
	}
	return min(bytes, most)
}

// timeIndexBytes gives a time index as many entries as an offset index of the given size, and the one slot that it
// keeps free for sealing.
func timeIndexBytes(offsetIndexBytes int) int { return (offsetIndexBytes/8 + 1) * 12 }

// createIndexes makes the indexes of the segment at path, empty. state ends their names while they are on their way, else it
// is "". Small ones get their files when they are sealed.
func createIndexes(path, state string, base int64, bytes int) (*indexes, error) {
	if bytes <= inMemoryIndexBytes && state == "" {
		// Old files would pass for the new indexes until these are sealed.
		if err := removeIndexes(vfs.OS{}, path); err != nil {
			return nil, err
		}
		return newInMemoryIndexes(path, base, bytes), nil
	}
	offsets, err := index.CreateOffset(path+offsetSuffix+state, base, bytes)
	if err != nil {
		return nil, err
	}
	times, err := index.CreateTime(path+timeSuffix+state, base, timeIndexBytes(bytes))
	if err != nil {
		offsets.Forget()
		return nil, err
	}
	return &indexes{offsets, times}, nil
}

// removeIndexes removes the offset and the time index of the segment at path, if it has them.
func removeIndexes(disk Disk, path string) error {
	for _, suffix := range []string{offsetSuffix, timeSuffix} {
		if err := disk.Remove(path + suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// openIndexes opens the indexes of a segment for look-ups; it reads and checks them, and cuts them to size if the segment is
// sealed. One that rests may be appended to again meanwhile.
func openIndexes(path string, base int64, sealed bool) (*indexes, error) {
	openOffset, openTime := index.ViewOffset, index.ViewTime
	if sealed {
		openOffset, openTime = index.OpenOffset, index.OpenTime
	}
	offsets, err := openOffset(path+offsetSuffix, base)
	if err != nil {
		return nil, err
	}
	times, err := openTime(path+timeSuffix, base)
	if err != nil {
		offsets.Close()
		return nil, err
	}
	return &indexes{offsets, times}, nil
}

func reopenIndexes(path string, base int64, bytes int) (*indexes, error) {
	offsets, err := index.ReopenOffset(path+offsetSuffix, base, bytes)
	if err != nil {
		return nil, err
	}
	times, err := index.ReopenTime(path+timeSuffix, base, timeIndexBytes(bytes))
	if err != nil {
		offsets.Release() // not closed: that would cut the file, which an appender may have mapped
		return nil, err
	}
	return &indexes{offsets, times}, nil
}

// larger returns the same indexes with more room. x stays as it is, for look-ups, and without another entry.
func (x *indexes) larger(bytes int) (*indexes, error) {
	offsets, err := x.offsets.Larger(bytes)
	if err != nil {
		return nil, err
	}
	times, err := x.times.Larger(timeIndexBytes(bytes))
	if err != nil {
		offsets.Release() // as in reopenIndexes
		return nil, err
	}
	return &indexes{offsets, times}, nil
}

// staysInMemory says that indexes without files get none now, because what space is left is not for them.
func (l *Log) staysInMemory(x *indexes) bool {
	return x.offsets.InMemory() && x.times.InMemory() && l.dir.space.Released() && !l.opts.Config.SpacePriority.UsesReserve()
}

// growIndexes makes the indexes large enough for what they have and what waits, on the keeper. Entries appended meanwhile wait.
func (l *Log) growIndexes(seg *segment) {
	l.mu.Lock()
	x, entries := seg.indexes.Load(), seg.indexEntries()
	bytes := indexBytesFor(entries, &l.cfg)
	skip := x == nil || seg.idle() || seg.sealed() || seg.dropped || !l.canModify() || bytes <= seg.indexBytes
	seg.growing = !skip
	path := seg.path
	if skip {
		seg.growAt = 2 * entries
	}
	l.mu.Unlock()
	if skip {
		return
	}
	var larger *indexes
	err := l.dir.retryOnEMFILE(func() error {
		return l.dir.space.Admit(l.opts.Config.SpacePriority, func() (err error) {
			larger, err = x.larger(bytes)
			return err
		})
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		// Keep the old ones and try again later; once they are full, look-ups walk on from their last entry.
		l.dir.log.Warn("index not enlarged", "file", path, "err", err)
		seg.takeIndexes(x, seg.indexBytes)
		seg.growAt = 2 * entries
		return
	}
	seg.takeIndexes(larger, bytes)
	x.release()
}

// openIndexesForAppend opens the indexes of the segment at path for appending. It replaces unusable ones with empty
// ones, which only makes lookups slower.
func openIndexesForAppend(path string, base int64, bytes int) (*indexes, error) {
	x, err := reopenIndexes(path, base, bytes)
	if err != nil && !vfs.IsNoSpace(err) && !outOfFiles(err) {
		return createIndexes(path, "", base, bytes)
	}
	return x, err
}

// newInMemoryIndexes returns empty indexes that have no files until they are sealed or enlarged.
func newInMemoryIndexes(path string, base int64, bytes int) *indexes {
	return &indexes{
		index.NewOffset(path+offsetSuffix, base, bytes),
		index.NewTime(path+timeSuffix, base, timeIndexBytes(bytes)),
	}
}

// release unmaps the indexes until they are next used. x may be nil.
func (x *indexes) release() {
	if x != nil {
		x.offsets.Release()
		x.times.Release()
	}
}

// flushIndexes writes the buffered index entries of unsealed segments to their files, so that recovery after a crash
// can skip to the recovery point. The time index goes first: recovery relies on it to reach as far as the offset index.
func (l *Log) flushIndexes() error {
	var all []*indexes
	l.mu.Lock()
	for i := len(l.segments) - 1; i >= 0 && !l.segments[i].sealed(); i-- {
		if x := l.segments[i].indexes.Load(); x != nil {
			all = append(all, x)
		}
	}
	l.mu.Unlock()
	for _, x := range all {
		err := x.times.Flush()
		if err == nil {
			err = x.offsets.Flush()
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// indexesOf returns the segment's indexes, opened if it is sealed or rests and they are not yet. Nil: there are none, look-ups
// walk from the start of the segment.
func (l *Log) indexesOf(seg *segment, block bool) (*indexes, error) {
	if x := seg.indexes.Load(); x != nil {
		return x, nil
	}
	l.mu.Lock()
	sealed, usable := seg.sealed(), seg.sealed() || seg.idle()
	l.mu.Unlock()
	if !usable {
		return nil, nil
	}
	if !block {
		return nil, ErrWouldBlock
	}
	seg.openMu.Lock()
	defer seg.openMu.Unlock()
	if x := seg.indexes.Load(); x != nil {
		return x, nil
	}
	if err := seg.checkPathValid(); err != nil {
		return nil, err
	}
	x, err := openIndexes(seg.path, seg.baseOffset, sealed)
	if outOfFiles(err) { // says nothing about the index
		l.dir.reclaimFiles()
		return nil, err
	}
	if err == nil && l.lacksEntries(seg, x) {
		err = errors.New("it has no entries")
	}
	if err != nil {
		if !l.dir.space.Released() { // else it may be so at each look-up
			l.dir.log.Warn("index unusable, rebuilding it from the log", "file", seg.path, "err", err)
		}
		if x, err = l.repairIndexes(seg); errors.Is(err, unix.ENOSPC) {
			return nil, nil
		} else if err != nil {
			return nil, l.explainOpenError(seg, err)
		}
		return x, nil
	}
	return l.installIndexes(seg, x), nil
}

// installIndexes makes x the indexes of a segment that is not written, and returns those that are. seg.openMu is held.
func (l *Log) installIndexes(seg *segment, x *indexes) *indexes {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !seg.sealed() && !seg.idle() { // appended to again
		x.release()
		return seg.indexes.Load()
	}
	seg.indexes.Store(x)
	return x
}

// addIndexEntry enters the batch at pos into the sparse indexes if enough bytes have passed since the last entry, as
// Kafka does: the offset index gets the batch's last offset and first position, the time index the largest timestamp
// of the segment so far. It says whether larger indexes are to be asked for.
func (s *segment) addIndexEntry(last, pos int64, size int, intervalBytes int32) (grow bool) {
	grow = pos < inMemorySegmentBytes && pos+int64(size) >= inMemorySegmentBytes && s.indexBytes <= inMemoryIndexBytes && s.growAt < math.MaxInt && s.indexes.Load() != nil
	if s.bytesSinceIndex > int(intervalBytes) {
		e := indexEntry{last, uint32(pos), s.maxTimestamp, s.maxTimestampAt}
		x := s.indexes.Load()
		if x == nil || s.growing || x.full() {
			s.pendingEntries = append(s.pendingEntries, e)
		} else {
			x.add(e)
		}
		grow = grow || x != nil && s.indexEntries() > s.growAt
		s.bytesSinceIndex = 0
	}
	s.bytesSinceIndex += size
	return grow
}

// indexEntries is how many entries the segment's indexes have, or would have if there were room.
func (s *segment) indexEntries() int {
	n := len(s.pendingEntries)
	if x := s.indexes.Load(); x != nil {
		n += max(x.offsets.Entries(), x.times.Entries())
	}
	return n
}

// full says that an index has no room for another entry. The time index keeps a slot for the one that ends it.
func (x *indexes) full() bool { return x.offsets.Full() || x.times.Full() }

// add enters an entry. An index that cannot take it is merely sparser: look-ups start further back.
func (x *indexes) add(e indexEntry) {
	// The errors left are "full", which rolls the segment with the next batch, and a failed page.
	_ = x.offsets.Append(e.lastOffset, e.pos)
	if e.maxTs >= 0 {
		_ = x.times.Append(e.maxTs, e.maxTsAt)
	}
}

// full says that the segment has to roll because its indexes are full at their largest size.
func (s *segment) indexFull(c *LogConfig) bool {
	return s.indexEntries()*8 >= maxIndexBytes(c)
}

// maxIndexBytes is the size of the largest offset index a segment may need.
func maxIndexBytes(c *LogConfig) int {
	need := (int64(c.SegmentBytes)/c.IndexStride() + 2) * 8
	return int(max(min(need, int64(c.SegmentIndexBytes)), 8))
}
