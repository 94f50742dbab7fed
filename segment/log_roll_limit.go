package segment

import (
	"errors"
	"math"
	"sync/atomic"
)

// A client decides how often a log rolls: by segment.ms, by segment.index.bytes, or merely by the timestamps of its
// records. Each segment costs memory and files. It also holds a descriptor and preallocated space until the log dir's file
// worker, a background goroutine, has sealed it after the roll. If DirOptions.MaxSegments is set, the log limits that cost
// in two ways:
//
//   - It postpones early rolls of small segments. A roll is early if the segment has not reached segment.bytes.
//   - It makes appends wait when the file worker is behind with sealing.

const (
	// smallSegmentBytes is the size below which a roll may be postponed. It is the smallest segment.bytes.
	smallSegmentBytes = 1 << 20
	// A small segment must reach a minimum age before an early roll. That age is zero while the log has at most
	// unthrottledSegments segments, and rises by minAgeStepMs with each further one. So the number of segments grows only
	// with the square root of time.
	unthrottledSegments = 32
	minAgeStepMs        = 1000
	// minSegmentsToLimit exempts short logs from the limit of the log dir. Once the log dir has MaxSegments segments, a log
	// with at least this many no longer rolls small ones early.
	minSegmentsToLimit = 4
	// maxSealBacklog is the number of queued jobs at or above which the file worker counts as behind. A roll adds two jobs: a
	// producer snapshot, and the sealing of the old segment.
	maxSealBacklog = 256
)

// segmentCount estimates the number of segments in a log dir without locking its logs. The estimate is the result of the
// last recount, which housekeeping does periodically, plus the segments created since. Deletions show only at the next
// recount.
type segmentCount struct {
	// correction is what must be added to DirStats.SegmentsCreated to get the estimate. It is the result of the last recount,
	// minus SegmentsCreated at that time.
	correction atomic.Int64
}

// load returns the estimated number of segments in d.
func (c *segmentCount) load(d *Dir) int64 {
	return c.correction.Load() + d.stats.SegmentsCreated.Load()
}

// recount corrects the estimate by counting the segments. logs must be all logs of d.
func (c *segmentCount) recount(d *Dir, logs []*Log) {
	n := -d.stats.SegmentsCreated.Load()
	for _, l := range logs {
		l.mu.Lock()
		n += int64(len(l.segments))
		l.mu.Unlock()
	}
	c.correction.Store(n)
}

// mayRollEarly reports whether the active segment may roll because of its age or a full index, before it has reached
// segment.bytes. Log.mu must be held.
func (r *roller) mayRollEarly(seg *segment, now int64) bool {
	l := r.log
	limit := l.dir.opts.MaxSegments
	n := int64(len(l.segments))
	switch {
	case limit == 0 || seg.size >= smallSegmentBytes:
		return true
	case l.dir.fileWorker.Len() >= maxSealBacklog:
		return false
	case l.dir.segmentCount.load(l.dir) >= limit && n >= minSegmentsToLimit:
		return false
	}
	// The minimum age is zero or negative for the first unthrottledSegments segments.
	return elapsedMs(&seg.createdMs, now) >= (n-unthrottledSegments)*minAgeStepMs
}

// mustAwaitSealing reports whether an append that needs a roll must wait, because the log's previous segment is not
// sealed yet and the file worker is behind. Logs that may use the disk space reserve, such as those of internal topics,
// never wait. Log.mu must be held.
func (r *roller) mustAwaitSealing() bool {
	l := r.log
	if l.dir.opts.MaxSegments <= 0 || l.cfg.SpacePriority.UsesReserve() {
		return false
	}
	n := len(l.segments)
	previousIsSealing := n > 1 && l.segments[n-2].state == segmentSealing
	return previousIsSealing && l.dir.fileWorker.Len() >= maxSealBacklog
}

// ErrTooManySegments refuses a mirrored batch whose offsets are so far ahead that it would begin yet another small segment.
var ErrTooManySegments = errors.New("the offsets leap ahead so often that the log dir has too many segments for the node's memory")

// checkOffsetGap returns an error if a batch that is copied from another log, and ends at lastOffset, may not be appended
// now. asFollower is true on a follower. It is false on the leader of a mirrored partition, which copies its batches from
// another cluster. Log.mu must be held.
//
// A segment spans at most 2^31 offsets, so a batch after a large gap in the offsets forces a roll that cannot be postponed.
// Many such batches would create many small segments. In a log with at least minSegmentsToLimit segments, a batch that forces
// a small segment to roll can therefore get two errors:
//
//   - ErrTooManySegments, on a leader whose log dir has at least half of MaxSegments. Such batches thus cannot use up the
//     whole limit. A follower never gets this error, because it must store whatever its leader has.
//   - ErrBusy, while the oldest of the last minSegmentsToLimit segments is not sealed, and so still has its preallocated space.
//     That slows the batches down to the pace of sealing.
func (r *roller) checkOffsetGap(lastOffset int64, asFollower bool) error {
	l := r.log
	limit := l.dir.opts.MaxSegments
	n := len(l.segments)
	if limit == 0 || n < minSegmentsToLimit {
		return nil
	}
	seg := l.segments[n-1]
	forcesRoll := lastOffset-seg.baseOffset > math.MaxInt32
	switch {
	case !forcesRoll || seg.size >= smallSegmentBytes:
		return nil
	case !asFollower && l.dir.segmentCount.load(l.dir) >= limit/2:
		return ErrTooManySegments
	case l.segments[n-minSegmentsToLimit].state != segmentSealed:
		return ErrBusy
	}
	return nil
}
