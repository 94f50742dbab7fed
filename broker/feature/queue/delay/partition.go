package delay

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/feature/queue/delay/due"
	"millrace/replication"
	"millrace/segment"
)

// Times of the next step, in milliseconds since the Unix epoch.
const (
	atOnce int64 = 0
	never  int64 = math.MaxInt64
)

// activity says whether a partition's goroutine runs.
type activity uint8

const (
	idle    activity = iota
	running          // its step has seen every change so far
	woken            // it runs, and must take another step
	stopped
)

// owner is the immutable part of a partition.
type owner struct {
	service *Service
	replica *replication.Partition
	logger  *slog.Logger
	ctx     context.Context
}

// partition runs delayed delivery for one replica.
type partition struct {
	owner
	cancel context.CancelFunc // stops the partition at its next step

	mu       sync.Mutex
	activity activity
	requests []*request

	recent atomic.Bool // the partition is in Service.recent
	ticked atomic.Bool // the next step must check retention
	// published is written after each step.
	published struct {
		leads      atomic.Bool
		refused    atomic.Bool  // see term.refused
		start, end atomic.Int64 // of the index
		waiting    atomic.Int64 // 0 unless the replica leads
		countedEnd atomic.Int64 // waiting reflects the offsets below it; 0 unless the replica leads
		indexBytes atomic.Int64
		failing    atomic.Bool  // the replica leads, and its steps fail
		noSpace    atomic.Bool  // they fail because the disk is full
		dueMs      atomic.Int64 // when the next release is or was due; never unless the replica leads
		stepMs     atomic.Int64 // when the last step began
		blocked    atomic.Pointer[blockedHold]
	}

	// Owned by the goroutine.
	timer   *time.Timer
	store   *store // nil until the first step
	term    *term  // nil unless the replica leads
	failure failure
}

func startPartition(s *Service, replica *replication.Partition) *partition {
	p := &partition{owner: owner{service: s, replica: replica, logger: s.opts.Logger.With("partition", replica.String())}}
	p.ctx, p.cancel = context.WithCancel(s.ctx)
	p.published.dueMs.Store(never)
	p.timer = time.AfterFunc(math.MaxInt64, p.wake)
	s.running.Add(1)
	replica.Watch(p)
	p.wake()
	return p
}

// Advanced implements replication.Watcher. A follower's new records wait for the tick.
func (p *partition) Advanced(*replication.Partition) {
	if p.published.leads.Load() || p.replica.IsLeader() {
		p.wake()
	} else {
		p.markRecent()
	}
}

// markRecent makes the next tick visit the partition.
func (p *partition) markRecent() {
	if p.recent.Load() || p.recent.Swap(true) {
		return
	}
	s := p.service
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recent = append(s.recent, p)
}

// tick wakes the partition if it has work. It also makes up for a timer that a step of the clock has made late.
func (p *partition) tick(nowMs int64) {
	seen, r := &p.published, p.replica
	leads := r.IsLeader()
	if leads && p.retentionWaits() {
		p.ticked.Store(true)
	} else if seen.refused.Load() && r.Log().Config().Refusal.Err != nil {
		if r.Log().LogStartOffset() == seen.start.Load() {
			return
		}
	} else if !seen.refused.Load() && leads == seen.leads.Load() && r.HighWatermark() == seen.end.Load() && r.Log().LogStartOffset() == seen.start.Load() &&
		nowMs < seen.dueMs.Load() && seen.stepMs.Load()-nowMs < minStepBackMs {
		return
	}
	p.wake()
}

// wake has the partition take a step. It does not block.
func (p *partition) wake() {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch p.activity {
	case idle:
		p.activity = running
		go p.run()
	case running:
		p.activity = woken
	}
}

func (p *partition) run() {
	for p.ctx.Err() == nil {
		nextMs := never
		err := p.service.limitsOf(p.replica.Log()).steps.do(p.ctx, userOf(p.replica.Topic), func() (err error) {
			nextMs, err = p.step()
			return err
		})
		if err != nil {
			nextMs = p.handle(err)
		}
		p.publish()
		p.markRecent()
		if nextMs != atOnce && p.rest(nextMs) {
			return
		}
	}
	p.stop()
}

