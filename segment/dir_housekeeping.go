package segment

import (
	"slices"
	"sync"
	"time"

	"millrace/net/wait"
)

// Intervals of housekeeping.
const (
	housekeepingInterval = time.Second
	// slabIdleTimeout is how long a log without unwritten data keeps its current slab, the memory buffer that receives
	// its appends.
	slabIdleTimeout = 10 * time.Second
	// hotTailTimeout is how long a slab stays in the pool for readers after its data was written, unless the memory is
	// needed earlier.
	hotTailTimeout = time.Minute
	// checkpointInterval is how often a checkpoint is requested if logs have new data. A checkpoint flushes the segments
	// and advances their recovery points, so that recovery after a crash has less to read.
	checkpointInterval = 5 * time.Second
	// diskFullRetentionInterval is how often retention runs while the disk is full, whatever is configured.
	diskFullRetentionInterval = 3 * time.Second
	// producerExpiryInterval is how often inactive producers are expired.
	producerExpiryInterval = time.Minute
)

// housekeeping is the log dir's periodic work. It mostly asks other goroutines to do what is due.
type housekeeping struct {
	*worker // woken to retry work that waits for space or file descriptors
	dir     *Dir
	// retentionRunning and saveRunning are semaphores of capacity 1. retentionRunning holds a value while a retention pass is
	// running.
	retentionRunning chan struct{}
	// saveRunning holds a value while offsets are being written to the checkpoint files.
	saveRunning chan struct{}

	rechecks retentionRechecks // extra retention checks of logs whose limits have changed

	// When each of the less frequent tasks was last due.
	lastRetention, lastExpiry, lastCheckpoint, lastHighWatermarks time.Time
}

func newHousekeeping(d *Dir) *housekeeping {
	now := time.Now()
	return &housekeeping{
		dir: d, worker: newWorker(),
		retentionRunning: make(chan struct{}, 1), saveRunning: make(chan struct{}, 1),
		lastRetention: now, lastExpiry: now, lastCheckpoint: now, lastHighWatermarks: now,
	}
}

func (h *housekeeping) run() {
	defer close(h.done)
	tick := wait.NextTick(housekeepingInterval)
	for {
		select {
		case <-h.quit:
			return
		case <-h.signal:
			h.dir.segmentCreator.retry() // retries the new segments that could not be created
			h.dir.space.Restore()        // recreates the file that reserves disk space, if it was released
			h.dir.evictIdle()            // closes the files of some logs if too many are open
		case now := <-tick:
			tick = wait.NextTick(housekeepingInterval)
			h.tick(now)
		}
	}
}

// close stops the goroutine, and waits for a retention pass or a write of offsets that it has started.
func (h *housekeeping) close() {
	h.stop()
	// Each send blocks until the goroutine that has put a value in the channel has ended.
	h.retentionRunning <- struct{}{}
	h.saveRunning <- struct{}{}
}

