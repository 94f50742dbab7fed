package segment

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"millrace/index"
	"millrace/segment/batch"
	"millrace/segment/filecache"
	"millrace/segment/scan"
)

// Suffixes of a segment's files, and of files that are about to be removed.
const (
	logSuffix         = ".log"
	offsetSuffix      = ".index"
	timeSuffix        = ".timeindex"
	txnSuffix         = ".txnindex"
	txnChecksumSuffix = index.TxnChecksumSuffix
	snapshotSuffix    = ".snapshot"
	deletedSuffix     = ".deleted" // a startup removes such files, as Kafka does
)

// segment is one .log file with its indexes. The last segment of a log is active while it is open for appends, and idle while
// its files are closed because the log is not in use. Once a newer segment exists, it is rolled. It is then sealed: cut to its
// size, and flushed together with its indexes.
//
// Log.mu guards the fields, unless they are atomic or say otherwise.
type segment struct {
	baseOffset int64  // immutable
	path       string // directory and base name, without a suffix; immutable
	lastEpoch  int32  // no batch has a higher leader epoch; known only for the last segment
	createdMs  int64  // when the segment was created or, after a restart, recovered; for time-based rolls

	// The life cycle.

	state segmentState // active, idle, rolled, being sealed, or sealed
	// hasFinalName is set when the file has its final name and its directory entry is on disk. Writes begin only then.
	hasFinalName bool
	extending    bool // the file worker, which runs a log dir's slow file operations, is preallocating more of the file
	dropped      bool // retention, truncation or deletion has removed the segment from the log
	unsynced     bool // recovery found data in the file that may not be on disk, or truncated the file
	// replaced is set when compaction has put another segment under the same name. Readers must then start over. It
	// is set with openMu and Log.mu held.
	replaced atomic.Bool

	// How far the data has been appended, committed and written.

	// Positions in bytes, which the package documentation illustrates. The bytes below each position are:
	//
	//	size        appended, possibly only to slabs, the log's memory buffers
	//	durablePos  on disk, either in the file or in the journal, the write-ahead log of the log dir
	//	written     in the file; a write-back copies journaled bytes there
	//	flushed     in the file, and on disk there
	//
	// Invariant: flushed <= written <= durablePos <= size <= allocated.
	flushed, written, durablePos, size int64
	allocated                          int64 // the preallocated size of the file; valid while out is open
	// sizeAtReopen is what size was when the idle segment was last reopened. Bytes below it that are in slabs have not been
	// verified, so a replicated log reads them from the file.
	sizeAtReopen int64

	nextOffset    int64 // one past the last offset; baseOffset if the segment is empty
	durableOffset int64 // one past the last offset below durablePos
	writtenOffset int64 // the records below this offset are wholly in the file
	// writebackTarget is the batch boundary at which the current write-back ends, if that takes several writes. Those
	// writes may end in the middle of a batch, so writtenOffset advances only when they have reached the target.
	writebackTarget   mark
	journalGeneration uint64 // the number of the last journal file with data of the segment; 0 if none has any

	// Timestamps, for time-based rolls, retention and lookups by time.

	firstTimestamp     int64 // largest timestamp of the first batch, or -1
	maxTimestamp       int64 // largest timestamp of the segment, or -1
	maxTimestampOffset int64 // last offset of the batch that has maxTimestamp
	timestampsKnown    bool  // the three fields above are valid
	// maxTimestampPos is the byte position of the batch that has maxTimestamp, as long as the time index on disk may lack that
	// timestamp. Otherwise it is -1. A checkpoint uses it to decide whether to flush the time index.
	maxTimestampPos          int64
	warnedOfFutureTimestamps bool // retention has logged that maxTimestamp is in the future

	aborts segmentAborts // the transactions whose abort markers are in this segment

	// The open .log file.

	out        *file          // open for writing until the segment is sealed or idle, otherwise nil
	handle     filecache.Slot // open for reading; the file cache may close it
	openMu     sync.Mutex     // serializes opening handle and indexes by path
	logDeleted bool           // the log was deleted, so the path may belong to another log; guarded by openMu

	// The offset index and the time index.

	indexes         atomic.Pointer[indexes] // nil until they are created or first used
	pendingEntries  []indexEntry            // entries that wait until the indexes are created or enlarged
	bytesSinceIndex int                     // appended since the last index entry
	indexBytes      int                     // preallocated size of the offset index
	growAtEntries   int                     // entry count at which to request larger indexes; MaxInt if already requested
	growingIndexes  bool                    // the file worker is enlarging the indexes
	rebuildingIndex bool                    // the indexes are being rebuilt, and appends wait

	// Corruption. Recovery finds it, and so does a scrub (scrub.go), which rereads a segment and checks the CRC of each batch.

	// badAtRecovery holds the corrupt ranges that recovery found, in order. If the list changes later, updatedBad holds the
	// whole list, and takes precedence; see badRanges. The slice in updatedBad is replaced under Log.mu and never modified,
	// so it may be read without the lock.
	badAtRecovery []badRange
	updatedBad    atomic.Pointer[[]badRange]
	// suspect is set if the segment may have corrupt ranges that are not in the list yet: it was corrupt before this
	// start, or a read has failed. Reads then check each batch, until a scrub has found the ranges.
	suspect          atomic.Bool
	scrubRequested   atomic.Bool // the scrub of the suspect segment has been requested, and is not requested again
	corruptionLogged atomic.Bool // a read has logged corruption and requested a scrub, so later reads do neither
	// openFailure is set while the file cannot be opened (segment_unopenable.go). Written with openMu held.
	openFailure atomic.Pointer[openFailure]
	// endUnverified is set if the segment was opened without being read. If files were lost, there may be a gap
	// between its last batch and the next segment.
	endUnverified bool
}

