package replicationtest

import (
	"slices"
	"strconv"
	"time"

	"millrace/replication/election"
	"millrace/replication/isr"
)

// lastingPeriod is how long the faults of the liveness phase last. The checks come near its end.
const lastingPeriod = 14 * time.Second

// lastingFaults lists the faults that make a broker useless for the whole liveness phase.
var lastingFaults = []func(n *node, until time.Duration){
	func(n *node, until time.Duration) {
		n.tracef("broker %d: data disk freezes", n.id)
		n.diskStalledUntil = until
	},
	func(n *node, until time.Duration) { n.tracef("broker %d: disk is full", n.id); n.diskFullUntil = until },
	func(n *node, until time.Duration) {
		n.tracef("broker %d: metadata disk freezes", n.id)
		n.metadataStalledUntil = until
	},
	func(n *node, until time.Duration) {
		n.tracef("broker %d: only disk freezes", n.id)
		n.diskStalledUntil, n.metadataStalledUntil = until, until
	},
	func(n *node, _ time.Duration) { n.sever(controllerID) },
	func(n *node, _ time.Duration) {
		for peer := range isr.BrokerID(n.brokers + 1) {
			n.sever(peer)
		}
	},
	func(n *node, until time.Duration) {
		if n.mayCrash() {
			n.downUntil = until
			n.powerOff()
		}
	},
}

// sever cuts the link to a peer, in one direction or both, until the network is healed.
func (n *node) sever(peer isr.BrokerID) {
	if peer == n.id {
		return
	}
	directions := 1 + n.upTo(2)
	if peer == controllerID {
		directions = 3 // the real connection would break, but the simulation sends datagrams
	}
	n.tracef("broker %d: link to node %d is cut (directions %02b)", n.id, peer, directions)
	n.network.severed[n.id][peer], n.network.severed[peer][n.id] = directions&1 != 0, directions&2 != 0
}

// checkLiveness adds faults that last, while the others end. Every partition that has enough healthy and connected
// replicas must then commit records under one leader, and no replaced leader may keep clients waiting.
func (w *world) checkLiveness() {
	w.network.lossRate, w.network.replayRate = 0, 0
	inSync := w.chance(0.5)
	if inSync {
		w.heal()
		w.settle()
		w.run(time.Second)
		w.settle()
	}
	w.tracef("lasting faults begin")
	end := w.now + lastingPeriod
	sick := w.addLastingFaults(end)
	w.produceUntil(end - lastingPeriod/2)
	for _, n := range w.nodes {
		n.start()
	}
	w.produceUntil(end - 2*time.Second)

	before, committed := make([]election.Partition, w.partitions), make([]int, w.partitions)
	for i := range before {
		before[i], committed[i] = w.partition(i), w.histories[i].commits
	}
	w.produceUntil(end - 100*ms)
	for i, p := range before {
		if w.mustCommit(p, sick, inSync) && (w.histories[i].commits == committed[i] || w.partition(i).Leader != p.Leader) {
			w.violate(ErrUnavailable, "%s, with sick brokers %v", describePartition(w.partition(i)), sick)
		}
		w.checkReplacedLeaders(p)
	}
	if inSync {
		w.checkLeadersReachEachOther(sick)
	}
	w.run(end - w.now)
}

// addLastingFaults returns the brokers that it has made useless. Fewer than half of them are.
func (w *world) addLastingFaults(until time.Duration) (sick []isr.BrokerID) {
	for range w.upTo(int64(w.brokers-1) / 2) {
		n := w.victim()
		sick = append(sick, n.id)
		lastingFaults[w.random.IntN(len(lastingFaults))](n, until)
	}
	if w.chance(0.25) {
		n := w.victim()
		for _, peer := range w.nodes {
			n.sever(peer.id)
		}
	}
	for range w.upTo(1) * w.upTo(int64(w.brokers)) {
		w.victim().sever(w.victim().id)
	}
	return sick
}

// produceUntil offers records to all brokers, and lets the controller try to restore the preferred leaders.
func (w *world) produceUntil(end time.Duration) {
	for w.now < end && w.violation == nil {
		for i := range w.partitions {
			w.freeDisks(i)
			w.produceEverywhere(i, "at"+strconv.Itoa(int(w.now/ms)))
		}
		w.nodes[0].restorePreferredLeaders()
		w.run(min(end-w.now, 100*ms))
	}
}