// tick does what is due: first the work for the whole log dir, and then the work for each log. Retention and the writing
// of checkpoint files wait for the disk, so tick only starts them.
func (h *housekeeping) tick(now time.Time) {
	h.dir.checkFilesExist()
	diskFull := h.checkDiskSpace()
	h.dir.pool.Trim(hotTailTimeout)

	// Decide which of the less frequent tasks are due. A negative interval disables retention, and a retention pass does not
	// start while the previous one is running.
	checkpointDue := restartIfDue(&h.lastCheckpoint, now, checkpointInterval)
	expiryDue := restartIfDue(&h.lastExpiry, now, producerExpiryInterval)
	retentionInterval := h.dir.opts.RetentionCheckInterval
	if diskFull {
		retentionInterval = min(retentionInterval, diskFullRetentionInterval)
	}
	retentionDue := false
	if retentionInterval > 0 && len(h.retentionRunning) == 0 {
		retentionDue = restartIfDue(&h.lastRetention, now, retentionInterval)
	}
	h.dir.evictIdle() // closes the files of some logs if too many are open

	// Most ticks visit only the logs whose active segment is open. Producer expiry and retention concern idle logs too.
	logs := h.dir.openLogs.list()
	if expiryDue || retentionDue {
		logs = h.dir.Logs()
		h.dir.segmentCount.recount(h.dir, logs) // done here because it also needs the list of all logs
	}
	for _, l := range logs {
		hasNewData := l.maintain(expiryDue, diskFull)
		if hasNewData && checkpointDue {
			h.dir.checkpointer.request()
		}
	}

	// Start the work that waits for the disk, each kind on its own goroutine.
	if retentionDue {
		h.retentionRunning <- struct{}{}
		go h.applyRetention(logs)
	} else if retentionInterval > 0 && len(h.retentionRunning) == 0 {
		h.recheckRetention(now)
	}
	if len(h.saveRunning) == 0 && h.dir.Err() == nil {
		h.saveRunning <- struct{}{}
		withHighWatermarks := restartIfDue(&h.lastHighWatermarks, now, h.dir.opts.HighWatermarkCheckpointInterval)
		go h.saveOffsets(withHighWatermarks)
	}
}

// checkDiskSpace reports whether the disk is full, or was since the last tick. It also retries the work that has found no
// space.
//
// On a full disk, deleted files are removed without waiting for file.delete.delay.ms. That is safe, because readers keep
// the files that they use open. Serving producers matters more than the chance to restore a deleted file.
func (h *housekeeping) checkDiskSpace() (diskFull bool) {
	diskFull = h.dir.space.ClearFull()
	if diskFull {
		h.dir.deleter.Expedite()
	}
	h.dir.segmentCreator.retry()
	h.dir.space.Restore()   // recreates the file that reserves disk space, if it was released
	h.dir.checkSpaceAgain() // notes whether a full disk has ample space again
	return diskFull
}

// saveOffsets writes the checkpoint files that have changed. It has its own goroutine, because housekeeping must go on
// while the disk hangs. It does not log a lack of space or file descriptors: a full disk is reported elsewhere, and the
// next tick tries again.
func (h *housekeeping) saveOffsets(withHighWatermarks bool) {
	defer func() { <-h.saveRunning }()
	if err := h.dir.saveOffsets(withHighWatermarks); err != nil && !IsTransient(err) {
		h.dir.log.Warn("failed to write an offset checkpoint; retrying", "dir", h.dir.opts.Path, "err", err)
	}
}

// recheckRetention starts a retention pass over the logs whose limits have recently changed. No pass may be running.
func (h *housekeeping) recheckRetention(now time.Time) {
	logs := slices.DeleteFunc(h.rechecks.takeDue(now), (*Log).isClosed)
	if len(logs) > 0 {
		h.retentionRunning <- struct{}{}
		go h.applyRetention(logs)
	}
}

// applyRetention runs a retention pass. It has its own goroutine, because it syncs for each segment and there may be
// thousands.
func (h *housekeeping) applyRetention(logs []*Log) {
	defer func() { <-h.retentionRunning }()
	for _, l := range logs {
		if h.dir.closed.Load() {
			return
		}
		_, err := l.ApplyRetention()
		l.retention.report(err)
	}
}

// restartIfDue reports whether interval has passed since *last. If so, it restarts the interval by setting *last to now.
func restartIfDue(last *time.Time, now time.Time, interval time.Duration) bool {
	if now.Sub(*last) < interval {
		return false
	}
	*last = now
	return true
}