// rest ends the goroutine's work until the given time, unless the partition has been woken.
func (p *partition) rest(untilMs int64) bool {
	if untilMs == never {
		p.timer.Stop()
	} else {
		p.timer.Reset(time.UnixMilli(untilMs).Sub(time.UnixMilli(p.service.opts.NowMs())))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.activity == woken {
		p.activity = running
		return false
	}
	p.activity = idle
	return true
}

func (p *partition) stop() {
	p.replica.Unwatch(p)
	p.timer.Stop()
	p.endTerm()
	if p.store != nil {
		p.store.close()
	}
	p.mu.Lock()
	p.activity = stopped
	p.mu.Unlock()
	p.service.running.Done()
}

// step does a bounded amount of work, and returns when the next step is due. Events may bring that forward.
func (p *partition) step() (nextMs int64, err error) {
	w := newWorker(p.service.opts.Slots.ForNode(p.ctx))
	defer w.free()
	nowMs := p.service.opts.NowMs()
	p.followTime(nowMs)
	retries := nowMs >= p.failure.retryMs
	p.followRole() // first, so that the store is checked against the log that the term began with
	if p.term != nil {
		p.serveUrgent()
	}
	if err := p.openStore(); err != nil {
		return never, err
	}
	p.store.trim() // the index may still have sources that another leader has replaced and deleted
	if nextMs, err = p.store.update(w, p.replica.HighWatermark(), p.term != nil); err != nil {
		return never, err
	}
	if p.term != nil {
		leadMs, err := p.lead(w)
		if err != nil {
			return never, err
		}
		nextMs = min(nextMs, leadMs)
	}
	if retries {
		p.failure = failure{}
	}
	return nextMs, nil
}

// followRole begins and ends terms.
func (p *partition) followRole() {
	epoch := p.replica.LeaderEpoch()
	log := p.replica.Log()
	end, err := p.replica.LogEndOffsetInEpoch(epoch)
	if t := p.term; t != nil && err == nil && t.epoch == epoch && t.log == log {
		return
	}
	p.endTerm()
	if err == nil {
		p.failure = failure{}
		p.term = &term{epoch: epoch, log: log, marksEnd: end, dueMs: never, roundMessages: maxRoundMessages}
		p.service.leading.Add(1)
		p.published.leads.Store(true)
	}
}

func (p *partition) endTerm() {
	if p.term != nil {
		p.service.leading.Add(-1)
	}
	p.term = nil
	p.published.blocked.Store(nil)
	p.published.leads.Store(false)
	for _, r := range p.takeRequests(func(*request) bool { return true }) {
		r.done <- errNotLeader
	}
}

// openStore loads the index of the replica's current log.
func (p *partition) openStore() (err error) {
	log := p.replica.Log()
	if p.store != nil && p.store.log != log { // the replica has moved to another log dir
		p.store.close()
		p.store = nil
	}
	if p.store == nil {
		if p.store, err = openStore(p, log); err != nil {
			return err
		}
	}
	if p.store.corrupt != nil {
		p.store.reset(p.store.corrupt)
	} else if !p.store.matchesLog() {
		p.store.reset(errTruncated)
	}
	return nil
}

func (p *partition) publish() {
	seen, waiting, dueMs := &p.published, int64(0), never
	if p.store != nil {
		seen.start.Store(p.store.start)
		seen.end.Store(p.store.index.End)
		seen.indexBytes.Store(p.store.index.SetBytes())
		if p.term != nil {
			// A message that is due when it is produced has not been overdue before.
			waiting, dueMs = p.store.index.Len(), max(p.term.dueMs, min(seen.dueMs.Load(), p.service.opts.NowMs()))
		}
	}
	seen.failing.Store(p.term != nil && p.failure.retryMs != 0)
	seen.refused.Store(p.term != nil && p.term.refused)
	seen.noSpace.Store(p.term != nil && p.failure.noSpace)
	seen.countedEnd.Store(0)
	seen.waiting.Store(waiting)
	if p.store != nil && p.term != nil {
		seen.countedEnd.Store(p.store.index.End)
	}
	seen.dueMs.Store(dueMs)
}

// failure describes a series of failed steps.
type failure struct {
	sinceMs int64
	retryMs int64 // the leader appends nothing before this time
	logged  bool
	noSpace bool // the last step found the disk full
}

const (
	maxRetryDelayMs = 500
	// logFailureAfterMs keeps the failures that end a term or a partition out of the log.
	logFailureAfterMs = 2000
)

// handle returns when to retry after a failed step.
func (p *partition) handle(err error) (nextMs int64) {
	switch {
	case errors.Is(err, due.ErrCorrupt):
		p.store.reset(err)
	case replication.MustWait(err):
		if p.replica.Await(err, maxRetryDelayMs*time.Millisecond) {
			return atOnce
		}
	}
	f, nowMs := &p.failure, p.service.opts.NowMs()
	f.noSpace = errors.Is(err, segment.ErrNoSpace)
	if f.sinceMs == 0 {
		f.sinceMs = nowMs
	}
	if !f.logged && nowMs-f.sinceMs >= logFailureAfterMs && p.replica.Err() == nil {
		f.logged = true
		p.logger.Warn("failed to process delayed messages; will retry", "err", err)
	}
	f.retryMs = nowMs + min(max(nowMs-f.sinceMs, 5), maxRetryDelayMs)
	return f.retryMs
}
