package group

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/coordinator"

	"github.com/twmb/franz-go/pkg/kerr"
)

// shardState is the life cycle of a shard. Only an active shard serves its groups.
type shardState int8

const (
	notLeader shardState = iota // another broker coordinates these groups, or none
	loading                     // the partition is being read or migrated
	loaded                      // read, but waiting for a partition that may hold some of its groups (migration.go)
	active
	failed // the load failed and will be retried
)

// shard holds the groups of one partition of __consumer_offsets.
type shard struct {
	svc        *Service
	index      int32
	partitions int32 // of the offsets topic

	// legacyChecked is set once the partition is known to hold no groups of its legacyPartner.
	legacyChecked atomic.Bool

	mu       sync.Mutex
	deferred []func() // run by unlock after it has released the lock
	state    shardState
	epoch    int // incremented by each load and unload; callbacks from an earlier epoch are stale
	groups   map[string]*group
	offsets  int // number of committed offsets of all groups
	writer   *coordinator.Writer
	failing  bool // the last append failed

	// misplaced is the groups found in this partition that belong in another. It is nil unless loaded or active.
	misplaced misplacedGroups

	// pendingByAge holds an eviction function for each pending member, oldest first.
	pendingByAge *list.List
	pendingElem  map[*pendingMember]*list.Element

	commits commitQueue // offset commits that have not been answered
	retry   timer       // retries a failed load
	retries int

	// deleted holds the topics that were deleted while the shard was waiting to become active.
	deleted map[string]struct{}
}

// maxPendingMembers bounds the pending members of a shard. Beyond it the oldest is evicted. Its client then joins with
// an unknown member ID and starts over.
const maxPendingMembers = 2000

func newShard(s *Service, index, partitions int32) *shard {
	sh := &shard{svc: s, index: index, partitions: partitions, deleted: map[string]struct{}{}}
	sh.retry = timer{sh: sh, fire: sh.load}
	sh.commits.timer = timer{sh: sh, fire: sh.expireCommits}
	sh.reset()
	return sh
}

// reset discards the shard's groups. It does not change the state.
func (sh *shard) reset() {
	sh.groups = map[string]*group{}
	sh.offsets = 0
	sh.misplaced = nil
	sh.pendingByAge = list.New()
	sh.pendingElem = map[*pendingMember]*list.Element{}
}

func (sh *shard) lock() { sh.mu.Lock() }

// unlock releases the lock and then runs the functions passed to afterUnlock. Sending a reply can encode, write and
// call back into the service, none of which may happen under the lock.
func (sh *shard) unlock() {
	effects := sh.deferred
	sh.deferred = nil
	sh.mu.Unlock()
	for _, f := range effects {
		f()
	}
}

// afterUnlock runs f when the lock is released. The caller must hold the lock.
func (sh *shard) afterUnlock(f func()) { sh.deferred = append(sh.deferred, f) }

// ready returns nil if the shard can serve requests, and otherwise the error for the client. The caller must hold the
// lock.
func (sh *shard) ready() *kerr.Error {
	switch sh.state {
	case active:
		return nil
	case loading, loaded:
		return kerr.CoordinatorLoadInProgress
	}
	return kerr.NotCoordinator
}

// append writes records in order. done runs later, under the lock, with nil or with the error for the client. The error
// is NOT_COORDINATOR if the shard was unloaded meanwhile, even if the records were written. With no records, done runs
// once all earlier appends have completed. The caller must hold the lock.
func (sh *shard) append(records []coordinator.Record, done func(*kerr.Error)) {
	epoch := sh.epoch
	sh.writer.Append(records, func(err error) {
		sh.lock()
		defer sh.unlock()
		if sh.epoch != epoch {
			done(kerr.NotCoordinator)
			return
		}
		if err != nil && !sh.failing { // log once per run of failures
			sh.svc.log.Error("failed to append to "+OffsetsTopic, "partition", sh.index, "err", err)
		}
		sh.failing = err != nil
		done(coordinator.ErrorCode(err))
	})
	sh.afterUnlock(sh.writer.Flush)
}

