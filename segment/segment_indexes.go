package segment

import (
	"errors"
	"io/fs"
	"math"

	"millrace/index"
	"millrace/segment/batch"
	"millrace/segment/vfs"
)

// Each segment has two sparse indexes, as in Kafka: one from offset to file position, and one from timestamp to offset.
// They are created, enlarged and opened together, as a value of type indexes. A lookup scans the segment from the nearest
// entry, so missing entries make it slower but not wrong.
//
// Kafka preallocates both at their maximum size. Here they start small and in memory, and are enlarged when they are half
// full. The file worker does that: the log dir's goroutine for slow file operations. An append never waits for it.
// The two communicate through fields of the segment, under Log.mu:
//
//  1. An append calls addIndexEntry, which asks for larger indexes once there are more than growAtEntries entries. The append
//     then queues growIndexes for the file worker, and sets growAtEntries to math.MaxInt so that no later append asks again.
//  2. growIndexes sets growingIndexes, releases Log.mu, and reopens the files with more room. While growingIndexes is set or
//     the indexes are full, addIndexEntry keeps new entries in pendingEntries.
//  3. setIndexes installs the larger indexes, moves pendingEntries into them, clears growingIndexes, and sets growAtEntries
//     to half of their capacity.
//
// Sizes are given for the offset index. The size of the time index follows from that.
//
// Two states of a segment matter here (log_state.go). A sealed segment is complete, and takes no more appends. An idle
// segment is a log's last segment while it is not open for appending; the next append reopens it. The indexes of both are
// opened only when a lookup needs them.

const (
	// inMemoryIndexBytes is the initial size of an offset index. An index of this size has no file, and most segments
	// of a node with thousands of partitions never need more.
	inMemoryIndexBytes = 512
	// inMemorySegmentBytes is the segment size at which indexes get files even if they have room. Without index files,
	// recovery reads the whole segment.
	inMemorySegmentBytes = 1 << 20
	// initialFileIndexBytes is the initial size of an offset index with a file. It grows eightfold when it is half full.
	initialFileIndexBytes = 16 << 10

	// The sizes of one entry in an offset index and in a time index.
	offsetIndexEntryBytes = 8
	timeIndexEntryBytes   = 12
)

// setIndexes makes x the segment's indexes, and adds the pending entries that fit. The others wait for larger indexes.
func (s *segment) setIndexes(x *indexes, offsetIndexBytes int) {
	for len(s.pendingEntries) > 0 && !x.full() {
		x.add(s.pendingEntries[0])
		s.pendingEntries = s.pendingEntries[1:]
	}
	if len(s.pendingEntries) == 0 {
		s.pendingEntries = nil
	}
	s.indexBytes = offsetIndexBytes
	s.growingIndexes = false                                       // new entries go to x again, instead of to pendingEntries
	s.growAtEntries = offsetIndexBytes / offsetIndexEntryBytes / 2 // ask for larger indexes when these are half full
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
	offsetIndexBytes := initialFileIndexBytes
	maxBytes := maxIndexBytes(c)
	for offsetIndexBytes < maxBytes && offsetIndexBytes/offsetIndexEntryBytes/2 < n {
		offsetIndexBytes *= 8
	}
	return min(offsetIndexBytes, maxBytes)
}

// timeIndexBytes returns the size of a time index with as many entries as an offset index of the given size, plus one. The
// extra slot is for the largest timestamp, which is added when the segment is sealed.
func timeIndexBytes(offsetIndexBytes int) int {
	return (offsetIndexBytes/offsetIndexEntryBytes + 1) * timeIndexEntryBytes
}

