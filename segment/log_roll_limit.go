package segment

import (
	"errors"
	"math"
	"sync/atomic"
)

// A client decides how often a log rolls: by segment.ms, by segment.index.bytes, or only by the timestamps of its
// records. Each segment costs memory and files, and until it is sealed also a descriptor and preallocated space. With
// DirOptions.MaxSegments, small segments therefore roll later than those settings ask, and appends wait for sealing.
const (
	// smallSegmentBytes is the size below which a roll may be postponed. It is the smallest segment.bytes.
	smallSegmentBytes = 1 << 20
	// A log rolls its first promptSegments segments on time. Each further one raises the minimum age of a small segment
	// by minAgeStepMs, so the number of segments grows only with the square root of time.
	promptSegments = 32
	minAgeStepMs   = 1000
	// crowdedSegments is how many segments a log may reach by rolling small ones once the log dir has MaxSegments.
	crowdedSegments = 4
	// maxSealBacklog is the number of jobs at which the file worker is behind. A roll adds two.
	maxSealBacklog = 256
)

// segmentCount estimates the number of segments in a log dir. It includes those deleted since the last recount.
type segmentCount struct {
	beyondCreated atomic.Int64 // the count minus DirStats.SegmentsCreated
}

func (c *segmentCount) load(d *Dir) int64 {
	return c.beyondCreated.Load() + d.stats.SegmentsCreated.Load()
}

// recount counts the segments of logs, which are all logs of d.
func (c *segmentCount) recount(d *Dir, logs []*Log) {
	n := -d.stats.SegmentsCreated.Load()
	for _, l := range logs {
		l.mu.Lock()
		n += int64(len(l.segments))
		l.mu.Unlock()
	}
	c.beyondCreated.Store(n)
}

// mayRollEarly reports whether the active segment may roll because of its age or its index. Log.mu must be held.
func (r *roller) mayRollEarly(seg *segment, now int64) bool {
	l := r.log
	limit := l.dir.opts.MaxSegments
	n := int64(len(l.segments))
	switch {
	case limit == 0 || seg.size >= smallSegmentBytes:
		return true
	case l.dir.fileWorker.Len() >= maxSealBacklog:
		return false
	case l.dir.segmentCount.load(l.dir) >= limit && n >= crowdedSegments:
		return false
	}
	return elapsedMs(&seg.createdMs, now) >= (n-promptSegments)*minAgeStepMs
}

// mustAwaitSealing reports whether the log rolls faster than the file worker seals. Log.mu must be held.
func (r *roller) mustAwaitSealing() bool {
	l := r.log
	n := len(l.segments)
	return l.dir.opts.MaxSegments > 0 && !l.cfg.SpacePriority.UsesReserve() &&
		n > 1 && l.segments[n-2].state == segmentSealing && l.dir.fileWorker.Len() >= maxSealBacklog
}

// ErrTooManySegments refuses a mirrored batch whose offsets are so far ahead that it would begin yet another small segment.
var ErrTooManySegments = errors.New("the offsets leap ahead so often that the log dir has too many segments for the node's memory")

// checkLeap returns an error if a copied batch that ends at last may not be appended now. A segment spans at most 2^31 offsets,
// so one small batch after a large gap in the offsets forces a roll, which cannot be postponed. following is false for the
// leader of a mirrored partition. Log.mu must be held.
func (r *roller) checkLeap(last int64, following bool) error {
	l := r.log
	limit := l.dir.opts.MaxSegments
	n := len(l.segments)
	if limit == 0 || n < crowdedSegments {
		return nil
	}
	seg := l.segments[n-1]
	forcesRoll := last-seg.baseOffset > math.MaxInt32
	switch {
	case !forcesRoll || seg.size >= smallSegmentBytes:
		return nil
	case !following && l.dir.segmentCount.load(l.dir) >= limit/2:
		return ErrTooManySegments
	case l.segments[n-crowdedSegments].state != segmentSealed: // it still has its preallocated space
		return ErrBusy
	}
	return nil
}