// maintain does the periodic work of one log: it rolls an old segment, expires producers if expiryDue is set, and closes
// the files of an idle log. It reports whether the log has data for a checkpoint. It does not wait for a log that is busy with
// a file operation (see log_fileop.go), but leaves it to a later tick.
func (l *Log) maintain(expiryDue, diskFull bool) (hasNewData bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.canMaintain() || l.fileOp.running {
		return false
	}
	now := l.dir.nowMs()
	l.tail.releaseIdle(slabIdleTimeout)
	if err := l.rollIfOld(now); err != nil {
		l.dir.log.Warn("failed to roll a segment", "topic", l.topic, "partition", l.partition, "err", err)
	}
	// Free memory: cached aborted transactions, and with expiryDue also inactive producers and references to recycled slabs.
	l.aborts.evictUnused(now)
	if expiryDue {
		l.tail.prune()
		l.producers.Expire(l.dir.opts.ExpiryMs())
	}
	// Close an idle log. On a full disk it is closed sooner, because other logs may need its preallocated space. The logs
	// that may use the disk space reserve are exempt from that.
	timeout := idleTimeout
	if diskFull && !l.cfg.SpacePriority.UsesReserve() {
		timeout = idleTimeoutDiskFull
	}
	idleMs := elapsedMs(&l.roller.lastAppendMs, now)
	if idleMs > timeout.Milliseconds() {
		if l.checkpoint.recoveryPoint < l.end.Load() {
			l.dir.checkpointer.request() // a checkpoint first, so that recovery after a crash need not read the log
		} else {
			l.closeIdle()
		}
	}
	return l.checkpoint.bytesSinceCheckpoint > 0
}

// rollIfOld rolls the active segment if its age calls for that. mayRollEarly postpones the roll of a small segment if there
// are too many segments. Log.mu must be held, and is released during a roll.
func (l *Log) rollIfOld(now int64) error {
	seg := l.segments.active()
	if seg == nil {
		return nil
	}
	// A segment that is open for writing rolls once it has reached segment.ms.
	if openWithRecords := seg.size > 0 && seg.out != nil; openWithRecords {
		ageMs := elapsedMs(&seg.createdMs, now)
		if ageMs > l.roller.maxAgeMs(&l.cfg) && l.roller.mayRollEarly(seg, now) {
			return l.roller.rollActive(now)
		}
	}
	// An idle segment, whose files are closed, rolls only if its records are overdue for compaction. It does not roll while
	// other work is replacing or removing segments (swapping).
	if !l.swapping && l.roller.compactionOverdue(seg, now) && l.roller.mayRollEarly(seg, now) {
		return l.roller.rollIdle(seg, now)
	}
	return nil
}

// elapsedMs returns the time since *since. If the clock has been set back it resets *since to now, so that nothing
// waits for the clock to catch up.
func elapsedMs(since *int64, now int64) int64 {
	*since = min(*since, now)
	return now - *since
}

// A log whose retention limits have changed is checked at once, and then every recheckInterval for recheckPeriod. One
// check is not enough: the log may be between two leaders, its retention may be suspended, or its newest record may
// expire a moment later.
const (
	recheckInterval = 3 * time.Second
	recheckPeriod   = time.Minute
)

// retentionRechecks schedules the extra retention checks of logs whose limits have changed. Its methods may be called with
// Log.mu held.
type retentionRechecks struct {
	mu   sync.Mutex
	logs map[*Log]recheck
}

// recheck holds the times of a log's next check, and of the end of its checks.
type recheck struct{ next, end time.Time }

func (r *retentionRechecks) add(l *Log, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.logs == nil {
		r.logs = map[*Log]recheck{}
	}
	r.logs[l] = recheck{next: now, end: now.Add(recheckPeriod)}
}

// takeDue returns the logs that must be checked now, and schedules their next checks.
func (r *retentionRechecks) takeDue(now time.Time) (logs []*Log) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for l, c := range r.logs {
		if now.Before(c.next) {
			continue
		}
		logs = append(logs, l)
		r.logs[l] = recheck{next: now.Add(recheckInterval), end: c.end}
		if now.After(c.end) {
			delete(r.logs, l)
		}
	}
	return logs
}