// createIndexes creates empty indexes for the segment at path. tempSuffix, which may be empty, is appended to the file
// names. Small indexes with final names stay in memory until they are sealed.
func createIndexes(path, tempSuffix string, base int64, offsetIndexBytes int) (*indexes, error) {
	if offsetIndexBytes <= inMemoryIndexBytes && tempSuffix == "" {
		// Remove any old index files. The new indexes have no files yet, so the old ones would be mistaken for theirs.
		if err := removeFiles(vfs.OS{}, path, offsetSuffix, timeSuffix); err != nil {
			return nil, err
		}
		return newInMemoryIndexes(path, base, offsetIndexBytes), nil
	}
	offsets, err := index.CreateOffset(path+offsetSuffix+tempSuffix, base, offsetIndexBytes)
	if err != nil {
		return nil, err
	}
	times, err := index.CreateTime(path+timeSuffix+tempSuffix, base, timeIndexBytes(offsetIndexBytes))
	if err != nil {
		offsets.Forget() // closes the new, empty index without writing to it
		return nil, err
	}
	return &indexes{offsets, times}, nil
}

// openIndexes opens and checks the indexes of a segment for lookups. If trimFiles is set, it also cuts off any
// preallocated zeros at the end of the files. That is safe only for a sealed segment: an append may be reopening an idle
// one at the same time.
func openIndexes(path string, base int64, trimFiles bool) (*indexes, error) {
	openOffset, openTime := index.ViewOffset, index.ViewTime
	if trimFiles {
		openOffset, openTime = index.OpenOffset, index.OpenTime
	}
	offsets, err := openOffset(path+offsetSuffix, base)
	if err != nil {
		return nil, err
	}
	times, err := openTime(path+timeSuffix, base)
	if err != nil {
		offsets.Close() // the index is read-only, so Close writes nothing
		return nil, err
	}
	return &indexes{offsets, times}, nil
}

// reopenIndexes opens existing index files for appending, and preallocates them to the given size.
func reopenIndexes(path string, base int64, offsetIndexBytes int) (*indexes, error) {
	offsets, err := index.ReopenOffset(path+offsetSuffix, base, offsetIndexBytes)
	if err != nil {
		return nil, err
	}
	times, err := index.ReopenTime(path+timeSuffix, base, timeIndexBytes(offsetIndexBytes))
	if err != nil {
		offsets.Release() // only unmaps; Close would truncate the file, which an appender may be using
		return nil, err
	}
	return &indexes{offsets, times}, nil
}

// reopenLarger writes all entries of x to its files, and opens those files again with more room. Lookups in x still work
// afterwards, but x must get no more entries.
func (x *indexes) reopenLarger(seg *segment, offsetIndexBytes int) (*indexes, error) {
	if err := x.offsets.Persist(); err != nil {
		return nil, err
	}
	if err := x.times.Persist(); err != nil {
		return nil, err
	}
	return reopenIndexes(seg.path, seg.baseOffset, offsetIndexBytes)
}

// growIndexes enlarges the indexes for their current and pending entries. It runs on the file worker. Entries that are
// added meanwhile stay pending.
func (l *Log) growIndexes(seg *segment) {
	l.mu.Lock()
	x, entries := seg.indexes.Load(), seg.indexEntryCount()
	offsetIndexBytes := indexBytesFor(entries, &l.cfg)
	takesEntries := x != nil && !seg.idle() && !seg.sealed() && !seg.dropped
	tooSmall := offsetIndexBytes > seg.indexBytes
	seg.growingIndexes = takesEntries && tooSmall && l.canModify()
	if !seg.growingIndexes {
		seg.growAtEntries = 2 * entries // appends ask again when the entries have doubled
		l.mu.Unlock()
		return
	}
	l.mu.Unlock()

	// Reopen the files without the lock. Appends leave x alone meanwhile, because growingIndexes is set.
	var larger *indexes
	err := l.dir.retryOnEMFILE(func() error {
		// On a full disk, Admit fails with ENOSPC unless this log may use the disk space reserve.
		return l.dir.space.Admit(l.files.priority, func() (err error) {
			larger, err = x.reopenLarger(seg, offsetIndexBytes)
			return err
		})
	})

	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		// Keep the old indexes, and retry when the entries have doubled. Once the old indexes are full, lookups scan from
		// their last entry.
		l.dir.log.Warn("failed to enlarge an index; lookups scan more of the log", "file", seg.path, "err", err)
		seg.setIndexes(x, seg.indexBytes) // adds the entries that became pending meanwhile
		seg.growAtEntries = 2 * entries
		return
	}
	seg.setIndexes(larger, offsetIndexBytes)
	x.release()
}

