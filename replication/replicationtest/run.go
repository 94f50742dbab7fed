package replicationtest

import (
	"fmt"
	"io"
	"math/rand/v2"
	"runtime/debug"
	"strconv"
	"time"

	"millrace/replication/isr"
)

const (
	faultyPeriod = 10 * time.Second
	// settleLimit is how long a healed cluster may take to replicate and commit everything.
	settleLimit = 20 * time.Second
)

// Stats counts what has happened in runs, to show that they reach the interesting states.
type Stats struct {
	Actions, Acknowledged                                  int
	Elections, ELRElections, UncleanElections              int
	RefusedProposals, Truncations, Restarts                int
	PowerLosses, WipedDisks, CleanShutdowns                int
	Reassignments, CancelledReassignments, RemovedReplicas int
	BlockedElections, MovesForLinks, Rollbacks             int
	Patches, Discards, DiscardedCopies, Restores           int
}

// Run simulates a cluster with the shape and faults that seed selects. It returns the first violation, in an error that
// names the seed. It adds its counts to stats, and describes the run to trace unless that is nil.
func Run(seed uint64, stats *Stats, trace io.Writer) error { return run(seed, stats, trace, hooks{}) }

func run(seed uint64, stats *Stats, trace io.Writer, h hooks) (err error) {
	random := rand.New(rand.NewPCG(seed, 0))
	s := randomScenario(random)
	s.storage = storage(seed % uint64(len(storageNames)))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: panic: %v\n%s", ErrProtocol, p, debug.Stack())
		}
		if err != nil {
			err = fmt.Errorf("seed %d (%v): %w", seed, s, err)
		}
	}()
	w := newWorld(s, random, h)
	w.trace, w.stats = trace, *stats
	w.injectFaults()
	w.checkLiveness()
	w.heal()
	w.checkOutcome()
	*stats = w.stats
	return w.violation
}

func randomScenario(random *rand.Rand) scenario {
	shapes := []struct{ brokers, replicas, minISR int }{
		{3, 3, 2}, {3, 3, 2}, {3, 3, 2}, {4, 3, 2}, {3, 3, 1}, {3, 3, 3}, {2, 2, 1}, {3, 2, 2}, {5, 5, 3}, {2, 1, 2},
		{5, 3, 2}, {3, 1, 2},
	}
	shape := shapes[random.IntN(len(shapes))]
	s := scenario{
		brokers: shape.brokers, replicas: shape.replicas, minISR: shape.minISR,
		partitions: 1 + random.IntN(2),
		durability: []isr.Durability{isr.Flush, isr.Flush, isr.Flush, isr.Replicated, isr.Async}[random.IntN(5)],
		unclean:    random.IntN(4) == 0,
	}
	s.lossy = s.unclean && random.IntN(2) == 0
	return s
}

// injectFaults runs producers and faults. Each run uses only some kinds of fault, so that those occur close together.
func (w *world) injectFaults() {
	enabled := []func(*node){faults[w.random.IntN(len(faults))]}
	for _, f := range faults {
		if w.chance(0.4) {
			enabled = append(enabled, f)
		}
	}
	w.network.lossRate = []float64{0, 0.002, 0.03}[w.random.IntN(3)]
	w.network.replayRate = []float64{0, 0.01, 0.2}[w.random.IntN(3)]
	faultRate, produceRate := 0.01+0.07*w.random.Float64(), 0.05+0.75*w.random.Float64()
	w.faultsEnd = w.now + faultyPeriod
	for i := 0; w.now < w.faultsEnd && w.violation == nil; i++ {
		if w.chance(produceRate) {
			w.produceEverywhere(w.random.IntN(w.partitions), strconv.Itoa(i))
		}
		w.run(w.between(0, 20*ms))
		if w.chance(faultRate) {
			enabled[w.random.IntN(len(enabled))](w.victim())
		}
	}
}

// victim returns a random node, and prefers leaders.
func (w *world) victim() *node {
	if leader := w.partition(w.random.IntN(w.partitions)).Leader; leader != isr.NoLeader && w.chance(0.4) {
		return w.node(leader)
	}
	return w.nodes[w.random.IntN(w.brokers)]
}

// produceEverywhere offers a record to every broker, so that deposed leaders get records too.
func (w *world) produceEverywhere(index int, value string) {
	acks := isr.AcksAll
	if w.chance(0.3) {
		acks = isr.AcksLeader
	}
	for _, n := range w.nodes {
		if p := n.process; p != nil && !p.paused && p.replicas[index] != nil {
			_ = p.replicas[index].produce(value+"."+strconv.Itoa(int(n.id)), acks) // most brokers are not the leader
		}
	}
}

// heal waits for all faults to end. It makes no request of the controller: the cluster must recover by itself.
func (w *world) heal() {
	w.tracef("faults end")
	w.network.lossRate, w.network.replayRate = 0, 0
	w.run(longestFault + time.Second)
	w.network.unblockAll()
	for range 2 { // a broker that was cut off may finish its shutdown only now
		for _, n := range w.nodes {
			n.start()
		}
		w.run(time.Second)
	}
}

// freeDisks does what the runbook says about the full disks of a partition: it deletes the committed records that fill them. If
// there are none, or corruption keeps them from the remote store, it adds space.
func (w *world) freeDisks(index int) {
	leader := w.leader(index)
	for _, n := range w.nodes {
		switch log := n.disk.logs[index]; {
		case log.fullBelow <= log.start || leader == nil:
		case log.fullBelow > leader.machine.HighWatermark(), w.storage == tiered && len(leader.log.corrupt) > 0:
			log.fullBelow = 0
		case log.fullBelow > leader.log.start && !leader.paused:
			leader.deleteRecords(log.fullBelow)
		}
	}
}

// settle waits until every partition is fully replicated and committed.
func (w *world) settle() {
	for deadline := w.now + settleLimit; w.violation == nil; w.run(heartbeatInterval) {
		problem := ""
		for i := 0; i < w.partitions && problem == ""; i++ {
			w.freeDisks(i)
			problem = w.unsettled(i)
		}
		if problem == "" {
			return
		}
		if w.now > deadline {
			w.violate(ErrNoProgress, "%s", problem)
		}
	}
}

func (w *world) checkOutcome() {
	w.settle()
	w.run(time.Second) // for the last lost connections to be noticed
	w.settle()
	for i := 0; i < w.partitions && w.violation == nil; i++ {
		if err := w.leader(i).produce("last", isr.AcksAll); err != nil {
			w.violate(ErrNoProgress, "p%d refuses a record: %v", i, err)
		}
	}
	w.settle()
	w.run(replicaTimeouts.MaxLag)
	actions, entries := w.stats.Actions, len(w.controller.log)
	w.run(replicaTimeouts.MaxLag)
	if w.stats.Actions != actions || len(w.controller.log) != entries {
		w.violate(ErrNotIdle, "%d actions and %d commits", w.stats.Actions-actions, len(w.controller.log)-entries)
	}
	for i := 0; i < w.partitions && w.violation == nil; i++ {
		w.checkIdentical(i)
	}
}
