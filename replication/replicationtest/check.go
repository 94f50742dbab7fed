package replicationtest

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"millrace/replication/isr"
)

// The kinds of violation. The error of Run wraps one of them.
var (
	ErrAcknowledgedLost     = errors.New("an acknowledged record is lost")
	ErrReadVanished         = errors.New("a record that a consumer has seen is gone")
	ErrOffsetWentBack       = errors.New("the latest offset went back")
	ErrRetryStoredTwice     = errors.New("a replica that can lead would store a retry again")
	ErrUnsafeCandidate      = errors.New("a replica in the ISR or ELR lacks a committed record")
	ErrUnsafeReassignment   = errors.New("a reassignment has harmed its partition")
	ErrDiverged             = errors.New("replicas differ")
	ErrStoreDiffers         = errors.New("the remote store does not match the leader's log")
	ErrNoProgress           = errors.New("no progress after healing")
	ErrUnavailable          = errors.New("no progress although enough replicas are healthy and connected")
	ErrReplacedLeaderServes = errors.New("a replaced leader keeps its clients")
	ErrNotIdle              = errors.New("an idle partition causes work")
	ErrProtocol             = errors.New("a state machine broke its contract")
)

// history is what the clients of one partition have been told.
type history struct {
	promises []promise // by offset
	// latest holds, by leader epoch, the highest offset that a client knows to be committed.
	latest []int64
	// since is the epoch of the last unclean election, which has withdrawn the earlier promises.
	since isr.LeaderEpoch
	// deleted holds, by leader epoch, the offset below which that leader has deleted its records.
	deleted []int64
	commits int // counts the advances of a leader's high watermark
}

// promise is a record that must stay at its offset.
type promise struct {
	record record          // zero if no client knows of one
	epoch  isr.LeaderEpoch // in which a client learned of it
	broken error           // the violation if the record is lost
}

func (h *history) void(since isr.LeaderEpoch) { h.promises, h.latest, h.since = nil, nil, since }

// raise returns offsets with at least the given offset for an epoch.
func raise(offsets []int64, epoch isr.LeaderEpoch, offset int64) []int64 {
	for int(epoch) >= len(offsets) {
		offsets = append(offsets, 0)
	}
	offsets[epoch] = max(offsets[epoch], offset)
	return offsets
}

func (h *history) announce(epoch isr.LeaderEpoch, end int64) { h.latest = raise(h.latest, epoch, end) }
func (h *history) noteDeletion(epoch isr.LeaderEpoch, end int64) {
	h.deleted = raise(h.deleted, epoch, end)
}

// wasDeleted reports whether a leader that could have had the record has deleted its offset.
func (h *history) wasDeleted(offset int64, rec record) bool {
	return int(rec.epoch) < len(h.deleted) && slices.Max(h.deleted[rec.epoch:]) > offset
}

// promised returns the history of a partition, or nil if the run may lose records.
func (w *world) promised(index int) *history {
	if w.lossy {
		return nil
	}
	return &w.histories[index]
}

// promised returns nil also if an unclean election has replaced the replica's leader.
func (r *replica) promised() *history {
	if r.machine.LeaderEpoch() < r.histories[r.index].since {
		return nil
	}
	return r.world.promised(r.index)
}

func (r *replica) promise(offset int64, rec record, broken error) {
	h := r.promised()
	if h == nil || rec == gap {
		return
	}
	for offset >= int64(len(h.promises)) {
		h.promises = append(h.promises, promise{})
	}
	epoch := r.machine.State().LeaderEpoch
	switch p := &h.promises[offset]; {
	case p.broken == nil:
		*p = promise{rec, epoch, broken}
	case p.record != rec:
		r.violate(p.broken, "p%d offset %d was %v, and is %v on broker %d", r.index, offset, p.record, rec, r.id)
	}
	h.announce(epoch, offset+1)
}

func (r *replica) checkAcknowledged(w waitingAppend) {
	r.stats.Acknowledged++
	if w.acks == isr.AcksAll {
		r.promise(w.offset, w.record, ErrAcknowledgedLost)
	} else if r.durability == isr.Flush && w.offset >= r.log.durable {
		r.violate(ErrProtocol, "broker %d acknowledged offset %d of p%d before its flush", r.id, w.offset, r.index)
	}
}

// consume reads up to the high watermark. Every replica has a consumer, as with fetching from followers (KIP-392).
func (r *replica) consume(highWatermark int64) {
	if highWatermark > r.log.LogEndOffset() {
		r.violate(ErrProtocol, "broker %d has high watermark %d above log end %d", r.id, highWatermark, r.log.LogEndOffset())
		return
	}
	predatesUncleanElection := isr.LastEpoch(r.log) < r.histories[r.index].since
	if predatesUncleanElection && r.machine.Role() == isr.Follower && !r.machine.ServesAsFollower() {
		r.readTo = min(r.readTo, highWatermark) // it may truncate further, and refuses consumers meanwhile
		return
	}
	for offset := max(r.readTo, r.log.start); offset < highWatermark; offset++ {
		r.promise(offset, r.log.at(offset), ErrReadVanished)
	}
	r.readTo = highWatermark
	r.checkCandidates(r.index)
}

// checkLatestOffset compares a leader's answer with all that was announced in its own and earlier epochs. A deposed
// leader may be behind its successor, but a client that has seen the later epoch does not accept its answer (KIP-320).
func (r *replica) checkLatestOffset() {
	h := r.promised()
	latest, err := r.machine.LatestOffset(isr.NoLeaderEpoch)
	if h == nil || err != nil {
		return
	}
	epoch := r.machine.State().LeaderEpoch
	h.announce(epoch, latest)
	if before := slices.Max(h.latest[:epoch+1]); latest < before {
		r.violate(ErrOffsetWentBack, "broker %d answers %d for p%d in epoch %d, after %d", r.id, latest, r.index, epoch, before)
	}
}

