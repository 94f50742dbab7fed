package segment

import "sort"

// segmentList is the segments of a log, in offset order. Each ends at the offset where the next one begins, and only the last may
// take appends. The unsealed segments, whose files may still be written to, are at the end. Log.mu guards the list of an open log.
type segmentList []*segment

// last returns the last segment. The list must not be empty.
func (list segmentList) last() *segment { return list[len(list)-1] }

// at returns the last segment that begins at or before offset, or the first segment if there is none. The list must not be
// empty.
func (list segmentList) at(offset int64) *segment { return list[list.index(offset)] }

// index returns the index of the last segment that begins at or before offset, or 0 if there is none.
func (list segmentList) index(offset int64) int {
	i := sort.Search(len(list), func(i int) bool { return list[i].baseOffset > offset })
	return max(i-1, 0)
}

// after returns the segment after seg. It returns nil if seg is the last segment or is no longer in the list.
func (list segmentList) after(seg *segment) *segment {
	i := list.index(seg.baseOffset)
	if i+1 < len(list) && list[i] == seg {
		return list[i+1]
	}
	return nil
}

// active returns the segment that takes appends, or nil if there is none. The last segment of an idle log counts as
// active, although its files are closed.
func (list segmentList) active() *segment {
	if n := len(list); n > 0 && !list[n-1].rolled() {
		return list[n-1]
	}
	return nil
}

// size returns the total size of the segments in bytes, without indexes and preallocated space.
func (list segmentList) size() (n int64) {
	for _, s := range list {
		n += s.size
	}
	return n
}

// oldestUnsealed returns the oldest unsealed segment for which match returns true, or nil. It searches from the end, so that it
// need not visit the sealed segments.
func (list segmentList) oldestUnsealed(match func(s *segment) bool) (found *segment) {
	for i := len(list) - 1; i >= 0 && !list[i].sealed(); i-- {
		if s := list[i]; match(s) {
			found = s
		}
	}
	return found
}

// The next four methods each return the oldest segment in which one byte position lags behind another, or nil. "The write
// path" in the package documentation shows the positions. Bytes are committed when they are durable, in the journal or in
// the segment. That has nothing to do with transactions or the high watermark.

// firstUncommitted returns the oldest segment with bytes that are not committed.
func (list segmentList) firstUncommitted() *segment {
	return list.oldestUnsealed(func(s *segment) bool { return s.durablePos < s.size })
}

// firstAwaitingWriteback returns the oldest segment with committed bytes that are not in its file.
func (list segmentList) firstAwaitingWriteback() *segment {
	return list.oldestUnsealed(func(s *segment) bool { return s.written < s.durablePos })
}

// firstUnwritten returns the oldest segment with any bytes that are not in its file.
func (list segmentList) firstUnwritten() *segment {
	return list.oldestUnsealed(func(s *segment) bool { return s.written < s.size })
}

// firstUnflushed returns the oldest segment with bytes that are not known to be on disk in its file.
func (list segmentList) firstUnflushed() *segment {
	return list.oldestUnsealed(func(s *segment) bool { return s.flushed < s.size })
}

// countSealedBelow returns how many sealed segments at the front of the list lie wholly below start, the log start offset. It
// never counts the last segment.
func (list segmentList) countSealedBelow(start int64) (n int) {
	for n < len(list)-1 && list[n+1].baseOffset <= start && list[n].sealed() {
		n++
	}
	return n
}

// firstCorruptAtRecovery returns the first offset at or after start that recovery has found to be corrupt. Unlike
// firstCorruptOffset, it ignores corruption that was found later. If there is no such offset it returns notDamaged, which
// is larger than any offset.
func (list segmentList) firstCorruptAtRecovery(start int64) int64 {
	for _, s := range list {
		for _, b := range s.badAtRecovery {
			if b.ToOffset > start {
				return max(b.FromOffset, start)
			}
		}
	}
	return notDamaged
}

// firstCorruptOffset returns the first offset at or after start that is known or suspected to be corrupt, or notDamaged. A
// segment is suspect until the scrubber, which checks CRCs in the background, has located its corrupt ranges. Meanwhile the
// segment counts as corrupt from its beginning.
func (list segmentList) firstCorruptOffset(start int64) int64 {
	for _, s := range list {
		if s.suspect.Load() && s.nextOffset > start {
			return max(s.baseOffset, start)
		}
		for _, b := range s.badRanges() {
			if b.ToOffset > start {
				return max(b.FromOffset, start)
			}
		}
	}
	return notDamaged
}

// unsyncedRecoveredFiles returns the files that must be synced because recovery has truncated their segment, or has found
// data in it that may not be on disk. The index files are included, because a later recovery trusts them once the recovery
// point has passed the segment. Some of the listed index files may not exist.
func (list segmentList) unsyncedRecoveredFiles() (files []string) {
	for _, s := range list {
		if s.unsynced {
			files = append(files, s.path+logSuffix, s.path+offsetSuffix, s.path+timeSuffix)
		}
	}
	return files
}
