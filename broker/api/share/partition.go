package share

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/share/sharestate"
	"millrace/broker/api/share/window"
	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/replication"
	"millrace/replication/election"
)

// phase is the stage of a share partition's life.
//
//	loading ──► active ◄──► verifying
//	   └──────────┴────────────┴──────► closed
type phase int8

const (
	loading   phase = iota
	active          // the only phase in which records are acquired
	verifying       // the coordinator is being asked whether the window is still valid
	closed
)

// partition is a share partition: one group's state in one partition, for one leader epoch.
type partition struct {
	s           *Service
	id          election.PartitionID
	key         sharestate.Key
	replica     *replication.Partition
	leaderEpoch int32
	user        fair.User // whose fetch has loaded the partition
	created     time.Time
	// ofCopy is set if the topic was a mirror's copy when the partition was loaded. A failback then replaces the stored state
	// even while the group has members.
	ofCopy atomic.Bool
	// life ends when the partition is closed. Its cause is the error for the requests that used the partition.
	life   context.Context
	cancel context.CancelCauseFunc
	reader reader

	mu       sync.Mutex
	held     fair.Holding // of Service.bytes
	phase    phase
	ready    chan struct{} // closed when the present loading or verification has succeeded
	windows  *window.Set   // nil until the state has been read
	image    *meta.Image   // whose configs windows and plan have
	plan     readPlan
	watches  []*watch // of the sessions that found no records
	expiry   *time.Timer
	expiryAt time.Time // when expiry fires, or zero
	store    storeState
	logged   orderLog
	letters  letterState
	reasons  map[int64]reason // by the offsets of archiving records
	outcomes outcomeState
	// verdictWait is nil unless a read has ended at a record whose verdict is awaited.
	verdictWait *verdictWait

	lingering   *time.Timer // nil unless requests without a session keep the partition loaded
	lingerUntil time.Time
	sweeps      int // calls of Sweep, which keep it loaded too
}

// readPlan is how the log is read. What was read under an earlier plan is discarded.
type readPlan struct {
	isolation replication.Isolation
	rules     Rules // not nil in an active partition that has been configured
	priority  bool  // the group is served by priority
	keys      bool  // the group is ordered by key
	levels    bool  // the priority of each record is needed
	ttlEnds   bool  // records can expire during a back-off
}

// headersSuffice reports whether all records are alike to the group, so that no scanner is needed.
func (r *readPlan) headersSuffice() bool { return !r.levels && !r.keys && r.rules.HidesNothing() }

// byPriority reports whether the group consumes the topic by priority.
func (s *Service) byPriority(t *meta.Topic, group *config.ShareGroup) bool {
	return s.opts.Filter.HasLevels(t.Config) && !group.Ordered
}

func newPartition(s *Service, group string, id election.PartitionID, replica *replication.Partition, leaderEpoch int32) *partition {
	p := &partition{
		s: s, id: id, key: sharestate.Key{Group: group, TopicID: id.Topic, Partition: id.Index},
		replica: replica, leaderEpoch: leaderEpoch, created: time.Now(), reader: reader{turn: make(chan struct{}, 1)}, ready: make(chan struct{}),
	}
	p.life, p.cancel = context.WithCancelCause(context.Background())
	return p
}

// err returns why the partition was closed, or nil.
func (p *partition) err() error { return context.Cause(p.life) }

// update calls f under the lock with a window that has the group's current configs, and then acts on what f has
// changed. It reports false, and does not call f, if the partition has no window or is closed.
func (p *partition) update(f func(*window.Set)) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.configure()
	if p.windows == nil || p.phase == closed {
		return false
	}
	p.skipPurged()
	f(p.windows)
	p.startPendingWork()
	return true
}

// configure applies the current configs of the group and the topic, which may close the partition. partition.mu must be
// held.
func (p *partition) configure() {
	if p.windows == nil || p.phase == closed {
		return
	}
	if im := p.s.opts.Image(); im != p.image {
		p.image = im
		if err := p.configureReads(im); err != nil {
			p.closeLocked(err)
		} else if !p.windows.Configure(limits(im, p.key.Group, im.TopicByID(p.id.Topic)), p.plan.priority) {
			p.s.opts.Logger.Info("reloading share partition to deliver by priority; its unacknowledged records will be delivered again",
				"group", p.key.Group, "partition", p.replica)
			p.closeLocked(kerr.NotLeaderForPartition)
		}
	}
	p.plan.levels = p.windows.Single() == nil
	p.limitOrder()
}

func (p *partition) configureReads(im *meta.Image) error {
	cfg := &im.GroupConfig(p.key.Group).Share
	p.plan.isolation = replication.ReadUncommitted
	if cfg.ReadCommitted {
		p.plan.isolation = replication.ReadCommitted
	}
	t := im.TopicByID(p.id.Topic)
	if t == nil {
		return kerr.NotLeaderForPartition
	}
	rules, err := p.s.opts.Filter.GroupRules(im, t, p.key.Group, p.plan.rules)
	if err != nil {
		p.s.opts.Logger.Error("failed to parse share.filter", "group", p.key.Group, "err", err)
		return kerr.UnknownServerError
	}
	p.plan.rules, p.plan.priority, p.plan.keys = rules, p.s.byPriority(t, cfg), cfg.Ordered
	p.plan.ttlEnds = rules.Expire() && cfg.RetryBackoff > 0
	p.logIgnoredPriority(t)
	return nil
}

