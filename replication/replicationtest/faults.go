package replicationtest

import (
	"slices"
	"time"

	"millrace/replication/isr"
)

// faults lists what can go wrong. Each function acts on a node, and may do nothing if the fault is not possible now.
var faults = []func(*node){
	(*node).killAndRestart,
	(*node).powerOffAndRestart,
	(*node).powerOffAll,
	(*node).shutDownAndRestart,
	(*node).pause,
	(*node).wipeAndRestart,
	(*node).damageAndRestart,
	(*node).rollBackAndRestart,
	(*node).powerOffAllAndRollBack,
	(*node).corruptRecords,
	(*node).failDiskAndRestart,
	(*node).stallDisk,
	(*node).stallMetadata,
	(*node).freezeDisk,
	(*node).fillDisk,
	(*node).fillDiskWithRecords,
	(*node).isolate,
	(*node).isolateFromBrokers,
	(*node).blockOneLink,
	(*node).blockLinks,
	(*node).resetConnections,
	(*node).fenceWrongly,
	(*node).failOverController,
	(*node).restorePreferredLeaders,
	(*node).changeMinISR,
	(*node).applyRetention,
	(*node).reassign,
	(*node).reassignRepeatedly,
	(*node).cancelReassignment,
}

// faultDuration is as often shorter as longer than the time limits of the protocol.
func (w *world) faultDuration() time.Duration {
	if w.chance(0.5) {
		return w.between(ms, 300*ms)
	}
	return w.between(300*ms, longestFault)
}

const longestFault = 2500 * ms

// mayLoseRecords reports whether the fault budget allows the node to lose records. KIP-966 promises to survive that on
// min.insync.replicas-1 replicas. A replica counts until it is back in the ISR.
func (n *node) mayLoseRecords() bool {
	count := 1
	for _, other := range n.nodes {
		if other.lostIn != 0 && other.lossRegistered() && other.inEveryISR() && !n.anyUnderMinISR() {
			other.lostIn = 0
		}
		if other != n && other.lostIn != 0 {
			count++
		}
	}
	return n.lossy || !n.repairing() && count < min(n.minISR, n.replicas)
}

// anyUnderMinISR keeps a loss in the budget if a reassignment has removed the replica that had it.
func (w *world) anyUnderMinISR() bool {
	for p := range w.controller.image.Partitions() {
		if p.UnderMinISR() {
			return true
		}
	}
	return false
}

func (n *node) inEveryISR() bool {
	for p := range n.controller.image.Partitions() {
		if slices.Contains(p.Replicas, n.id) && !slices.Contains(p.ISR, n.id) {
			return false
		}
	}
	return true
}

func (n *node) mayCrash() bool { return n.durability == isr.Flush || n.mayLoseRecords() }

func (n *node) restartLater() { n.after(n.faultDuration(), n.start) }

func (n *node) killAndRestart() {
	if n.mayCrash() {
		n.kill()
		n.restartLater()
	}
}

func (n *node) powerOffAndRestart() {
	if n.mayCrash() {
		n.powerOff()
		n.restartLater()
	}
}

func (n *node) powerOffAll() {
	if n.durability != isr.Flush && !n.lossy {
		return
	}
	n.stats.PowerLosses++
	for _, each := range n.nodes {
		each.powerOffAndRestart()
	}
	n.failOverController()
}

func (n *node) shutDownAndRestart() {
	if n.process != nil {
		n.process.wantShutdown = true
		n.after(3*heartbeatInterval, n.restartLater)
	}
}

func (n *node) pause() {
	if p := n.process; p != nil && !p.paused {
		n.tracef("broker %d: paused", n.id)
		p.paused = true
		n.after(n.faultDuration(), p.resume)
	}
}

func (n *node) wipeAndRestart() {
	if n.mayLoseRecords() {
		n.stats.WipedDisks++
		n.kill()
		n.wipe()
		n.restartLater()
	}
}

// damageAndRestart destroys the end of a log in a way that recovery detects.
func (n *node) damageAndRestart() {
	if n.mayLoseRecords() {
		n.kill()
		index := int(n.upTo(int64(n.partitions - 1)))
		log := n.disk.logs[index]
		log.loseFrom(log.start + n.upTo(int64(len(log.records))))
		n.disk.damaged, n.lostIn = append(slices.Clip(n.disk.damaged), partitionID(index)), n.starts
		n.restartLater()
	}
}

