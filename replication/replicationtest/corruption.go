package replicationtest

import (
	"errors"
	"slices"

	"millrace/replication/election"
	"millrace/replication/isr"
)

// corruptRecord is a record of a log that cannot be read.
type corruptRecord struct {
	offset      int64
	found       bool // by a read or a scrub
	unpatchable bool // the copies on other replicas do not fit, as after compaction
}

// readableTo returns the first corrupt offset from offset on, or end. The log then knows of that corruption.
func (l *memoryLog) readableTo(offset, end int64) int64 {
	var first *corruptRecord
	for i := range l.corrupt {
		if c := &l.corrupt[i]; offset <= c.offset && c.offset < end {
			first, end = c, c.offset
		}
	}
	if first != nil {
		first.found = true
	}
	return end
}

func (w *world) anyCorrupt() bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool {
		return slices.ContainsFunc(n.disk.logs, func(l *memoryLog) bool { return len(l.corrupt) > 0 })
	})
}

// repairing reports whether corruption uses up the fault budget. Like any loss, it does until the replica is back in the ISR.
func (w *world) repairing() bool {
	if w.now > w.reportedUntil && !slices.ContainsFunc(w.nodes, func(n *node) bool { return !n.inEveryISR() }) {
		w.reportedUntil = 0
	}
	return w.reportedUntil != 0 || w.anyCorrupt()
}

// corruptRecords corrupts a committed record on this node, and maybe other records on the other replicas. One of them
// may be unpatchable. Every record keeps an intact copy, so no other fault may destroy records until all are repaired.
func (n *node) corruptRecords() {
	index := int(n.upTo(int64(n.partitions - 1)))
	p, leader := n.partition(index), n.leader(index)
	if n.unclean || n.storage == compacted || len(p.Replicas) < 2 || leader == nil || len(p.ISR) < len(p.Replicas) || p.Reassigning() || n.anyCorrupt() {
		return
	}
	from, to := int64(0), leader.machine.HighWatermark()
	for _, id := range p.Replicas {
		other := n.node(id)
		if !other.lossRegistered() {
			return
		}
		from, to = max(from, other.disk.logs[index].start), min(to, other.disk.logs[index].durable)
	}
	var taken []int64
	unpatchable := p.Replicas[n.upTo(int64(len(p.Replicas)-1))]
	for _, id := range p.Replicas {
		offset := from + n.upTo(max(to-from, 0))
		if offset >= to || slices.Contains(taken, offset) || id != n.id && n.chance(0.4) {
			continue
		}
		n.tracef("broker %d: p%d offset %d becomes corrupt", id, index, offset)
		taken = append(taken, offset)
		log := n.node(id).disk.logs[index]
		log.corrupt = append(log.corrupt, corruptRecord{offset: offset, unpatchable: id == unpatchable})
	}
}

// repair does the periodic work of a scrubber and of a repair.
func (r *replica) repair() {
	if len(r.log.corrupt) > 0 && r.chance(0.1) {
		r.log.readableTo(r.log.start, r.log.LogEndOffset())
	}
	state := isr.Intact
	for _, c := range slices.Clone(r.log.corrupt) {
		if c.found {
			state = max(state, r.patch(c))
		}
	}
	if state != isr.Intact || r.corruption != isr.Intact {
		r.corruption = state
		r.act(r.machine.SetCorruption(nil, r.runningTime(), state))
	}
	if p, _ := r.image.Partition(partitionID(r.index)); state != isr.Intact && slices.Contains(slices.Concat(p.ISR, p.ELR), r.id) {
		r.reportCorruption(func() {})
	}
}

// copyOn returns the log of another replica, or nil if its broker cannot be asked now.
func (r *replica) copyOn(id isr.BrokerID) *memoryLog {
	n := r.world.node(id)
	if id == r.id || n.process == nil || n.process.paused || !r.network.connected(r.id, id) {
		return nil
	}
	return n.disk.logs[r.index]
}

// patch tries to replace a corrupt record with that of another replica.
func (r *replica) patch(c corruptRecord) isr.Corruption {
	s := r.machine.State()
	for _, id := range s.Replicas {
		source := r.copyOn(id)
		if source == nil || r.chance(0.5) || c.offset >= source.LogEndOffset() || source.readableTo(c.offset, c.offset+1) == c.offset {
			continue
		}
		if !c.unpatchable && c.offset >= source.start && source.at(c.offset).epoch == r.log.EpochForOffset(c.offset) {
			r.tracef("patches offset %d from broker %d", c.offset, id)
			r.stats.Patches++
			r.log.records[c.offset-r.log.start] = source.at(c.offset)
			r.log.corrupt = slices.DeleteFunc(r.log.corrupt, func(x corruptRecord) bool { return x.offset == c.offset })
			return isr.Intact
		}
		if id == s.Leader {
			return isr.Unpatchable
		}
	}
	return isr.Patching
}

// reportCorruption calls applied once this broker's metadata has the controller's decision, unless a message is lost.
func (r *replica) reportCorruption(applied func()) {
	c, self := &r.controller, isr.Member{ID: r.id, Epoch: r.config.BrokerEpoch}
	fault := election.ReplicaFault{Partition: partitionID(r.index), Damaged: true, Repairable: true}
	r.reportedUntil = r.now + longestReplay
	c.request("", r.id, nil, func() election.Decision {
		d, err := c.active.ReplicaFaulted(&c.image, r.now, self, fault)
		c.carryOut(d)
		if err == nil {
			entries := len(c.log)
			c.reply("", r.process, nil, func() {
				r.applyMetadata(entries)
				applied()
			})
		}
		return election.Decision{}
	})
}

var errNotDiscarded = errors.New("the log was not discarded")

// discardCorrupt carries out isr.DiscardCorrupt.
func (r *replica) discardCorrupt() {
	began, over := r.machine.State(), false
	end := func(err error) {
		if !over {
			over = true
			r.act(r.machine.LogOperationDone(nil, r.runningTime(), err))
		}
	}
	r.after(controllerTimeouts.Session, func() { end(errNotDiscarded) })
	r.reportCorruption(func() {
		r.after(r.latency(), func() {
			leader, last := r.copyOn(began.Leader), r.log.LogEndOffset()
			from := r.log.readableTo(r.log.start, last)
			if over || leader == nil || r.machine.LeaderEpoch() != began.LeaderEpoch || leader.readableTo(from, last) < last {
				end(errNotDiscarded)
				return
			}
			r.tracef("discards its corrupt log from offset %d", from)
			r.stats.Discards++
			r.log.truncate(from)
			r.checkCandidates(r.index)
			end(nil)
		})
	})
}