// openIndexesForAppend opens the indexes of the segment at path for appending. It returns the error if disk space or
// descriptors are lacking, because that says nothing about the files. After any other error it replaces the indexes with
// empty ones, which only makes lookups slower.
func openIndexesForAppend(path string, base int64, offsetIndexBytes int) (*indexes, error) {
	x, err := reopenIndexes(path, base, offsetIndexBytes)
	if err != nil && !vfs.IsNoSpace(err) && !vfs.IsOutOfFiles(err) {
		const noTempSuffix = ""
		return createIndexes(path, noTempSuffix, base, offsetIndexBytes)
	}
	return x, err
}

// newInMemoryIndexes returns empty indexes that have no files until they are sealed or enlarged.
func newInMemoryIndexes(path string, base int64, offsetIndexBytes int) *indexes {
	return &indexes{
		index.NewOffset(path+offsetSuffix, base, offsetIndexBytes),
		index.NewTime(path+timeSuffix, base, timeIndexBytes(offsetIndexBytes)),
	}
}

// release unmaps the indexes until they are next used. x may be nil.
func (x *indexes) release() {
	if x != nil {
		x.offsets.Release()
		x.times.Release()
	}
}

// flushIndexes writes the buffered index entries of unsealed segments to their files, so that recovery after a crash can
// skip to the recovery point. The time index is written first, because recovery assumes that the time index covers at
// least as much of the segment as the offset index. An index whose file no longer exists is skipped.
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

// indexesOf returns the segment's indexes, and opens those of a sealed or idle segment if necessary. Opening waits for the
// disk, so indexesOf returns ErrWouldBlock instead unless block is set. A result of nil, nil means that there are no
// indexes, and that lookups must scan from the start of the segment.
func (l *Log) indexesOf(seg *segment, block bool) (*indexes, error) {
	if x := seg.indexes.Load(); x != nil {
		return x, nil
	}
	l.mu.Lock()
	sealed := seg.sealed()
	openedOnDemand := sealed || seg.idle()
	l.mu.Unlock()
	if !openedOnDemand {
		return nil, nil
	}
	if !block {
		return nil, ErrWouldBlock
	}
	x, err := l.loadIndexes(seg, sealed)
	// An error such as ENOENT or EIO may mean that the .log file is lost too. If so, checkFilesAfter sets seg.openFailure
	// and marks the whole segment as a corrupt range.
	l.integrity.checkFilesAfter(err)
	if isPersistent(err) && seg.openFailure.Load() != nil {
		return nil, nil // the caller's scan will report the corrupt range
	}
	return x, err
}

// loadIndexes opens the indexes of a sealed or idle segment, and rebuilds them if they are missing or invalid. It returns
// nil, nil if they cannot be rebuilt because the disk is full or the .log file cannot be opened.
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
	if vfs.IsOutOfFiles(err) { // the index may be fine, so free some descriptors instead of rebuilding it
		l.dir.reclaimFiles()
		return nil, err
	}
	if err == nil && l.lacksEntries(seg, x) {
		err = errors.New("index has no entries")
	}
	if err == nil {
		return l.installIndexes(seg, x), nil
	}

	// The indexes are missing or invalid, so rebuild them.
	if seg.openFailure.Load() != nil {
		return nil, nil // a rebuild would have to read the .log file, which cannot be opened
	}
	// On a full disk the rebuild may fail for every lookup, so the warning is left out to avoid flooding the server log.
	if diskFull := l.dir.space.Released(); !diskFull {
		l.dir.log.Warn("index is unusable; rebuilding it from the log", "file", seg.path, "err", err)
	}
	x, err = l.repairIndexes(seg)
	if vfs.IsNoSpace(err) {
		return nil, nil
	}
	if err != nil {
		return nil, l.explainOpenError(seg, err)
	}
	return x, nil
}

