package replicationtest

import (
	"container/heap"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"millrace/replication/election"
	"millrace/replication/isr"
)

const ms = time.Millisecond

// The time limits are shorter than in production, so that a short run reaches all of them.
var (
	replicaTimeouts = isr.Timeouts{
		SlowFollowerTimeout: 400 * ms, LastFollowerTimeout: 1400 * ms, MaxLag: 1500 * ms,
		ProposalRetryInterval: 200 * ms, MinBackoff: 10 * ms, MaxBackoff: 300 * ms,
	}
	controllerTimeouts = election.Timeouts{Session: 600 * ms, CandidateWait: 500 * ms, QueryRetry: 100 * ms}
)

const heartbeatInterval = 100 * ms

// scenario is the shape of a simulated cluster.
type scenario struct {
	brokers, partitions, replicas, minISR int
	durability                            isr.Durability
	unclean                               bool // unclean.leader.election.enable
	lossy                                 bool // the fault budget is lifted, so any record may be lost
	storage                               storage
}

// storage says what becomes of committed records.
type storage uint8

const (
	retained  storage = iota // they stay, unless a fault applies retention
	tiered                   // they move to a remote store
	queued                   // the leader deletes them at once, so the logs are mostly empty
	compacted                // each replica compacts its log
)

var storageNames = []string{retained: "retained", tiered: "tiered", queued: "queued", compacted: "compacted"}

func (s scenario) String() string {
	return fmt.Sprintf("brokers=%d partitions=%d replicas=%d min-isr=%d durability=%s unclean=%t lossy=%t %s",
		s.brokers, s.partitions, s.replicas, s.minISR, durabilityNames[s.durability], s.unclean, s.lossy, storageNames[s.storage])
}

var durabilityNames = []string{isr.Flush: "flush", isr.Replicated: "replicated", isr.Async: "async"}

// hooks let a test plant a bug by changing what the state machines are told, or what is done for them. Each may be nil.
type hooks struct {
	state        func(*isr.PartitionState)
	message      func(receiver *replica, m *isr.Message)
	action       func(*isr.Action)
	proposal     func(*Image, election.PartitionID, *isr.AlterPartition)
	registration func(*election.Registration)
	condition    func(*election.Condition)
	standing     func(*isr.Standing)
	record       func(*election.PartitionChange) // before it is committed
	log          func(*memoryLog) isr.Log

	// A follower does not ask its leader for the producers of deleted records, or for the epochs of compacted ones.
	omitProducers, omitEpochs bool

	// clientChecksOnly turns off the check of the ISR and ELR, so that a bug must do real damage to be found.
	clientChecksOnly bool
}

// world is one simulated cluster.
type world struct {
	scenario
	scheduler
	hooks      hooks
	nodes      []*node // node i has broker ID i+1
	network    network
	controller controller
	histories  []history  // by partition
	stored     [][]record // what the remote store has, by partition
	// reportedUntil is when the last report of corruption can no longer arrive, or 0 once the ISRs have been full after that.
	reportedUntil time.Duration
	faultsEnd     time.Duration // no fault begins after this time, except in the liveness phase
	stats         Stats
	trace         io.Writer // nil: no trace
	violation     error     // the first one
}

// newWorld returns a running cluster with empty partitions. Without a source of randomness, every delay is the
// shortest possible one and nothing happens by chance.
func newWorld(s scenario, random *rand.Rand, h hooks) *world {
	w := &world{scenario: s, scheduler: scheduler{random: random}, hooks: h, histories: make([]history, s.partitions)}
	w.network.world, w.controller.world, w.stored = w, w, make([][]record, s.partitions)
	for i := range s.brokers {
		n := &node{world: w, id: isr.BrokerID(i + 1)}
		n.replaceDisk()
		w.nodes = append(w.nodes, n)
	}
	w.controller.start()
	w.controller.tick()
	for _, n := range w.nodes {
		n.start()
	}
	w.run(time.Second)
	for i := range s.partitions {
		p := election.Partition{ID: partitionID(i)}
		p.UncleanElection, p.Compacted = s.unclean, s.storage == compacted
		if s.storage == tiered {
			p.Tier = w.tierAfter(nil)
		}
		p.Replicas, p.MinISR, p.Durability = s.placement(i), s.minISR, s.durability
		p.Leader, p.ISR = p.Replicas[0], p.Replicas
		for _, id := range p.Replicas {
			p.Directories = append(p.Directories, w.node(id).disk.id)
		}
		w.controller.append(entry{partition: &p})
	}
	w.settle()
	return w
}

