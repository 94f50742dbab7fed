package segment

import (
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"

	"millrace/index"
	"millrace/segment/batch"
)

// Suffixes of a segment's files and of files on their way out.
const (
	logSuffix      = ".log"
	offsetSuffix   = ".index"
	timeSuffix     = ".timeindex"
	txnSuffix      = ".txnindex"
	snapshotSuffix = ".snapshot"
	deletedSuffix  = ".deleted" // Kafka, too, removes such files at start
)

// segment is one .log file with its indexes. Fields are guarded by Log.mu unless they are atomic or said to be
// immutable.
type segment struct {
	baseOffset int64  // immutable
	path       string // directory and base name without suffix; changes only when the log is deleted

	// How far it is, bytes; see writer_commit.go. flushed <= written <= committed <= size <= allocated (once active).
	flushed, written, durablePos, size int64
	allocated                          int64
	nextOffset                         int64 // one past the last offset in it; baseOffset if empty
	durableOffset                      int64 // one past the last offset below committed
	writtenOffset                      int64 // one past an offset below written: the last one, or one before
	// writebackTarget is a boundary that writes in pieces, which end anywhere, are on their way to: writtenOffset gets there with them.
	writebackTarget mark
	journalOnly     journalExtents // what of it the journal alone may have
	baseEpoch       int32          // of the first batch; for looking at, -1 unknown

	firstTimestamp int64 // max timestamp of the first batch, -1: unknown or empty
	maxTimestamp   int64 // -1: none
	maxTimestampAt int64 // last offset of the batch that has it
	timesKnown     bool  // the three above are valid
	timesAt        int64 // where that batch is while the time index may not have it on the disk, else -1 (agedTimes)
	createdMs      int64

	aborts segmentAborts

	bytesSinceIndex int
	// journaled is the generation of the last journal file that has something of it, 0: none.
	journaled uint64

	// out is the file opened for writing while the segment is active or rolled and not sealed, else nil.
	out *file
	// named: the file has its final name and its directory entry is on the disk, so that writes may begin.
	named bool
	state segmentState
	// rebuildingIndex is set while the indexes are being rebuilt. Appends wait for that.
	rebuildingIndex bool
	// extending: the keeper is allocating the next step.
	extending bool
	// dropped: retention or truncation took it out of the log.
	dropped bool
	// replaced: compaction put another segment in its place, under the same name. Its files are not opened any more; a
	// reader starts over. Set with openMu and Log.mu held.
	replaced atomic.Bool
	// warnedOfFutureTimestamps: timestamps in the future were logged.
	warnedOfFutureTimestamps bool
	// endUnverified: taken over as it was found. Its last batch may not be the one before the next segment, if files were lost.
	endUnverified bool
	// unsynced: recovery has found something in it that may not be on the disk, or has cut it.
	unsynced bool
	// corruptionLogged: damage that a read met was logged.
	corruptionLogged atomic.Bool

	// handle is the file opened for reading, nil if it is not open. Swapped out by the handle cache.
	handle atomic.Pointer[file]
	listed bool // by the handle cache, under its mu

	// indexes is nil until they are made or first used. waiting holds entries meanwhile (under Log.mu).
	indexes        atomic.Pointer[indexes]
	openMu         sync.Mutex // serialises opening indexes of a sealed segment and its handle
	logDeleted     bool       // the log is deleted, and its names may be a successor's. Under openMu
	pendingEntries []indexEntry
	indexBytes     int  // allocated for the offset index
	growAt         int  // with more entries than that the keeper is asked for larger indexes; MaxInt: it was
	growing        bool // it is doing so; entries go to waiting

	// bad are damaged ranges, ascending; written during recovery only. scrubbed replaces them once there are more: the
	// list is not changed, but replaced by a longer one, under Log.mu, and read without.
	bad      []badRange
	scrubbed atomic.Pointer[[]badRange]
	// suspect: there was damage before the start, and where is not known until the segment is scrubbed (scrub_marker.go).
	// sought: that was asked for.
	suspect, scrubRequested atomic.Bool
}

// indexes are the two sparse indexes of a segment.
type indexes struct {
	offsets *index.Offset
	times   *index.Time
}

