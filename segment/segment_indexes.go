package segment

import (
	"errors"
	"io/fs"
	"math"

	"millrace/index"
	"millrace/segment/batch"
	"millrace/segment/vfs"
)

const (
	// inMemoryIndexBytes is the initial size of an offset index. An index of this size has no file, and most segments
	// of a node with thousands of partitions never need more.
	inMemoryIndexBytes = 512
	// inMemorySegmentBytes is the segment size at which indexes get files even if they have room. Without index files,
	// recovery reads the whole segment.
	inMemorySegmentBytes = 1 << 20
	// firstIndexBytes is the initial size of an offset index with a file. It grows eightfold when it is half full.
	firstIndexBytes = 16 << 10
)

// takeIndexes makes x the segment's indexes and adds the pending entries that fit. The others wait for larger indexes.
func (s *segment) takeIndexes(x *indexes, bytes int) {
	for len(s.pendingEntries) > 0 && !x.full() {
		x.add(s.pendingEntries[0])
		s.pendingEntries = s.pendingEntries[1:]
	}
	if len(s.pendingEntries) == 0 {
		s.pendingEntries = nil
	}
	s.indexBytes = bytes
	s.growing = false
	s.growAt = bytes / 8 / 2 // half full, at 8 bytes per entry
	s.indexes.Store(x)
}

// IndexStride returns the least number of log bytes between two index entries. A batch gets at most one entry, however
// small index.interval.bytes is.
func (c *LogConfig) IndexStride() int64 { return max(int64(c.IndexIntervalBytes), batch.HeaderSize) }

// maxIndexEntries returns an upper bound of the index entries for the segment's batches.
func (s *segment) maxIndexEntries(c *LogConfig) int {
	return int(min(s.size/c.IndexStride(), s.nextOffset-s.baseOffset))
}

// indexBytesFor returns the size of an offset index for n entries. The entries fill at most half of it, unless it has
// the maximum size.
func indexBytesFor(n int, c *LogConfig) int {
	bytes, most := firstIndexBytes, maxIndexBytes(c)
	for bytes < most && bytes/8/2 < n {
		bytes *= 8
	}
	return min(bytes, most)
}

// timeIndexBytes returns the size of a time index with as many entries as an offset index of the given size, plus the
// slot that is kept free for sealing.
func timeIndexBytes(offsetIndexBytes int) int { return (offsetIndexBytes/8 + 1) * 12 }

// createIndexes creates empty indexes for the segment at path. tempSuffix, which may be empty, is appended to the file
// names. Small indexes with final names stay in memory until they are sealed.
func createIndexes(path, tempSuffix string, base int64, bytes int) (*indexes, error) {
	if bytes <= inMemoryIndexBytes && tempSuffix == "" {
		// Old files would pass for the new indexes until these are sealed.
		if err := removeFiles(vfs.OS{}, path, offsetSuffix, timeSuffix); err != nil {
			return nil, err
		}
		return newInMemoryIndexes(path, base, bytes), nil
	}
	offsets, err := index.CreateOffset(path+offsetSuffix+tempSuffix, base, bytes)
	if err != nil {
		return nil, err
	}
	times, err := index.CreateTime(path+timeSuffix+tempSuffix, base, timeIndexBytes(bytes))
	if err != nil {
		offsets.Forget()
		return nil, err
	}
	return &indexes{offsets, times}, nil
}

// openIndexes opens and checks the indexes of a segment for lookups. It truncates them to size only if the segment is
// sealed, because an idle segment may be activated concurrently.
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
		offsets.Release() // Close would truncate the file, which an appender may be using
		return nil, err
	}
	return &indexes{offsets, times}, nil
}

// larger returns the same indexes with more room. Lookups in x still work, but x must get no more entries.
func (x *indexes) larger(seg *segment, bytes int) (*indexes, error) {
	if err := x.offsets.Persist(); err != nil {
		return nil, err
	}
	if err := x.times.Persist(); err != nil {
		return nil, err
	}
	return reopenIndexes(seg.path, seg.baseOffset, bytes)
}