func (n *node) failDiskAndRestart() {
	if p := n.process; p != nil && p.config != nil && !p.paused && n.mayLoseRecords() {
		p.failDisk()
		n.after(n.faultDuration(), func() {
			if n.process == p {
				n.kill()
				n.start()
			}
		})
	}
}

// The faults of a disk do not shorten one that is in progress.

func (n *node) stallDisk() { n.diskStalledUntil = max(n.diskStalledUntil, n.now+n.faultDuration()) }
func (n *node) fillDisk()  { n.diskFullUntil = max(n.diskFullUntil, n.now+n.faultDuration()) }

// fillDiskWithRecords makes the disk just large enough for the records that it has.
func (n *node) fillDiskWithRecords() {
	for _, l := range n.disk.logs {
		l.fullBelow = l.LogEndOffset()
	}
}

func (n *node) stallMetadata() {
	n.metadataStalledUntil = max(n.metadataStalledUntil, n.now+n.faultDuration())
}

func (n *node) freezeDisk() {
	n.stallDisk()
	n.metadataStalledUntil = max(n.metadataStalledUntil, n.diskStalledUntil)
}

// afterSnapshot copies the logs of a running broker. A little later it calls restore with a function that puts the copy
// back, unless the broker has restarted meanwhile, which its next start would detect.
func (n *node) afterSnapshot(restore func(putBack func())) {
	p, copies := n.process, make([]*memoryLog, len(n.disk.logs))
	for i, l := range n.disk.logs {
		copies[i] = l.snapshot()
	}
	n.after(n.faultDuration(), func() {
		if p == nil || n.process != p || n.now > n.faultsEnd || n.anyCorrupt() || !n.mayLoseRecords() {
			return
		}
		restore(func() {
			n.tracef("broker %d: disk is rolled back", n.id)
			n.stats.Rollbacks++
			n.disk.logs, n.lostIn = copies, n.starts
		})
	})
}

// rollBackAndRestart loses records in a way that recovery cannot detect.
func (n *node) rollBackAndRestart() {
	n.afterSnapshot(func(putBack func()) {
		n.kill()
		putBack()
		n.restartLater()
	})
}

func (n *node) powerOffAllAndRollBack() {
	if n.durability == isr.Flush {
		n.afterSnapshot(func(putBack func()) {
			n.powerOffAll()
			putBack()
		})
	}
}

func (n *node) block(from, to isr.BrokerID, d time.Duration) {
	n.network.blocked[from][to] = true
	n.after(d, func() { n.network.blocked[from][to] = false })
}

func (n *node) isolateFrom(first isr.BrokerID) {
	d := n.faultDuration()
	n.tracef("broker %d: cut off from nodes %d and up for %v", n.id, first, d)
	for peer := first; int(peer) <= n.brokers; peer++ {
		n.block(n.id, peer, d)
		n.block(peer, n.id, d)
	}
}

func (n *node) isolate()            { n.isolateFrom(controllerID) }
func (n *node) isolateFromBrokers() { n.isolateFrom(controllerID + 1) }

func (n *node) blockOneLink() {
	from, to := n.id, isr.BrokerID(n.upTo(int64(n.brokers)))
	if n.chance(0.5) {
		from, to = to, from
	}
	n.block(from, to, n.faultDuration())
}

func (n *node) blockLinks() {
	for range 1 + n.upTo(int64(n.brokers)) {
		n.victim().blockOneLink()
	}
}

func (n *node) resetConnections() { n.network.disconnectAll(n.id, 20*ms) }
func (n *node) fenceWrongly()     { n.controller.refuseConnections(n.id) }

func (n *node) failOverController() {
	if c := &n.controller; c.active != nil {
		n.tracef("controller: fails")
		c.active = nil
		n.after(n.faultDuration()/2, c.start)
	}
}

func (n *node) restorePreferredLeaders() {
	if c := &n.controller; c.active != nil {
		c.carryOut(c.active.RestorePreferredLeaders(&c.image, n.now, n.partitions))
	}
}

// changeMinISR never goes below the scenario's minimum, on which the fault budget rests.
func (n *node) changeMinISR() {
	if n.controller.active != nil {
		n.controller.setMinISR(int(n.upTo(int64(n.partitions-1))), n.minISR+int(n.upTo(1)))
	}
}

func (n *node) applyRetention() {
	n.deliver(func(p *process) {
		p.eachReplica(func(r *replica) {
			if r.machine.Role() == isr.Leader {
				r.deleteRecords(r.machine.HighWatermark() - n.upTo(1)*n.upTo(20))
			}
		})
	})
}