// indexEntry is an entry that could not be entered yet.
type indexEntry struct {
	lastOffset int64
	pos        uint32
	maxTs      int64
	maxTsAt    int64
}

// badRange is a damaged piece of a segment: bytes [from, to) hold no valid batch, and with them are gone
// offsets [fromOffset, toOffset).
type badRange struct {
	from, to             int64
	fromOffset, toOffset int64
}

func newSegment(dir string, baseOffset int64) *segment {
	return &segment{
		baseOffset:     baseOffset,
		path:           filepath.Join(dir, baseName(baseOffset)),
		nextOffset:     baseOffset,
		durableOffset:  baseOffset,
		writtenOffset:  baseOffset,
		baseEpoch:      -1,
		firstTimestamp: -1,
		maxTimestamp:   -1,
		maxTimestampAt: -1,
		timesAt:        -1,
	}
}

// baseName is how Kafka names the files of a segment.
func baseName(baseOffset int64) string { return fmt.Sprintf("%020d", baseOffset) }

// retainHandle returns the file for reading with a reference for the caller, nil if it is not open.
func (s *segment) retainHandle() *file {
	if f := s.handle.Load(); f != nil && f.tryRetain() {
		return f
	}
	return nil
}

// open returns the file for reading, with a reference for the caller. If it is not open and block is false it
// answers ErrWouldBlock, since opening may have to read the directory.
func (s *segment) open(files *handleCache, block bool) (*file, error) {
	if f := s.retainHandle(); f != nil {
		return f, nil
	}
	if !block {
		return nil, ErrWouldBlock
	}
	s.openMu.Lock()
	defer s.openMu.Unlock()
	if f := s.retainHandle(); f != nil { // another was first
		return f, nil
	}
	if err := s.checkPathValid(); err != nil {
		return nil, err
	}
	if err := files.makeRoom(); err != nil {
		return nil, err
	}
	f, err := openFile(s.path+logSuffix, files)
	if err != nil {
		if outOfFiles(err) {
			files.onOutOfFiles()
		}
		return nil, err
	}
	f.refs.Add(1) // one for the segment
	f.used.Store(true)
	s.handle.Store(f)
	files.add(s)
	return f, nil
}

// checkPathValid says why the segment's files must not be opened by their names any more, nil if they may. Under openMu.
func (s *segment) checkPathValid() error {
	switch {
	case s.logDeleted:
		return ErrClosed
	case s.replaced.Load():
		return errReplaced
	}
	return nil
}

// closeHandle gives up the segment's reference to its open file.
func (s *segment) closeHandle() {
	if f := s.handle.Swap(nil); f != nil {
		f.Release()
	}
}

// retainOut takes a reference to the file for writing, nil if it is not open. Under Log.mu.
func (s *segment) retainOut() *file {
	if s.out == nil || !s.out.tryRetain() {
		return nil
	}
	return s.out
}

// closeOut gives up the segment's reference to the file for writing. Under Log.mu.
func (s *segment) closeOut() {
	if s.out != nil {
		s.out.Release()
		s.out = nil
	}
}

// badRanges are the damaged ranges known now, ascending.
func (s *segment) badRanges() []badRange {
	if p := s.scrubbed.Load(); p != nil {
		return *p
	}
	return s.bad
}

// badAt returns the damaged range at or after pos, if there is one.
func (s *segment) badAt(pos int64) (badRange, bool) {
	for _, b := range s.badRanges() {
		if b.to > pos {
			return b, true
		}
	}
	return badRange{}, false
}

// endsBad says that the segment ends with a damaged range; then nothing is appended to it any more.
func (s *segment) endsBad() bool {
	n := len(s.bad)
	return n > 0 && s.bad[n-1].to >= s.size
}

// countTimestamp takes in the timestamp of a batch. One that compaction has emptied has none that a look-up could find.
func (s *segment) countTimestamp(b batch.Batch) (largest bool) {
	if ts := b.MaxTimestamp(); ts > s.maxTimestamp && b.Count() > 0 {
		s.maxTimestamp, s.maxTimestampAt = ts, b.LastOffset()
		return true
	}
	return false
}
