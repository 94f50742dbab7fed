package election

import (
	"errors"
	"time"

	"millrace/replication/isr"
)

// Reasons for refusing a request. Each corresponds to the Kafka error code of the same name, unless it names another.
var (
	ErrStaleBrokerEpoch            = errors.New("stale broker epoch")
	ErrDuplicateBrokerRegistration = errors.New("a broker with this node.id and other log dirs is still running")
	ErrBrokerIDNotRegistered       = errors.New("the broker is not registered")
	ErrUnknownTopicOrPartition     = errors.New("unknown partition")
	ErrLogDirNotFound              = errors.New("the broker has no such log dir")
	ErrFencedLeaderEpoch           = errors.New("the broker is not the leader in this epoch")
	ErrInvalidUpdateVersion        = errors.New("stale partition epoch")
	ErrInvalidRequest              = errors.New("the ISR must consist of distinct replicas and include the leader")
	ErrIneligibleReplica           = errors.New("a proposed replica is fenced, stopping, offline or has restarted")
	ErrElectionNotNeeded           = errors.New("election not needed")
	ErrPreferredLeaderNotAvailable = errors.New("the preferred leader is not in the ISR")
	ErrEligibleLeadersNotAvailable = errors.New("no replica is available")
	ErrNoReassignmentInProgress    = errors.New("no reassignment is in progress")
	ErrOriginalReplicasBehind      = errors.New("too few of the original replicas are in sync") // INVALID_REPLICA_ASSIGNMENT
)

// ErrAwaitingBrokers refuses the registration of a restarted broker until the controller knows which other brokers have
// failed together with its previous process.
var ErrAwaitingBrokers = errors.New("the controller is waiting to hear from other brokers")

// Timeouts are the controller's time limits. All must be positive.
type Timeouts struct {
	// Session is how long a broker may be silent before it is fenced. Tick must be called at least four times as often.
	Session time.Duration
	// CandidateWait is how long an election without an ISR waits for further candidates after the first one is
	// available. Little is gained by waiting if all running replicas have described their logs, and one is proven to have
	// every committed record. The election then waits only a third as long.
	CandidateWait time.Duration
	// QueryRetry is the interval at which the controller repeats an unanswered LogQuery, its request that a replica
	// describe its log.
	QueryRetry time.Duration
}

// Lease returns the duration of a broker's isr.Lease: how long the broker relies on its metadata after the controller
// has last confirmed it. That is longer than it takes to elect a new controller.
func (t Timeouts) Lease() time.Duration { return 2 * t.Session }

// maxMetadataLag returns for how long a broker may fail to apply new metadata before it is fenced.
func (t Timeouts) maxMetadataLag() time.Duration { return 3 * t.Session }

// DefaultTimeouts returns the time limits for production, which assume a heartbeat every 250 ms.
func DefaultTimeouts() Timeouts {
	return Timeouts{Session: 1500 * time.Millisecond, CandidateWait: 3 * time.Second, QueryRetry: 250 * time.Millisecond}
}

// Controller makes the decisions of one term of the active controller. It holds only what may be lost in a failover.
//
// Its methods are events. Each takes the current metadata and the time on a monotonic clock. A Decision must be carried
// out even if it comes with an error, and the answer to a request may be sent only after its records are committed.
type Controller struct {
	// HasOwnBroker is set by the caller if one of the brokers runs in its process.
	HasOwnBroker bool

	timeouts Timeouts
	sessions map[isr.BrokerID]*session
	lastTick time.Duration
	links    connectivity // which brokers cannot reach each other
	leaders  leaderReview // what MoveLeaders remembers between calls

	// pending holds the elections that wait for replicas to answer a LogQuery. pendingOrder has the same elections, in the
	// order in which the ticks will review them. It may still have elections that have ended.
	pending      map[PartitionID]*pendingElection
	pendingOrder []*pendingElection
}

// New starts a term, once the controller has applied all that its predecessors committed. Every broker gets a full
// session timeout. The Decision resumes the elections that were unfinished.
func New(st State, now time.Duration, t Timeouts) (*Controller, Decision) {
	c := &Controller{
		timeouts: t,
		sessions: map[isr.BrokerID]*session{},
		lastTick: now,
		leaders:  leaderReview{nextDeposalAt: map[PartitionID]time.Duration{}},
		pending:  map[PartitionID]*pendingElection{},
	}
	d := c.draft(st, now)
	for b := range st.Brokers() {
		d.session(b.ID) // creates the session, as if a heartbeat had just arrived
	}
	d.reviewEach(st.Partitions(), "controller changed")
	return c, d.finish()
}

