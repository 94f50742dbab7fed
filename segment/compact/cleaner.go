package compact

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/wait"
	"millrace/segment"
)

// This file is the scheduler of compaction: it starts passes and remembers how they ended. A pass compacts one log on one
// thread. As in Kafka, it first reads the keys of the dirty (not yet compacted) segments into an offset map, which has each
// key's latest offset. The threads form two pools, called lanes (lane.go):
//
//   - usualLane has the configured number of threads. It gets more while compaction is behind the producers. The number of
//     bytes by which compaction is behind is called the debt (debt.go).
//   - slowLane has one thread, for highly compressed logs.

// Config holds the settings that may change while the cleaner runs.
type Config struct {
	Threads           int     // concurrent passes while compaction keeps up; 0 pauses compaction
	DedupeBufferBytes int64   // total memory for offset maps, allocated only during a pass
	LoadFactor        float64 // maximum load of an offset map, in (0, 1]
	IOBufferBytes     int     // total memory for write buffers
	MaxBytesPerSecond float64 // limit on the bytes read and written by all passes
	BackoffMs         int64   // time to sleep when no log is due
}

// Options configures a Cleaner.
type Options struct {
	// Logs returns the logs to consider. It must be safe to call from any goroutine.
	Logs func() []*segment.Log
	// LastStableOffset returns the offset below which a log may be compacted. The default is the log's durable offset.
	LastStableOffset func(*segment.Log) int64
	// KeepsTombstones reports whether another replica may still lack records below the last stable offset. While that is so,
	// no delete horizon of the log expires, so its tombstones stay. It is called after LastStableOffset. The default is false.
	KeepsTombstones func(*segment.Log) bool
	// AppendedBytes returns the total bytes that were appended to compacted logs. The default is 0.
	AppendedBytes func() int64

	Config func() Config // returns the current settings
	Now    func() time.Time
	// ExpiryMs returns the time, in ms, against which delete horizons and compaction lags are checked. The default is
	// Now.
	ExpiryMs func() int64
	// ClusterTime returns the time from which new delete horizons count. The default is Now.
	ClusterTime func() time.Time
	Logger      *slog.Logger
}

// Cleaner compacts logs until it is closed. Its methods may be called from any goroutine.
type Cleaner struct {
	opts     Options
	ctx      context.Context
	stop     context.CancelFunc
	wake     chan struct{} // capacity 1; triggers a search for work
	done     chan struct{} // closed when all passes have ended
	throttle wait.Throttle // enforces Config.MaxBytesPerSecond

	readBytes, writtenBytes atomic.Int64 // totals of all passes
	mappedDirtyBytes        atomic.Int64 // dirty bytes whose keys were read into offset maps; a part of readBytes
	offsetMapBytes          atomic.Int64 // memory of the running passes' offset maps

	busyLogCount int // logs that were due or being compacted at the last call of choose; used only by the goroutine of run

	mu        sync.Mutex
	running   map[*segment.Log]lane // the logs that are being compacted, and the lanes of their passes
	histories map[*segment.Log]*history
	stats     Stats // incomplete: the method Stats adds the values that are kept elsewhere
}

// history is what the cleaner remembers about the earlier passes over a log.
type history struct {
	needsAnotherPass bool      // the last pass ended because its offset map was full
	lastFailure      error     // error of the last pass, if it made the log uncleanable
	failureCount     int       // consecutive failed passes
	retryAt          time.Time // no pass starts before this time
	lane             lane      // the lane of the next pass
}

// Start starts a Cleaner. The caller must close it before closing the log dirs.
func Start(o Options) *Cleaner {
	c := &Cleaner{
		opts: o, wake: make(chan struct{}, 1), done: make(chan struct{}),
		running: map[*segment.Log]lane{}, histories: map[*segment.Log]*history{},
	}
	if c.opts.LastStableOffset == nil {
		c.opts.LastStableOffset = (*segment.Log).DurableOffset
	}
	if c.opts.AppendedBytes == nil {
		c.opts.AppendedBytes = func() int64 { return 0 }
	}
	if c.opts.ClusterTime == nil {
		c.opts.ClusterTime = c.opts.Now
	}
	if c.opts.ExpiryMs == nil {
		c.opts.ExpiryMs = func() int64 { return c.opts.Now().UnixMilli() }
	}
	c.ctx, c.stop = context.WithCancel(context.Background())
	go c.run()
	return c
}

// Close cancels running passes and waits for them to end. Segments that were not replaced yet stay unchanged.
func (c *Cleaner) Close() {
	c.stop()
	<-c.done
}

// Wake makes the cleaner look for work now.
func (c *Cleaner) Wake() { wait.Wake(c.wake) }

// run starts a pass whenever a log is due and a thread is free.
func (c *Cleaner) run() {
	defer close(c.done)
	var passes sync.WaitGroup
	defer passes.Wait()
	var behind debt // how far compaction is behind the producers
	idle := true    // compaction was paused, or a configured thread had no work, when the last sleep began
	for c.ctx.Err() == nil {
		cfg := c.opts.Config()
		behind.update(cfg, c.opts.AppendedBytes(), c.mappedDirtyBytes.Load(), idle) // an idle cleaner has no debt
		for c.ctx.Err() == nil {
			if started := c.startPass(&passes, cfg, &behind); !started {
				break
			}
		}
		idle = cfg.Threads == 0 || c.freeLanes(cfg)[usualLane] // a thread that is still free has found no work

		// Sleep until a pass ends, Wake is called or the pause is over.
		pause := max(time.Duration(cfg.BackoffMs)*time.Millisecond, minBackoff)
		if !idle {
			pause = min(pause, debtInterval)
		}
		backoff := time.NewTimer(pause)
		select {
		case <-c.ctx.Done():
		case <-c.wake:
		case <-backoff.C:
		}
		backoff.Stop()
	}
}