// installIndexes makes x the indexes of a sealed or idle segment, and returns the indexes that are in effect.
// seg.openMu must be held.
func (l *Log) installIndexes(seg *segment, x *indexes) *indexes {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !seg.sealed() && !seg.idle() { // an append has reopened the idle segment, with indexes of its own
		x.release()
		return seg.indexes.Load()
	}
	seg.indexes.Store(x)
	return x
}

// addIndexEntry is called for each appended batch, with the batch's last offset, its position in the file and its size. It
// indexes the batch if more than intervalBytes have been appended since the last entry. As in Kafka, the offset index gets
// the last offset and the position, and the time index gets the largest timestamp so far.
//
// addIndexEntry reports whether the caller should request larger indexes. There are two reasons for that:
//
//   - The indexes are still in memory, and this batch takes the segment to inMemorySegmentBytes. Enlarging gives them files.
//   - The indexes have more than s.growAtEntries entries.
func (s *segment) addIndexEntry(lastOffset, pos int64, size int, intervalBytes int32) (grow bool) {
	reachesLimit := pos < inMemorySegmentBytes && pos+int64(size) >= inMemorySegmentBytes
	inMemory := s.indexBytes <= inMemoryIndexBytes
	alreadyRequested := s.growAtEntries == math.MaxInt
	grow = reachesLimit && inMemory && !alreadyRequested && s.indexes.Load() != nil
	if s.bytesSinceIndex > int(intervalBytes) {
		e := indexEntry{lastOffset: lastOffset, pos: uint32(pos), maxTimestamp: s.maxTimestamp, maxTimestampOffset: s.maxTimestampOffset}
		x := s.indexes.Load()
		if x == nil || s.growingIndexes || x.full() {
			s.pendingEntries = append(s.pendingEntries, e)
		} else {
			x.add(e)
		}
		if !grow && x != nil {
			grow = s.indexEntryCount() > s.growAtEntries
		}
		s.bytesSinceIndex = 0
	}
	s.bytesSinceIndex += size
	return grow
}

// indexEntryCount returns the number of index entries, including pending ones.
func (s *segment) indexEntryCount() int {
	n := len(s.pendingEntries)
	if x := s.indexes.Load(); x != nil {
		n += max(x.offsets.Entries(), x.times.Entries())
	}
	return n
}

// full reports whether either index has no room for another entry.
func (x *indexes) full() bool { return x.offsets.Full() || x.times.Full() }

// add adds an entry to both indexes. It ignores errors, because a missing entry only makes lookups slower.
func (x *indexes) add(e indexEntry) {
	// The only possible error is a full index, which makes the next batch roll the segment.
	_ = x.offsets.Append(e.lastOffset, e.pos)
	if e.maxTimestamp >= 0 { // -1 means that no batch has had a timestamp
		_ = x.times.Append(e.maxTimestamp, e.maxTimestampOffset)
	}
}

// addLargestTimestamp ends the time index with the largest timestamp of seg, if it has one. x may be nil.
func (x *indexes) addLargestTimestamp(seg *segment) error {
	if x == nil || seg.maxTimestamp < 0 {
		return nil
	}
	return x.times.Append(seg.maxTimestamp, seg.maxTimestampOffset)
}

// indexFull reports whether the segment must roll because its indexes are full at their maximum size.
func (s *segment) indexFull(c *LogConfig) bool {
	return s.indexEntryCount()*offsetIndexEntryBytes >= maxIndexBytes(c)
}

// maxIndexBytes returns the size of the largest offset index that a segment may need: enough for a full segment with two
// entries to spare, but at most segment.index.bytes, and at least one entry.
func maxIndexBytes(c *LogConfig) int {
	need := (int64(c.SegmentBytes)/c.IndexStride() + 2) * offsetIndexEntryBytes
	return int(max(min(need, int64(c.SegmentIndexBytes)), offsetIndexEntryBytes))
}
