package replicationtest

import "millrace/replication/isr"

// tierAfter returns what the replicas know of a store that has the given records, from offset 0 on.
func (w *world) tierAfter(stored []record) *isr.Tier {
	end := int64(len(stored))
	tier := &isr.Tier{End: end, LastEpoch: isr.NoLeaderEpoch, Serves: true, KeepFrom: end, SkipTo: end, LocalFrom: end}
	if end > 0 {
		tier.LastEpoch = isr.LeaderEpoch(stored[end-1].epoch)
	}
	if w.chance(0.2) { // as with delayed messages that wait
		tier.SkipTo, tier.LocalFrom = 0, w.upTo(end)
	}
	return tier
}

// upload lets a leader add its committed records to the store. They count only if the controller gets them in the same leader epoch.
func (r *replica) upload() {
	s := r.machine.State()
	if s.Tier == nil || r.machine.Role() != isr.Leader || r.now < r.faultsEnd && r.chance(0.7) {
		return
	}
	from := s.Tier.End
	records := r.log.read(from, max(0, r.log.readableTo(from, r.machine.HighWatermark())-from))
	if len(records) == 0 {
		return
	}
	c := &r.controller
	r.network.datagram(label{from: r.id, to: controllerID}, func() {
		if p := r.partition(r.index); c.active != nil && p.LeaderEpoch == s.LeaderEpoch && p.Tier.End == from {
			r.stored[r.index] = append(r.stored[r.index], records...)
			p.Tier = r.tierAfter(r.stored[r.index])
			r.tracef("has uploaded up to offset %d", p.Tier.End)
			c.append(entry{partition: &p})
		}
	})
}

// restore carries out isr.Restore.
func (r *replica) restore(t *isr.Tier) {
	r.tracef("continues the store at offset %d", t.End)
	r.stats.Restores++
	r.log.restart(t.LocalFrom, nil)
	r.append(r.stored[r.index][t.LocalFrom:t.End]...)
}

// checkStore checks that the store and the log of the current leader together have each offset, and agree on its record.
func (r *replica) checkStore() {
	stored := r.stored[r.index]
	if r.storage != tiered || r.machine.State().LeaderEpoch != r.partition(r.index).LeaderEpoch {
		return
	}
	if end := int64(len(stored)); end < r.log.start || end > r.log.LogEndOffset() {
		r.violate(ErrStoreDiffers, "it has p%d up to %d, and leader %d has %d to %d", r.index, end, r.id, r.log.start, r.log.LogEndOffset())
		return
	}
	h := r.promised()
	for offset, rec := range stored {
		if int64(offset) >= r.log.start && r.log.at(int64(offset)) != rec {
			r.violate(ErrStoreDiffers, "it has %v at offset %d of p%d, and leader %d has %v", rec, offset, r.index, r.id, r.log.at(int64(offset)))
		}
		if h != nil && offset < len(h.promises) && h.promises[offset].broken != nil && h.promises[offset].record != rec {
			r.violate(h.promises[offset].broken, "the store has %v at offset %d of p%d", rec, offset, r.index)
		}
	}
}