// limits keeps failed and excluded records unfinished if the topic would delete them. In a queue that includes rejected ones.
func limits(im *meta.Image, group string, t *meta.Topic) window.Limits {
	cfg, deletes := &im.GroupConfig(group).Share, t.KeepsFor(group)
	hasLetters := cfg.DeadLetterTopic != "" && (im.ShareVersion() >= 2 || deletes)
	return window.Limits{
		MaxUnfinished: int64(cfg.MaxRecordLocks), DeliveryLimit: cfg.DeliveryCountLimit, LockDuration: cfg.RecordLockDuration,
		Backoff:     window.Backoff{Initial: cfg.RetryBackoff, Max: cfg.RetryBackoffMax, Multiplier: cfg.RetryBackoffMultiplier},
		DeadLetters: hasLetters || deletes && t.Name == group, DeadLetterExpired: cfg.DeadLetterExpired, KeepFailed: deletes,
		Renewable: cfg.RenewEnabled, Ordered: cfg.Ordered,
	}
}

// startPendingWork starts what the window's state calls for: a write, the lock timer, a fetch that waits, or the end of a
// partition that nobody uses. partition.mu must be held.
func (p *partition) startPendingWork() {
	if !p.charge() {
		return
	}
	p.startWrite()
	p.armExpiry()
	p.wakeWaiter()
	p.logStall()
	timed := p.windows.Count(window.Acquired) + p.windows.Count(window.BackingOff) // their times are not stored
	working := p.store.writing != nil || p.letters.copying || p.sweeps > 0
	if p.phase == active && !working && timed == 0 && p.lingering == nil && p.s.remove(p, true) {
		p.closeLocked(kerr.NotLeaderForPartition)
	}
}

// charge counts the memory of the windows against the share of the user who loaded the partition. If the share has no
// room, it closes the partition, which loses no record. It reports whether the partition is open. partition.mu must be held.
func (p *partition) charge() bool {
	if p.phase == closed {
		return false
	}
	size := partitionBytes + (p.windows.Bytes()+p.outcomes.all.RangeBytes())/windowStepBytes*windowStepBytes
	if size <= p.held.Amount {
		p.s.bytes.Set(&p.held, fair.Holding{User: p.held.User, Amount: size})
		return true
	}
	err := p.s.bytes.Grow(&p.held, p.held.User, size-p.held.Amount, 0)
	if err != nil {
		p.closeLocked(kerr.CoordinatorNotAvailable) // as when Service.find has no room
	}
	return err == nil
}

// nextOffset returns the offset at which a fetch should read, or false if a read would find nothing to acquire.
// partition.mu must be held.
func (p *partition) nextOffset() (int64, bool) {
	if p.phase != active {
		return 0, false
	}
	next, ok := p.windows.Next(p.bound())
	return next.Offset, ok && !p.waitsForVerdict(next.Offset)
}

// bound returns the offset below which records may be delivered. It also finishes the records that have been deleted.
// partition.mu must be held.
func (p *partition) bound() int64 {
	offsets := p.replica.Offsets()
	purged := p.skipPurged() // after the offsets were read, so that a purge is not reported as a deletion
	if p.phase == active && p.windows.SkipBelow(offsets.LogStart) || purged {
		p.startWrite()
	}
	if p.plan.isolation == replication.ReadCommitted {
		return offsets.LastStable
	}
	return offsets.HighWatermark
}

// Advanced implements replication.Watcher.
func (p *partition) Advanced(*replication.Partition) {
	if p.replica.CheckLeaderEpoch(p.leaderEpoch) != nil {
		p.close(kerr.NotLeaderForPartition)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.skipPurged() {
		p.startPendingWork()
	}
	p.wakeWaiter()
}

// minExpiryWait lets one pass over the windows end the locks and back-offs that are due at nearly the same time.
const minExpiryWait = 5 * time.Millisecond

// armExpiry makes the timer fire when the first lock or back-off ends, or earlier. partition.mu must be held.
func (p *partition) armExpiry() {
	at, ok := p.windows.NextExpiry()
	if !ok || !p.expiryAt.IsZero() && !at.Before(p.expiryAt) {
		return
	}
	p.expiryAt = at
	wait := max(time.Until(at), minExpiryWait)
	if p.expiry == nil {
		p.expiry = time.AfterFunc(wait, p.expire)
	} else {
		p.expiry.Reset(wait)
	}
}

func (p *partition) expire() {
	p.update(func(w *window.Set) {
		p.expiryAt = time.Time{}
		locks := w.Expire(time.Now())
		p.s.counters.expired.Add(locks)
		p.note(LockExpired, locks)
	})
}

// close ends the partition. The requests that wait for it get cause as their error.
func (p *partition) close(cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closeLocked(cause)
}

func (p *partition) closeLocked(cause error) {
	if p.phase == closed {
		return
	}
	p.phase = closed
	p.s.remove(p, false)
	p.cancel(cause)
	if p.expiry != nil {
		p.expiry.Stop()
	}
	if p.lingering != nil {
		p.lingering.Stop()
	}
	p.markWatches()
	p.dropReasons()
}

// skipPurged finishes the records that have been purged, even those that a member holds, and reports whether there were any.
// It must come before anything else that could finish them. partition.mu must be held.
func (p *partition) skipPurged() bool {
	below := p.replica.PurgedBelow()
	return below > 0 && p.phase == active && p.windows.Purge(below)
}