// Tick fences the brokers whose sessions have expired or that have stopped applying metadata, and continues the pending
// elections. It visits the partitions only if it fences a broker.
func (c *Controller) Tick(st State, now time.Duration) Decision {
	d := c.draft(st, now)
	// A controller that was paused has not read the heartbeats that came meanwhile, and must not take that for silence.
	// Ticks are due every quarter of the session timeout, so a late tick shows a pause. Every session is extended by the
	// lateness. Starting the sessions anew would be wrong: a controller whose commits are slow would never fence a broker.
	lateness := max(now-c.lastTick-c.timeouts.Session/4, 0)
	c.lastTick = now

	// A broker whose session has expired is presumed dead. Sessions last longer while all brokers are silent; see
	// allSilentFactor.
	timeout := c.timeouts.Session
	if c.HasOwnBroker && d.allSilentSince(now-timeout/2) {
		timeout *= allSilentFactor
	}
	for b := range st.Brokers() {
		s := d.session(b.ID)
		s.lastHeartbeat = min(s.lastHeartbeat+lateness, now)
		if b.Status.Running() && now-s.lastHeartbeat >= timeout {
			s.presumeDead(now, reasonSessionExpired)
		}
	}

	// Fence the brokers that are presumed dead. If none is fenced, fence at most one that has stopped applying metadata.
	reason := d.fencePresumedDead(noBroker)
	if reason == "" {
		reason = d.fenceOneLagging()
	}
	if reason != "" { // a broker was fenced
		d.reviewEach(d.affectedPartitions(), reason)
	} else {
		d.reviewPending()
	}
	return d.finish()
}

// fenceOneLagging fences the first broker that has stopped applying metadata while the others keep up. It returns the
// reason, or "" if there is no such broker.
func (d *draft) fenceOneLagging() (reason string) {
	for b := range d.st.Brokers() {
		if d.lagsAlone(b) {
			d.fence(b, reasonMetadataLag)
			return reasonMetadataLag
		}
	}
	return ""
}

// allSilentFactor multiplies the session timeout while no heartbeat arrives, not even from the broker in the controller's own
// process. The fault is then more likely the controller's: under load its timer may run while its request handlers do
// not. Fencing every broker would also give no partition a new leader.
const allSilentFactor = 3

// allSilentSince reports whether several brokers are running, and none has sent a heartbeat since the given time.
func (d *draft) allSilentSince(since time.Duration) bool {
	silent := 0
	for b := range d.st.Brokers() {
		if !b.Status.Running() {
			continue
		}
		if d.session(b.ID).lastHeartbeat >= since {
			return false
		}
		silent++
	}
	return silent > 1
}

// Steady reports whether Tick and MoveLeaders can wait for a quarter of the session timeout, unless another event comes
// first. They can if no session is about to expire, no broker reports a fault or an unreachable broker, and no election is
// pending.
func (c *Controller) Steady(st State, now time.Duration) bool {
	for b := range st.Brokers() {
		if !b.Status.Running() {
			continue
		}
		s := c.sessions[b.ID]
		if s == nil {
			return false
		}
		mayBeDead := s.presumedDeadReason != "" || now-s.lastHeartbeat >= c.timeouts.Session/2
		if mayBeDead || s.condition.HasFault(c.timeouts.Session) {
			return false
		}
	}
	// A link between two brokers is cut if they cannot reach each other. While reports are being collected, a link has been
	// reported but does not count as cut yet.
	linksIntact := len(c.links.cut) == 0 && !c.links.collecting
	return len(c.pending) == 0 && linksIntact
}

// draft is a Decision that is being made during one event. It overlays the State with the event's changes to brokers. An
// event makes all of those changes first. It then visits each partition at most once, so a partition gets at most one
// record.
type draft struct {
	*Controller
	st  State
	now time.Duration

	brokers []Broker // the new state of the changed brokers
	// The order of the records matters, because no prefix of the metadata log may have an inactive broker in an ISR:
	//
	//  1. Records that unfence a broker. They go directly into decision.
	//  2. Records about partitions. They go directly into decision too.
	//  3. Other records about brokers, such as a fencing. They wait in brokerRecords until finish appends them.
	brokerRecords []Record
	decision      Decision
}

func (c *Controller) draft(st State, now time.Duration) *draft {
	return &draft{Controller: c, st: st, now: now}
}

// broker returns a broker's registration with the draft's changes, or the zero Broker if it is not registered.
func (d *draft) broker(id isr.BrokerID) Broker {
	for _, b := range d.brokers {
		if b.ID == id {
			return b
		}
	}
	b, _ := d.st.Broker(id)
	return b
}

// changeBroker records the new state of a broker. logDirs is nil if they are unchanged.
func (d *draft) changeBroker(b Broker, status Status, logDirs []UUID, reason string) {
	b.Status = status
	if logDirs != nil {
		b.LogDirs = logDirs
	}
	d.brokers = append(d.brokers, b)
	record := BrokerChange{ID: b.ID, Epoch: b.Epoch, Status: status, LogDirs: logDirs, Reason: reason}
	if status == Active && logDirs == nil { // an unfencing must precede the records about partitions; see brokerRecords
		d.decision.Records = append(d.decision.Records, record)
	} else {
		d.brokerRecords = append(d.brokerRecords, record)
	}
}

// finish completes the Decision. It notes in the session of each changed broker at which metadata offset the Decision
// will end, so that a later heartbeat shows whether the broker has seen the change.
func (d *draft) finish() Decision {
	d.decision.Records = append(d.decision.Records, d.brokerRecords...)
	for _, b := range d.brokers {
		d.session(b.ID).lastChangeEndOffset = d.st.NextOffset() + int64(len(d.decision.Records))
	}
	return d.decision
}