// trackPending counts a pending member towards maxPendingMembers. The caller must hold the lock.
func (sh *shard) trackPending(g *group, p *pendingMember) {
	type evict = func()
	sh.pendingElem[p] = sh.pendingByAge.PushBack(evict(func() { g.expirePending(p) }))
	if sh.pendingByAge.Len() > maxPendingMembers {
		sh.pendingByAge.Front().Value.(evict)()
	}
}

func (sh *shard) untrackPending(p *pendingMember) {
	if e := sh.pendingElem[p]; e != nil {
		sh.pendingByAge.Remove(e)
		delete(sh.pendingElem, p)
	}
}

// becomeLeader starts to load the partition in the background, unless it is already loaded or being loaded.
func (sh *shard) becomeLeader() {
	sh.lock()
	defer sh.unlock()
	if sh.state != notLeader && sh.state != failed {
		return
	}
	sh.load()
}

// leads reports whether this broker coordinates the shard's groups, even if it is still loading them. If the broker
// leads the partition but Elected was not called, leads starts the load. Every client passes through here, because it
// begins with FindCoordinator.
func (sh *shard) leads() bool {
	sh.lock()
	state := sh.state
	sh.unlock()
	if state != notLeader {
		return true
	}
	if sh.svc.opts.Topics.Partition(OffsetsTopic, sh.index) == nil {
		return false
	}
	sh.becomeLeader()
	return true
}

// load queues the partition for loading. The caller must hold the lock.
func (sh *shard) load() {
	sh.disarm(&sh.retry)
	sh.state = loading
	sh.epoch++
	sh.reset()
	epoch := sh.epoch
	sh.svc.queueLoad(func() { sh.loadNow(epoch) })
}

// loadNow reads the partition. It runs on a loader goroutine.
func (sh *shard) loadNow(epoch int) {
	start := sh.svc.monotonicNow()
	part := sh.svc.opts.Topics.Partition(OffsetsTopic, sh.index)
	r := &replay{sh: sh, epoch: epoch, misplaced: misplacedGroups{}}
	var err error
	if part != nil {
		err = coordinator.Load(part, r.record)
	}

	sh.lock()
	switch {
	case sh.epoch != epoch || sh.svc.stopping(): // unloaded during the read, or about to be
	case part == nil:
		sh.state = notLeader
	case err != nil:
		sh.failLoad(err)
	default:
		sh.state = loaded
		sh.writer = coordinator.NewWriter(part, sh.svc.now)
		sh.setMisplaced(r.misplaced)
		sh.svc.log.Debug("loaded a partition of "+OffsetsTopic, "partition", sh.index, "groups", len(sh.groups),
			"offsets", sh.offsets, "took", sh.svc.monotonicNow()-start)
	}
	sh.unlock()
	sh.svc.loadEnded(sh)
}

// failLoad discards what was loaded and schedules a retry with exponential backoff. The caller must hold the lock.
func (sh *shard) failLoad(err error) {
	sh.state = failed
	sh.reset()
	wait := min(time.Second<<min(sh.retries, 6), time.Minute)
	sh.retries++
	sh.svc.log.Error("failed to load a partition of "+OffsetsTopic+"; its groups are unavailable",
		"partition", sh.index, "err", err, "retry_in", wait)
	sh.arm(&sh.retry, wait)
}

// activate starts to serve the groups of a loaded shard. It does nothing in any other state.
func (sh *shard) activate() {
	sh.lock()
	defer sh.unlock()
	if sh.state != loaded {
		return
	}
	sh.state = active
	sh.retries = 0
	for _, g := range sh.groups {
		g.resume()
		g.deleteOrphanedOffsets()
	}
	clear(sh.deleted)
}

// resign stops serving the partition.
func (sh *shard) resign() {
	sh.lock()
	defer sh.unlock()
	sh.unload()
}

// unload discards the shard's groups and answers every waiting request with NOT_COORDINATOR. The caller must hold the
// lock.
func (sh *shard) unload() {
	sh.epoch++
	sh.state = notLeader
	sh.disarm(&sh.retry)
	if sh.writer != nil {
		sh.writer.Close(kerr.NotCoordinator)
		sh.writer = nil
	}
	for _, g := range sh.groups {
		g.abandon()
	}
	sh.commits.failAll(sh, kerr.NotCoordinator)
	sh.reset()
}
