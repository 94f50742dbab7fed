package segment

import (
	"math"
	"time"
)

// Intervals of housekeeping.
const (
	housekeepingInterval = time.Second
	// slabIdleTimeout is how long after it was taken a slab of a log without unwritten data is given up.
	slabIdleTimeout = 10 * time.Second
	// hotTailTimeout is how long written slabs are kept as hot tail while memory is not wanted.
	hotTailTimeout = time.Minute
	// checkpointInterval is how long appended bytes wait for a checkpoint, at most.
	checkpointInterval = 5 * time.Second
	// diskFullRetentionInterval is how often retention is applied while the disk is full, whatever its interval.
	diskFullRetentionInterval = 3 * time.Second
	// producerExpiryInterval is how often silent producers are forgotten.
	producerExpiryInterval = time.Minute
)

// housekeeping is the dir's clock: it asks others for work that is due.
type housekeeping struct {
	dir  *Dir
	quit chan struct{}
	wake chan struct{} // capacity 1: too many files are open, or space was made
	done chan struct{}
	// retaining has something in it while a pass of retention is under way.
	retaining chan struct{}

	lastRetention, lastExpiry, lastCheckpoint time.Time
}

func newHousekeeping(d *Dir) *housekeeping {
	now := time.Now()
	return &housekeeping{
		dir: d, quit: make(chan struct{}), wake: make(chan struct{}, 1), done: make(chan struct{}), retaining: make(chan struct{}, 1),
		lastRetention: now, lastExpiry: now, lastCheckpoint: now,
	}
}

func (h *housekeeping) run() {
	defer close(h.done)
	tick := time.NewTicker(housekeepingInterval)
	defer tick.Stop()
	for {
		select {
		case <-h.quit:
			return
		case <-h.wake:
			h.dir.segmentCreator.retry()
			h.dir.space.Restore()
			h.dir.evictIdle()
		case now := <-tick.C:
			h.tick(now)
		}
	}
}

func (h *housekeeping) close() {
	close(h.quit)
	<-h.done
	h.retaining <- struct{}{} // when the last pass is over
}

// tick does what is due.
//
// On a full disk nothing deleted is kept for its delay: readers hold what they read open, and a producer that is refused
// is worth more than files that somebody might want back.
func (h *housekeeping) tick(now time.Time) {
	h.dir.checkFilesExist()
	hungry := h.dir.space.ClearFull()
	if hungry {
		h.dir.deleter.Expedite()
	}
	h.dir.segmentCreator.retry()
	h.dir.space.Restore()
	h.dir.pool.Trim(hotTailTimeout)
	h.dir.checkStall()
	checkpoint := due(&h.lastCheckpoint, now, checkpointInterval)
	expire := due(&h.lastExpiry, now, producerExpiryInterval)
	interval := h.dir.opts.RetentionCheckInterval
	if hungry {
		interval = min(interval, diskFullRetentionInterval)
	}
	retain := interval > 0 && len(h.retaining) == 0 && due(&h.lastRetention, now, interval)
	h.dir.evictIdle()
	logs := h.dir.openLogs.list()
	if expire || retain {
		logs = h.dir.all()
	}
	for _, l := range logs {
		if l.maintain(expire, hungry) && checkpoint {
			h.dir.checkpointer.suggest()
		}
	}
	if retain {
		h.retaining <- struct{}{}
		go h.applyRetention(logs)
	}
}

// applyRetention applies retention beside the turns: it flushes for each segment, and there may be thousands.
func (h *housekeeping) applyRetention(logs []*Log) {
	defer func() { <-h.retaining }()
	for _, l := range logs {
		if h.dir.closed.Load() {
			return
		}
		_, err := l.ApplyRetention()
		l.reportRetention(err)
	}
}

func due(last *time.Time, now time.Time, every time.Duration) bool {
	if now.Sub(*last) < every {
		return false
	}
	*last = now
	return true
}

// maintain looks after one log. It says whether a checkpoint would gain something.
func (l *Log) maintain(expire, hungry bool) (gain bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.canMaintain() || l.fileOp.running {
		return false
	}
	now := l.dir.nowMs()
	l.tail.releaseIdle(slabIdleTimeout)
	if seg := l.active(); seg != nil && seg.size > 0 && seg.out != nil && elapsedMs(&seg.createdMs, now) > l.rollover.maxAgeMs(&l.cfg) {
		if err := l.rollActive(now); err != nil {
			l.dir.log.Warn("segment not rolled", "topic", l.topic, "partition", l.partition, "err", err)
		}
	} else if seg != nil && !l.compaction.swapping && l.compactionOverdue(seg, now) {
		if err := l.rollIdle(seg, now); err != nil {
			l.dir.log.Warn("segment not rolled", "topic", l.topic, "partition", l.partition, "err", err)
		}
	}
	if expire {
		l.producers.Expire(l.dir.opts.ExpiryMs())
	}
	idle := idleTimeout
	if hungry && !l.cfg.SpacePriority.UsesReserve() {
		idle = idleTimeoutDiskFull
	}
	if elapsedMs(&l.rollover.lastAppendMs, now) > idle.Milliseconds() {
		if l.checkpoint.recoveryPoint < l.end.Load() {
			l.dir.checkpointer.suggest() // so that a start need not open it
		} else {
			l.closeIdle()
		}
	}
	return l.checkpoint.bytesSinceCheckpoint > 0
}

// compactionOverdue says that a segment nobody appends to any more keeps records from being compacted for longer than they may wait. Under
// l.mu.
func (l *Log) compactionOverdue(seg *segment, now int64) bool {
	if !l.cfg.Compact || l.cfg.MaxCompactionLagMs == math.MaxInt64 || !seg.idle() || seg.rebuildingIndex || seg.size == 0 {
		return false
	}
	since := seg.createdMs
	if l.rollover.lastAppendMs == 0 && seg.firstTimestamp >= 0 {
		since = min(since, seg.firstTimestamp) // it is as old as this process only because that was started anew
	}
	return now-since > l.rollover.maxAgeMs(&l.cfg)
}

// elapsedMs is how much time has passed since a moment, ms. If the clock was put back meanwhile, the moment is now: nothing waits
// until the clock is there again.
func elapsedMs(since *int64, now int64) int64 {
	*since = min(*since, now)
	return now - *since
}

// wakeUp has it look for what is to be done at once. Any goroutine, with any lock held.
func (h *housekeeping) wakeUp() {
	select {
	case h.wake <- struct{}{}:
	default:
	}
}