// indexes are the two sparse indexes of a segment.
type indexes struct {
	offsets *index.Offset
	times   *index.Time
}

// indexEntry is an entry for both indexes.
type indexEntry struct {
	lastOffset         int64  // of the batch, for the offset index
	pos                uint32 // where the batch begins
	maxTimestamp       int64  // the segment's maxTimestamp up to this batch, for the time index
	maxTimestampOffset int64  // the segment's maxTimestampOffset up to this batch, for the time index
}

// badRange is a corrupt part of a segment: the bytes [From, To), and the offsets [FromOffset, ToOffset) that are lost
// with them.
type badRange = scan.CorruptRange

func newSegment(dir string, baseOffset int64) *segment {
	return &segment{
		baseOffset:         baseOffset,
		path:               filepath.Join(dir, baseName(baseOffset)),
		nextOffset:         baseOffset,
		durableOffset:      baseOffset,
		writtenOffset:      baseOffset,
		firstTimestamp:     -1,
		maxTimestamp:       -1,
		maxTimestampOffset: -1,
		maxTimestampPos:    -1,
	}
}

// baseName returns Kafka's name for the files of a segment, without a suffix.
func baseName(baseOffset int64) string { return fmt.Sprintf("%020d", baseOffset) }

// checkPathValid returns an error if the segment's files must no longer be opened by path. openMu must be held.
func (s *segment) checkPathValid() error {
	switch {
	case s.logDeleted:
		return ErrClosed
	case s.replaced.Load():
		return errReplaced
	}
	return nil
}

// retainOut returns s.out, the file that is open for writing, or nil if there is none. The caller must release the file.
// Log.mu must be held.
func (s *segment) retainOut() *file {
	if s.out == nil || !s.out.TryRetain() {
		return nil
	}
	return s.out
}

// closeOut drops the segment's reference to the file for writing. Log.mu must be held.
func (s *segment) closeOut() {
	if s.out != nil {
		s.out.Release()
		s.out = nil
	}
}

// badRanges returns the corrupt ranges that are known so far, in order.
func (s *segment) badRanges() []badRange {
	if p := s.updatedBad.Load(); p != nil {
		return *p
	}
	return s.badAtRecovery
}

// addBadRanges makes more corrupt ranges known. Log.mu must be held.
func (s *segment) addBadRanges(found ...badRange) {
	all := slices.Concat(s.badRanges(), found)
	slices.SortFunc(all, func(a, b badRange) int { return cmp.Compare(a.From, b.From) })
	s.updatedBad.Store(&all)
}

// badAt returns the corrupt range that contains pos or, if none does, the first one after pos.
func (s *segment) badAt(pos int64) (badRange, bool) {
	for _, b := range s.badRanges() {
		if b.To > pos {
			return b, true
		}
	}
	return badRange{}, false
}

// endsBad reports whether recovery has found a corrupt range at the end of the segment. Nothing is appended to such a
// segment.
func (s *segment) endsBad() bool {
	n := len(s.badAtRecovery)
	return n > 0 && s.badAtRecovery[n-1].To >= s.size
}

// countTimestamp updates the segment's largest timestamp, and reports whether b raised it. A batch that compaction has
// emptied does not count, because a lookup could not find its timestamp.
func (s *segment) countTimestamp(b batch.Batch) (largest bool) {
	if ts := b.MaxTimestamp(); ts > s.maxTimestamp && b.Count() > 0 {
		s.maxTimestamp, s.maxTimestampOffset = ts, b.LastOffset()
		return true
	}
	return false
}
