package quorum

import (
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"

	"millrace/net/runtest"
)

var (
	seedCount = flag.Uint64("quorum.seeds", 3, "number of seeds that TestSimulation runs")
	firstSeed = flag.Uint64("quorum.seed", 1, "first seed that TestSimulation runs")
)

var errDiskFailed = errors.New("injected disk failure")

// TestSimulation runs random faults. To repeat a failure, pass -quorum.seed=SEED -quorum.seeds=1.
func TestSimulation(t *testing.T) {
	simulateSeeds(t, *seedCount)
}

func TestSimulation_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	simulateSeeds(t, 12)
}

func simulateSeeds(t *testing.T, seeds uint64) {
	for seed := *firstSeed; seed < *firstSeed+seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { simulate(t, seed) })
	}
}

func TestASeedRepeatsItsRun(t *testing.T) {
	first, second := simulate(t, 7), simulate(t, 7)
	if first.history.latest != second.history.latest || first.logs.String() != second.logs.String() {
		t.Errorf("one run ended with %+v, the other with %+v", first.history.latest, second.history.latest)
	}
}

func simulate(t *testing.T, seed uint64) *cluster {
	voters := []int{3, 5, 3, 1}[seed%4]
	c := newCluster(t, seed, voters, int(seed%3))
	for _, n := range c.nodes {
		n.cfg.SnapshotBytes, n.cfg.RestartWait = 500<<c.rand.IntN(7), DefaultRestartWait
	}
	c.start(c.nodes...)
	c.faults(10, true)
	for range 3 {
		victim := c.nodes[c.rand.IntN(len(c.nodes))]
		backup := victim.disk
		c.faults(25, true)
		if victim.cfg.isSoleVoter() {
			continue
		}
		// Lost state is detected by peers that have heard of it and keep running. No second voter is removed meanwhile.
		c.run(3 * helloTicks)
		c.crash(victim)
		victim.disk = []Stored{{}, backup}[c.rand.IntN(2)]
		c.start(victim)
		c.faults(8, false)
	}
	// Only the replaced disks, and the learners that were removed, may have cost a raft ID.
	if lost := strings.Count(c.logs.String(), "giving up") - strings.Count(c.logs.String(), "quorum has removed"); lost > 3 {
		t.Errorf("nodes reported lost state %d times", lost)
	}
	return c
}

// faults injects faults under load, repairs everything, and checks that the cluster recovers.
func (c *cluster) faults(count int, crashes bool) {
	c.load = true
	c.network.loss, c.network.maxDelay = []float64{0, 0.05, 0.2}[c.rand.IntN(3)], []int{0, 2, 12}[c.rand.IntN(3)]
	c.slowness = []float64{0, 0.5, 0.9}[c.rand.IntN(3)]
	for range count {
		n := c.nodes[c.rand.IntN(len(c.nodes))]
		if leader := c.leader(); leader != nil && c.rand.IntN(3) == 0 {
			n = leader
		}
		if crashes && c.rand.IntN(2) == 0 {
			c.processFault(n)
		} else {
			c.otherFault(n)
		}
		c.run(c.rand.IntN(50))
	}
	c.heal()
	c.network.loss, c.network.maxDelay, c.slowness = 0, 0, 0
	for _, n := range c.nodes {
		c.repair(n)
	}
	c.commit(3)
	c.settle()
}

func (c *cluster) repair(n *simNode) {
	if n.expectedStop != nil && n.core != nil {
		c.crash(n)
	}
	n.diskFrozen, n.tasksFrozen, n.expectedStop = false, false, nil
	if n.core == nil {
		c.start(n)
	}
}

func (c *cluster) processFault(n *simNode) {
	switch kind := c.rand.IntN(12); {
	case n.core == nil || kind < 3:
		for _, n := range c.nodes {
			c.repair(n)
		}
	case kind == 3:
		c.crash(c.up()...)
	case kind == 4:
		n.diskFrozen, n.expectedStop = true, errDiskFailed
		n.core.StorageFailed(errDiskFailed)
		c.collect(n)
	case kind > 9 && c.leader() != nil:
		_ = c.remove(c.leader(), n.cfg.NodeID) // n joins again under a new raft ID
	case kind < 7:
		c.crash(n)
		c.repair(n)
	default:
		c.crash(n)
		c.reportClosed(n)
	}
}

func (c *cluster) reportClosed(n *simNode) {
	for _, o := range c.up() {
		o.core.PeerClosed(n.cfg.NodeID)
		c.collect(o)
	}
}

func (c *cluster) otherFault(n *simNode) {
	leader := c.leader()
	switch kind := c.rand.IntN(10); {
	case kind == 0:
		c.isolate(n)
	case kind == 1:
		c.network.cut[[2]NodeID{n.cfg.NodeID, NodeID(c.rand.IntN(len(c.nodes)))}] = true
	case kind == 2:
		n.diskFrozen = true
	case kind == 3:
		n.tasksFrozen = true
	case kind == 4:
		c.reportClosed(n) // wrongly, if n is running
	case kind == 5 && leader != nil:
		leader.core.Resign()
		c.collect(leader)
	default:
		c.heal()
		for _, n := range c.nodes {
			n.diskFrozen, n.tasksFrozen = n.expectedStop != nil, false
		}
	}
}