// startPass starts a pass if a log is due and a thread is free, and reports whether it did. configured is the operator's
// configuration, without the threads that the debt adds.
func (c *Cleaner) startPass(passes *sync.WaitGroup, configured Config, behind *debt) bool {
	cfg := behind.withThreads(configured, c.busyLogCount)
	free := c.freeLanes(cfg)
	// A thread that the debt adds must wait until its offset map fits into the total memory. The running passes
	// may still use all of that memory, because they divided it among fewer threads.
	if cfg.Threads > configured.Threads && c.offsetMapBytes.Load()+maxOffsetMapBytes(cfg, usualLane) > cfg.DedupeBufferBytes {
		free[usualLane] = false
	}
	if !free[usualLane] && !free[slowLane] {
		return false
	}
	job, ok := c.choose(free)
	if !ok {
		return false
	}
	// Count the memory of the pass's offset map before the pass allocates it, so that the next call sees it.
	mapBytes := entryBytes * mapSlots(maxOffsetMapBytes(cfg, job.lane), cfg.LoadFactor, maxDirtyRecords(job.state))
	isBehind := behind.bytes >= debtBytesPerThread // the debt calls for at least one more thread
	c.offsetMapBytes.Add(mapBytes)
	passes.Go(func() {
		// Compaction normally runs at a low priority. Only a pass that helps to catch up keeps the normal priority.
		if catchesUp := isBehind && job.lane != slowLane; !catchesUp {
			lowerThreadPriority()
		}
		c.clean(job, cfg)
		c.offsetMapBytes.Add(-mapBytes)
		c.Wake()
	})
	return true
}

const (
	// minBackoff keeps a backoff of zero from causing a busy loop.
	minBackoff = 50 * time.Millisecond
	// debtInterval is how often the debt is updated while all threads are busy.
	debtInterval = time.Second
)

// clean runs one pass over a log that choose has marked as running.
func (c *Cleaner) clean(job candidate, cfg Config) {
	began := c.opts.ClusterTime()
	p := &pass{
		cleaner: c, ctx: c.ctx, cfg: cfg,
		log: job.log, state: job.state, lane: job.lane,
		nowMs: began.UnixMilli(), expiryMs: job.expiryMs,
	}
	needsAnotherPass, err := p.run() // another pass is needed if the offset map has filled up
	c.mu.Lock()
	delete(c.running, job.log)
	h := c.historyOf(job.log)
	h.needsAnotherPass = needsAnotherPass && err == nil
	previousFailure := h.lastFailure
	c.recordResult(h, err)
	isFirstFailure := h.lastFailure != nil && previousFailure == nil
	c.mu.Unlock()

	// Report the result. There is no message for a pass that was merely interrupted, as by Close.
	log := c.opts.Logger.With("topic", job.log.Topic(), "partition", job.log.Partition())
	switch {
	case err == nil:
		log.Debug("compacted log", "from", job.state.FirstDirty, "to", p.offsets.lastOffset+1, "more", needsAnotherPass)
	case errors.Is(err, errExpands):
		log.Info("log is very highly compressed; compacting it on a separate thread")
	case isFirstFailure: // only the first failure in a row is logged
		log.Error("failed to compact log; will retry", "err", err)
	case segment.IsTransient(err):
		log.Warn("failed to compact log for lack of disk space or file descriptors; will retry", "err", err)
	}
}

// retryBackoff gives the pause after a failed pass.
var retryBackoff = wait.Backoff{First: time.Minute, Max: time.Hour}

// recordResult records how a pass ended and when the log may be retried. c.mu must be held.
func (c *Cleaner) recordResult(h *history, err error) {
	now := c.opts.Now()
	switch {
	case err == nil:
		c.stats.Runs++
		c.stats.LastRun = now
		h.lastFailure, h.failureCount = nil, 0
	case errors.Is(err, errExpands):
		h.lane = slowLane // the log is very highly compressed; it is retried without a pause
	case errors.Is(err, segment.ErrSegmentGone), errors.Is(err, segment.ErrClosed), errors.Is(err, segment.ErrDirOffline),
		errors.Is(err, context.Canceled):
		// The log itself is healthy. It is retried if it still exists.
		h.retryAt = now.Add(time.Second)
	case segment.IsTransient(err):
		// The machine lacks disk space or file descriptors, which does not make the log uncleanable.
		c.stats.NoSpace++
		h.retryAt = now.Add(retryBackoff.First)
	default:
		c.stats.Failures++
		h.lastFailure = err
		h.retryAt = now.Add(retryBackoff.Delay(h.failureCount))
		h.failureCount++
	}
}

// historyOf returns the history of l, creating it if necessary. c.mu must be held.
func (c *Cleaner) historyOf(l *segment.Log) *history {
	h := c.histories[l]
	if h == nil {
		h = &history{}
		c.histories[l] = h
	}
	return h
}