// growIndexes enlarges the indexes for their current and pending entries. It runs on the file worker. Entries that are
// added meanwhile stay pending.
func (l *Log) growIndexes(seg *segment) {
	l.mu.Lock()
	x, entries := seg.indexes.Load(), seg.indexEntries()
	bytes := indexBytesFor(entries, &l.cfg)
	skip := x == nil || seg.idle() || seg.sealed() || seg.dropped || !l.canModify() || bytes <= seg.indexBytes
	seg.growing = !skip
	if skip {
		seg.growAt = 2 * entries
	}
	l.mu.Unlock()
	if skip {
		return
	}
	var larger *indexes
	err := l.dir.retryOnEMFILE(func() error {
		return l.dir.space.Admit(l.files.priority, func() (err error) {
			larger, err = x.larger(seg, bytes)
			return err
		})
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		// Keep the old indexes and retry later. Once they are full, lookups scan from their last entry.
		l.dir.log.Warn("failed to enlarge an index; lookups scan more of the log", "file", seg.path, "err", err)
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
	if err != nil && !vfs.IsNoSpace(err) && !vfs.IsOutOfFiles(err) {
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

// indexesOf returns the segment's indexes, and opens those of a sealed or idle segment if necessary. If it returns nil
// there are none, and lookups scan from the start of the segment.
func (l *Log) indexesOf(seg *segment, block bool) (*indexes, error) {
	if x := seg.indexes.Load(); x != nil {
		return x, nil
	}
	l.mu.Lock()
	sealed := seg.sealed()
	usable := sealed || seg.idle()
	l.mu.Unlock()
	if !usable {
		return nil, nil
	}
	if !block {
		return nil, ErrWouldBlock
	}
	x, err := l.loadIndexes(seg, sealed)
	l.integrity.checkFilesAfter(err)
	if isPersistent(err) && seg.openFailure.Load() != nil {
		return nil, nil // a lookup meets the corrupt range
	}
	return x, err
}

// loadIndexes opens the indexes of a sealed or idle segment, or else rebuilds them. It returns nil if they cannot be built.
func (l *Log) loadIndexes(seg *segment, sealed bool) (*indexes, error) {
	seg.openMu.Lock()
	defer seg.openMu.Unlock()
	if x := seg.indexes.Load(); x != nil {
		return x, nil
	}
	if err := seg.checkPathValid(); err != nil {
		return nil, err
	}
	x, err := openIndexes(seg.path, seg.baseOffset, sealed)
	if vfs.IsOutOfFiles(err) { // the index may be fine
		l.dir.reclaimFiles()
		return nil, err
	}
	if err == nil && l.lacksEntries(seg, x) {
		err = errors.New("index has no entries")
	}
	if err != nil && seg.openFailure.Load() != nil {
		return nil, nil
	}
	if err != nil {
		if !l.dir.space.Released() { // on a full disk this could repeat for every lookup
			l.dir.log.Warn("index is unusable; rebuilding it from the log", "file", seg.path, "err", err)
		}
		if x, err = l.repairIndexes(seg); vfs.IsNoSpace(err) {
			return nil, nil
		} else if err != nil {
			return nil, l.explainOpenError(seg, err)
		}
		return x, nil
	}
	return l.installIndexes(seg, x), nil
}

// installIndexes makes x the indexes of a sealed or idle segment, and returns the indexes that are in effect.
// seg.openMu must be held.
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

// addIndexEntry indexes the batch at pos if enough bytes have passed since the last entry. As in Kafka, the offset
// index gets the batch's last offset and first position, and the time index gets the largest timestamp so far.
// addIndexEntry reports whether the caller should request larger indexes.
func (s *segment) addIndexEntry(last, pos int64, size int, intervalBytes int32) (grow bool) {
	needsFiles := pos < inMemorySegmentBytes && pos+int64(size) >= inMemorySegmentBytes
	grow = needsFiles && s.indexBytes <= inMemoryIndexBytes && s.growAt < math.MaxInt && s.indexes.Load() != nil
	if s.bytesSinceIndex > int(intervalBytes) {
		e := indexEntry{last, uint32(pos), s.maxTimestamp, s.maxTimestampAt}
		x := s.indexes.Load()
		if x == nil || s.growing || x.full() {
			s.pendingEntries = append(s.pendingEntries, e)
		} else {
			x.add(e)
		}
		if !grow && x != nil {
			grow = s.indexEntries() > s.growAt
		}
		s.bytesSinceIndex = 0
	}
	s.bytesSinceIndex += size
	return grow
}

// indexEntries returns the number of index entries, including pending ones.
func (s *segment) indexEntries() int {
	n := len(s.pendingEntries)
	if x := s.indexes.Load(); x != nil {
		n += max(x.offsets.Entries(), x.times.Entries())
	}
	return n
}

// full reports whether either index has no room for another entry.
func (x *indexes) full() bool { return x.offsets.Full() || x.times.Full() }

// add adds an entry to both indexes. If that fails the index is merely sparser.
func (x *indexes) add(e indexEntry) {
	// The only possible error is a full index, which makes the next batch roll the segment.
	_ = x.offsets.Append(e.lastOffset, e.pos)
	if e.maxTs >= 0 {
		_ = x.times.Append(e.maxTs, e.maxTsAt)
	}
}

// addLargestTimestamp ends the time index with the largest timestamp of seg, if it has one. x may be nil.
func (x *indexes) addLargestTimestamp(seg *segment) error {
	if x == nil || seg.maxTimestamp < 0 {
		return nil
	}
	return x.times.Append(seg.maxTimestamp, seg.maxTimestampAt)
}

// indexFull reports whether the segment must roll because its indexes are full at their maximum size.
func (s *segment) indexFull(c *LogConfig) bool {
	return s.indexEntries()*8 >= maxIndexBytes(c)
}

// maxIndexBytes returns the size of the largest offset index that a segment may need.
func maxIndexBytes(c *LogConfig) int {
	need := (int64(c.SegmentBytes)/c.IndexStride() + 2) * 8
	return int(max(min(need, int64(c.SegmentIndexBytes)), 8))
}