// viableLeaders returns the healthy replicas that reach min.insync.replicas healthy ones, counting themselves.
func (w *world) viableLeaders(p election.Partition, sick []isr.BrokerID) []isr.BrokerID {
	healthy := slices.DeleteFunc(slices.Clone(p.Replicas), func(id isr.BrokerID) bool { return slices.Contains(sick, id) })
	return slices.DeleteFunc(slices.Clone(healthy), func(leader isr.BrokerID) bool {
		reached := slices.DeleteFunc(slices.Clone(healthy), func(id isr.BrokerID) bool { return !w.network.connected(leader, id) })
		return len(reached) < p.EffectiveMinISR()
	})
}

// mustCommit reports whether a partition has no excuse. If it was degraded when the lasting faults began, its committed
// records may be out of reach.
func (w *world) mustCommit(p election.Partition, sick []isr.BrokerID, wasInSync bool) bool {
	viable := w.viableLeaders(p, sick)
	if wasInSync || len(viable) == 0 {
		return len(viable) > 0
	}
	complete := slices.Concat(p.ISR, p.ELR)
	isSick := func(id isr.BrokerID) bool { return slices.Contains(sick, id) }
	isTrusted := func(id isr.BrokerID) bool { return slices.Contains(complete, id) && !slices.Contains(p.Unverified, id) }
	isComplete := func(id isr.BrokerID) bool { return slices.Contains(complete, id) }
	if w.anyCorrupt() || !slices.ContainsFunc(viable, isComplete) {
		return false
	}
	if slices.ContainsFunc(viable, isTrusted) {
		return true
	}
	// An unverified replica that is shorter than a leader which is cut off may have lost committed records.
	// Such a leader is elected again and again, so one moment without a leader proves nothing.
	later := w.partition(int(p.ID.Index)).Leader
	leaderless := p.Leader == isr.NoLeader && (later == isr.NoLeader || slices.Contains(viable, later))
	return leaderless && !slices.ContainsFunc(complete, isSick) && !slices.ContainsFunc(w.nodes, (*node).hasLost)
}

func (n *node) hasLost() bool { return n.lostIn != 0 }

// checkReplacedLeaders checks that only the leader of p accepts clients, or keeps them waiting.
func (w *world) checkReplacedLeaders(p election.Partition) {
	if p.Leader == isr.NoLeader || p.LeaderEpoch != w.partition(int(p.ID.Index)).LeaderEpoch {
		return
	}
	for _, n := range w.nodes {
		if n.id == p.Leader || n.process == nil || n.process.replicas[p.ID.Index] == nil {
			continue
		}
		// A leader that believes itself alone in the ISR has no follower to tell it of an unclean election.
		r := n.process.replicas[p.ID.Index]
		if s := r.machine.State(); p.UncleanEpoch <= s.LeaderEpoch && (r.machine.CheckLeader(isr.NoLeaderEpoch) == nil || len(r.waiting) > 0) {
			w.violate(ErrReplacedLeaderServes, "broker %d in epoch %d, but %s", n.id, s.LeaderEpoch, describePartition(p))
		}
	}
}

// checkLeadersReachEachOther checks what transactions need, if every partition has a replica on every broker.
func (w *world) checkLeadersReachEachOther(sick []isr.BrokerID) {
	if w.partitions < 2 {
		return
	}
	a, b := w.partition(0), w.partition(1)
	for _, p := range []election.Partition{a, b} {
		if len(p.ISR) < 2 || len(p.Replicas) < w.brokers || len(w.viableLeaders(p, sick)) < w.brokers {
			return
		}
	}
	shared := slices.ContainsFunc(a.ISR, func(id isr.BrokerID) bool { return slices.Contains(b.ISR, id) })
	if shared && !w.network.connected(a.Leader, b.Leader) {
		w.violate(ErrUnavailable, "the leaders cannot reach each other: %s, %s", describePartition(a), describePartition(b))
	}
}