// has reports whether a log of a partition has the record below end, or has a reason not to.
func (w *world) has(index int, l *memoryLog, offset int64, rec record, end int64) bool {
	if offset < l.start {
		return w.storage == tiered || w.histories[index].wasDeleted(offset, rec)
	}
	return offset < end && (l.at(offset) == rec || l.at(offset) == gap && l.replaced(offset, rec, end))
}

func (r *replica) checkNewLeader() {
	r.checkStore()
	r.checkPromises()
}

// checkPromises checks that a replica that leads, or could lead, has all records that were promised up to its epoch.
func (r *replica) checkPromises() {
	h := r.promised()
	if h == nil {
		return
	}
	tracksProducers := r.storage == retained || r.storage == queued
	for i, p := range h.promises {
		switch offset := int64(i); {
		case p.broken == nil || p.epoch > r.machine.LeaderEpoch():
		case !r.has(r.index, r.log, offset, p.record, r.log.LogEndOffset()):
			r.violate(p.broken, "broker %d lacks %v at offset %d of p%d", r.id, p.record, offset, r.index)
		case tracksProducers && !r.log.knowsProducer(offset, p.record):
			r.violate(ErrRetryStoredTwice, "broker %d does not know the producer of %v at offset %d of p%d", r.id, p.record, offset, r.index)
		}
	}
}

// checkCandidates checks that every replica that could be elected has the newest promised record. That finds a bug
// without waiting for the crash that would make it visible to clients.
func (w *world) checkCandidates(index int) {
	h := w.promised(index)
	if h == nil || len(h.promises) == 0 || w.hooks.clientChecksOnly {
		return
	}
	offset, p := int64(len(h.promises)-1), w.partition(index)
	for _, id := range p.Replicas {
		n := w.node(id)
		if !slices.Contains(p.ISR, id) && !slices.Contains(p.ELR, id) || !n.lossRegistered() {
			continue
		}
		if slices.Contains(p.Unverified, id) && n.hasLost() {
			continue // no election relies on this replica alone
		}
		log := n.disk.logs[index]
		end := log.LogEndOffset()
		if w.durability == isr.Flush {
			end = log.durable
		}
		if !w.has(index, log, offset, h.promises[offset].record, end) {
			w.violate(ErrUnsafeCandidate, "broker %d lacks offset %d of %s", id, offset, describePartition(p))
		}
	}
}

// leader returns the replica that leads in the partition's current epoch, or nil.
func (w *world) leader(index int) *replica {
	p := w.partition(index)
	if p.Leader == isr.NoLeader || w.node(p.Leader).process == nil {
		return nil
	}
	r := w.node(p.Leader).process.replicas[index]
	if r == nil || r.machine.Role() != isr.Leader || r.machine.State().PartitionEpoch != p.PartitionEpoch {
		return nil
	}
	return r
}

// unsettled says why a partition is not fully replicated and committed, or returns "".
func (w *world) unsettled(index int) string {
	p, leader := w.partition(index), w.leader(index)
	if leader == nil || len(p.ISR) < len(p.Replicas) || p.Reassigning() {
		return describePartition(p)
	}
	if len(leader.waiting) > 0 {
		return fmt.Sprintf("p%d has unacknowledged appends", index)
	}
	end := leader.log.LogEndOffset()
	for _, id := range p.Replicas {
		process := w.node(id).process
		if process == nil || process.replicas[index] == nil {
			return fmt.Sprintf("broker %d is down", id)
		}
		if len(process.replicas[index].log.corrupt) > 0 {
			return fmt.Sprintf("p%d is corrupt on broker %d", index, id)
		}
		if log := process.replicas[index].log; log.durable < log.LogEndOffset() {
			return fmt.Sprintf("p%d is not flushed on broker %d", index, id)
		}
		// A follower's log may start later: a leader may have died before it had told all followers of a deletion.
		if start := process.replicas[index].log.start; start < leader.log.start {
			return fmt.Sprintf("p%d starts at %d on broker %d, and at %d on the leader", index, start, id, leader.log.start)
		}
		if r := process.replicas[index]; r.machine.HighWatermark() != end || r.log.LogEndOffset() != end {
			return fmt.Sprintf("p%d ends at %d, but at %d with high watermark %d on broker %d",
				index, end, r.log.LogEndOffset(), r.machine.HighWatermark(), id)
		}
	}
	return ""
}

// checkIdentical compares the replicas of a settled partition with each other and with the promises.
func (w *world) checkIdentical(index int) {
	leader := w.leader(index)
	leader.checkNewLeader()
	for _, n := range w.nodes {
		if !slices.Contains(w.partition(index).Replicas, n.id) && n.disk.logs[index].LogEndOffset() > 0 {
			w.violate(ErrDiverged, "broker %d has kept its removed replica of p%d", n.id, index)
		}
	}
	for _, id := range w.partition(index).Replicas {
		log := w.node(id).disk.logs[index]
		w.node(id).process.replicas[index].checkPromises()
		if !maps.Equal(log.newest(log.start), leader.log.newest(log.start)) {
			w.violate(ErrDiverged, "the keys of p%d on brokers %d and %d", index, id, leader.id)
		}
		for offset := log.start; offset < log.LogEndOffset(); offset++ {
			a, b := log.at(offset), leader.log.at(offset)
			sameEpoch := log.EpochForOffset(offset) == leader.log.EpochForOffset(offset) || w.hooks.clientChecksOnly
			if a != b && a != gap && b != gap || !sameEpoch {
				w.violate(ErrDiverged, "offset %d of p%d on brokers %d and %d", offset, index, id, leader.id)
			}
		}
	}
}