func (s scenario) placement(index int) (replicas []isr.BrokerID) {
	for i := range s.replicas {
		replicas = append(replicas, isr.BrokerID(1+(index+i)%s.brokers))
	}
	return replicas
}

func partitionID(index int) election.PartitionID { return election.PartitionID{Index: int32(index)} }

func (w *world) node(id isr.BrokerID) *node { return w.nodes[id-1] }

// partition returns the controller's view of a partition.
func (w *world) partition(index int) election.Partition {
	p, _ := w.controller.image.Partition(partitionID(index))
	return p
}

// run lets time pass. It stops at the first violation.
func (w *world) run(d time.Duration) {
	end := w.now + d
	for w.violation == nil && len(w.queue) > 0 && w.queue[0].at <= end {
		e := heap.Pop(&w.queue).(*event)
		w.now = e.at
		e.run()
	}
	w.now = end
}

func (w *world) tracef(format string, args ...any) {
	if w.trace != nil {
		fmt.Fprintf(w.trace, "%6.3f %s\n", w.now.Seconds(), fmt.Sprintf(format, args...))
	}
}

func (w *world) violate(kind error, format string, args ...any) {
	if w.violation == nil {
		w.violation = fmt.Errorf("at %.3f s: %w: %s", w.now.Seconds(), kind, fmt.Sprintf(format, args...))
	}
}

// scheduler holds the simulated time, the future events and the source of randomness.
type scheduler struct {
	now       time.Duration
	queue     eventQueue
	scheduled uint64
	random    *rand.Rand
}

// after schedules an event that the exhaustive check does without: periodic work, or the end of a random fault.
func (s *scheduler) after(d time.Duration, f func()) { s.post(label{}, d, f) }

func (s *scheduler) post(l label, d time.Duration, f func()) {
	s.scheduled++
	heap.Push(&s.queue, &event{l, s.now + d, s.scheduled, f})
}

func (s *scheduler) chance(p float64) bool { return s.random != nil && s.random.Float64() < p }

// upTo returns a number from 0 to n, inclusive.
func (s *scheduler) upTo(n int64) int64 {
	if s.random == nil {
		return 0
	}
	return s.random.Int64N(n + 1)
}

func (s *scheduler) between(least, most time.Duration) time.Duration {
	return least + time.Duration(s.upTo(int64(most-least)))
}

// latency returns the duration of a message or disk operation: mostly a few milliseconds, sometimes many.
func (s *scheduler) latency() time.Duration {
	if s.chance(0.03) {
		return s.between(ms, 80*ms)
	}
	return s.between(ms, 5*ms)
}

// label describes an event to the exhaustive check, which cannot look into a function.
type label struct {
	// Events with the same kind, sender and receiver keep their order.
	kind     string
	from, to isr.BrokerID
	receiver *process // nil for the controller; the event ends with the process
	data     any      // what the function has captured; a func() bool stands for its present result
}

type event struct {
	label
	at       time.Duration
	sequence uint64 // orders events of the same time
	run      func()
}

type eventQueue []*event

func (q eventQueue) Len() int      { return len(q) }
func (q eventQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *eventQueue) Push(x any)   { *q = append(*q, x.(*event)) }

func (q eventQueue) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].sequence < q[j].sequence
}

func (q *eventQueue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}
