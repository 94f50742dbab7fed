package replication

import (
	"strconv"
	"sync"
	"sync/atomic"

	"millrace/net/wait"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/invariant"
)

// Partition is this broker's replica of one partition. It joins a log to an isr.Replica, the state machine of the
// replication protocol. An event is one call of that state machine, and takes these steps:
//
//  1. Lock p.mu, and call p.newEvent.
//  2. Call a method of p.replica, which returns actions, and have p.act carry them out.
//  3. Call p.unlock, which releases p.mu and then delivers the notifications that the actions have queued in p.waiters.
//
// A Swap (swap.go) replaces the log with a copy in another log dir.
type Partition struct {
	Topic   string
	TopicID [16]byte
	Index   int32

	node  *Node
	timer wait.Entry[Partition] // guarded by timers.mu

	// Written under mu; read by any goroutine.
	log           atomic.Pointer[partitionLog] // replaced by a Swap
	offlineErr    atomic.Pointer[error]        // why the partition is in the lifecycle state offline, or nil
	status        atomic.Uint64                // the role and the leader epoch; see type status
	highWatermark atomic.Int64
	corrupt       atomic.Bool // the log is corrupt, and the goroutine of repair.go is running

	// tier is what the remote store has. It is nil without tiered storage.
	tier atomic.Pointer[isr.Tier]
	// lostFrom is nil unless the replica has become the leader with a log that may have lost records. It is then the first
	// offset that may be lost.
	lostFrom atomic.Pointer[int64]
	// purgeOffset is the offset below which a user has asked to drop records. It lets share groups tell such a purge from a
	// deletion by retention; see NotePurge.
	purgeOffset atomic.Int64
	// keptFrom is the first offset that a follower which is catching up still needs. Retention stops there; see KeptFrom.
	keptFrom atomic.Int64

	// appending tells the log's OnDurable callback that an append holds mu, so that the callback does not wait for mu.
	appending appendState

	// changes has the locks for the changes to the log that wait for the disk.
	changes logChanges

	// mu guards the fields below. It is never held across I/O.
	mu       sync.Mutex
	replica  *isr.Replica
	life     lifecycle
	swapping bool     // a Swap is in progress, so appends must wait
	waiters  waiters  // the appends and watchers that wait for the partition
	senders  []sender // on a leader, one for each follower that has subscribed to be sent its records
	// servedAsFollower is whether consumers could read from this replica as a follower at the end of the last event.
	servedAsFollower bool
	// unsyncedStart is set while a log start offset that was adopted from the leader is being written.
	unsyncedStart        *logStartSync
	expectsFollowerReads bool // this leader has referred a consumer to a follower; see ExpectFollowerReads

	// For tiered storage. These two need no lock.
	storeIntact    atomic.Bool           // the remote store is known to have all uploads; see SetStoreIntact
	restoreFailure atomic.Pointer[error] // the result of the last restore; see RestoreFailure
}

// lifecycle says whether the replica is stopped, and why.
type lifecycle uint8

const (
	running   lifecycle = iota
	logFailed           // the log has failed; a Swap may still replace the log
	offline             // a Swap has failed, or the replica was elected in an epoch older than its log's
	closed              // Stop was called
)

// lifecycleTransitions lists the states that may follow each state.
var lifecycleTransitions = invariant.Transitions[lifecycle]{
	running:   {logFailed, offline, closed},
	logFailed: {running, offline, closed},
	offline:   {closed},
}

// start gives a new partition its log and its replica. A follower numbers the subscriptions that it sends to its leader.
// The numbers begin above lastSubscription, so that none repeats a number of an earlier Partition with the same ID.
func (p *Partition) start(l *partitionLog, lastSubscription uint64) {
	p.mu.Lock()
	defer p.unlock()
	p.log.Store(l)
	p.keptFrom.Store(isr.KeepNothing)
	p.replica = isr.New(&p.node.config, currentLog{p}, l.Log.CheckpointedHighWatermark())
	p.replica.NumberSubscriptionsAfter(lastSubscription)
	if l.Log.Damaged() { // recovery has found that records may be missing
		p.replica.MarkDamaged()
	}
	p.setHighWatermark(p.replica.HighWatermark())
	p.status.Store(uint64(newStatus(isr.Inactive, isr.NoLeaderEpoch)))
	// The log's callbacks were ignored before it was stored in p.log, so look for a failure or corruption from that time.
	p.stopIfLogFailed()
	p.startRepair() // does nothing unless the log is corrupt
}

// String returns the partition's name, TOPIC-N.
func (p *Partition) String() string { return p.Topic + "-" + strconv.Itoa(int(p.Index)) }

// ID returns the name by which the controller and other brokers know the partition.
func (p *Partition) ID() election.PartitionID {
	return election.PartitionID{Topic: p.TopicID, Index: p.Index}
}

// Log returns the partition's current log, for queries that do not depend on the role: timestamps, epochs, sizes and
// producers. A Swap may replace the log at any time; the old one returns segment.ErrClosed soon afterwards.
func (p *Partition) Log() *segment.Log { return p.log.Load().Log }

// Err returns the reason why the partition can no longer be written, or nil.
func (p *Partition) Err() error {
	if err := p.offlineErr.Load(); err != nil {
		return *err
	}
	return p.Log().Err()
}

// LogReport tells the controller where this replica's log ends, for an election in a partition that has no ISR left. It
// reports false if the replica is stopped or the broker is not registered.
func (p *Partition) LogReport(q election.LogQuery) (election.LogReport, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.life != running || !p.node.registered.Load() {
		return election.LogReport{}, false
	}
	return election.LogReport{LogQuery: q, BrokerEpoch: p.node.config.BrokerEpoch, Summary: p.replica.Summary(q.LeaderEpoch)}, true
}

// Delete stops the partitions, which fails their waiting appends, and deletes their logs. It returns one error, or nil,
// for each partition.
func Delete(ps []*Partition) []error {
	for _, p := range ps {
		p.Stop()
	}
	logs := make([]*segment.Log, len(ps))
	for i, p := range ps {
		logs[i] = p.finalLog()
	}
	// A truncation or append may still be in progress, and must end before the log is deleted. It may be stalled by a full
	// disk, waiting for the very space that this deletion frees. It then gives up only when its log is closed. So close the
	// logs first (BeginDelete), then wait, and then delete them (finish).
	finish := segment.BeginDelete(logs)
	for _, p := range ps {
		p.settledLog() // called only to wait for the truncation or append
	}
	return finish()
}

// Stop ends the replica's role for good and removes the partition from its node. Waiting appends fail with
// isr.ErrNotLeader. The log stays open. Stop does no I/O, does not block, and may be called more than once.
func (p *Partition) Stop() {
	p.mu.Lock()
	p.stop(closed, isr.ErrNotLeader)
	subscriptions := p.replica.LastSubscriptionNumber()
	p.unlock()
	p.node.remove(p, subscriptions)
}

// stop stops the replica, moves the partition to the state next, and fails the waiting appends with err. It does nothing
// after Stop. p.mu must be held.
func (p *Partition) stop(next lifecycle, err error) {
	if p.life == closed {
		return
	}
	lifecycleTransitions.Move(&p.life, next)
	e := p.newEvent()
	p.act(e, p.replica.Stop(e.actions, e.now, err))
}
