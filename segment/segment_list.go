package segment

import "sort"

// segmentList is the segments of a log, in offset order. Each ends at the offset where the next one begins, and only the last may
// take appends. The unsealed ones are at the end. Log.mu guards the list of an open log.
type segmentList []*segment

// last returns the last segment. The list must not be empty.
func (list segmentList) last() *segment { return list[len(list)-1] }

// at returns the segment that index finds. The list must not be empty.
func (list segmentList) at(offset int64) *segment { return list[list.index(offset)] }

// index returns the index of the last segment that begins at or before offset, or 0 if there is none.
func (list segmentList) index(offset int64) int {
	i := sort.Search(len(list), func(i int) bool { return list[i].baseOffset > offset })
	return max(i-1, 0)
}

// after returns the segment after seg, or nil.
func (list segmentList) after(seg *segment) *segment {
	i := list.index(seg.baseOffset)
	if i+1 < len(list) && list[i] == seg {
		return list[i+1]
	}
	return nil
}

// active returns the segment that takes appends, which may be idle, or nil if there is none.
func (list segmentList) active() *segment {
	if n := len(list); n > 0 && !list[n-1].rolled() {
		return list[n-1]
	}
	return nil
}

func (list segmentList) size() (n int64) {
	for _, s := range list {
		n += s.size
	}
	return n
}

// first returns the oldest unsealed segment that satisfies has, or nil.
func (list segmentList) first(has func(s *segment) bool) (found *segment) {
	for i := len(list) - 1; i >= 0 && !list[i].sealed(); i-- {
		if s := list[i]; has(s) {
			found = s
		}
	}
	return found
}

// firstUncommitted returns the oldest segment with uncommitted bytes.
func (list segmentList) firstUncommitted() *segment {
	return list.first(func(s *segment) bool { return s.durablePos < s.size })
}

// firstAwaitingWriteback returns the oldest segment with committed bytes that are not in its file.
func (list segmentList) firstAwaitingWriteback() *segment {
	return list.first(func(s *segment) bool { return s.written < s.durablePos })
}

// firstUnwritten returns the oldest segment with any bytes that are not in its file.
func (list segmentList) firstUnwritten() *segment {
	return list.first(func(s *segment) bool { return s.written < s.size })
}

// firstUnflushed returns the oldest segment with bytes that are not known to be on disk in its file.
func (list segmentList) firstUnflushed() *segment {
	return list.first(func(s *segment) bool { return s.flushed < s.size })
}

// countBelow returns how many segments lie wholly below the log start offset.
func (list segmentList) countBelow(start int64) (n int) {
	for n < len(list)-1 && list[n+1].baseOffset <= start && list[n].sealed() {
		n++
	}
	return n
}

// firstUnrecoveredOffset returns the first offset from the log start offset on that recovery has found to be corrupt, or
// notDamaged.
func (list segmentList) firstUnrecoveredOffset(start int64) int64 {
	for _, s := range list {
		for _, b := range s.bad {
			if b.ToOffset > start {
				return max(b.FromOffset, start)
			}
		}
	}
	return notDamaged
}

// firstCorruptOffset returns the first offset from the log start offset on that is known or suspected to be corrupt, or
// notDamaged.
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

// unsyncedRecoveredFiles returns the files of the segments that recovery extended or truncated. Their indexes, which
// may not exist, are included because they are trusted once the recovery point has passed.
func (list segmentList) unsyncedRecoveredFiles() (files []string) {
	for _, s := range list {
		if s.unsynced {
			files = append(files, s.path+logSuffix, s.path+offsetSuffix, s.path+timeSuffix)
		}
	}
	return files
}
