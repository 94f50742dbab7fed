package election

import (
	"slices"
	"time"

	"millrace/replication/isr"
)

// This file detects dead brokers and fences them, in two steps. A broker is first presumed dead, or "lost": its
// heartbeats have stopped, its port is closed, or a new process has registered in its place. It is fenced once the
// other brokers have either shown that they are alive or are presumed dead too. Brokers that fail together are thus fenced
// together; see awaitsOthers.

// refusalsToFence is the number of refused connections in a row after which a broker is presumed dead.
const refusalsToFence = 2

// noBroker is the argument of fenceLost that exempts no broker.
const noBroker = isr.NoLeader

// session is what the active controller knows about a broker, apart from the metadata.
type session struct {
	lastHeartbeat time.Duration // an instant on the controller's monotonic clock, as is lostAt
	heard         bool          // a heartbeat has arrived in this term
	refusals      int           // refused connections since the last heartbeat
	// changedBefore is an offset in the metadata log. The last change to the broker's registration lies before it, so
	// any broker that has applied the log up to this offset has seen that change.
	changedBefore int64

	// From the latest heartbeat.
	nextOffset int64 // Heartbeat.NextMetadataOffset
	condition  Condition

	// lostBecause says why the broker has been presumed dead since lostAt. It is empty while the broker is presumed alive.
	lostBecause string
	lostAt      time.Duration
}

// session returns a broker's session. If there is none, it starts one with a full session timeout.
func (d *draft) session(id isr.BrokerID) *session {
	s := d.sessions[id]
	if s == nil {
		s = &session{lastHeartbeat: d.now, changedBefore: d.st.NextOffset()}
		d.sessions[id] = s
	}
	return s
}

// renew records a heartbeat that arrived at the given time.
func (d *draft) renew(at time.Duration, h Heartbeat) {
	s := d.session(h.ID)
	if !slices.Equal(s.condition.UnwritableDirs, h.Condition.UnwritableDirs) {
		d.leaders.nextOffset = 0 // the fitness of the broker's replicas may have changed; 0 makes MoveLeaders look again
	}
	s.lastHeartbeat = max(s.lastHeartbeat, at)
	s.heard = true
	s.refusals = 0
	s.lostBecause = ""
	s.nextOffset = h.NextMetadataOffset
	s.condition = h.Condition
}

// Renew records a heartbeat that the caller has already answered, because Heartbeat.ChangesNothing held. The heartbeat
// arrived at the given time, which may be before that of earlier events.
func (c *Controller) Renew(st State, at time.Duration, h Heartbeat) {
	if b, known := st.Broker(h.ID); known && b.Epoch == h.Epoch {
		c.draft(st, at).renew(at, h)
	}
}

// Backdate shortens a broker's session at the start of a term, because its node has already been silent for the duration
// silent. The broker keeps at least a third of the session timeout, in which it can find the new controller.
//
// That node is usually the previous controller. The partitions that it leads have already waited for the election of the
// new controller, and would otherwise wait for a whole session timeout more.
func (c *Controller) Backdate(broker isr.BrokerID, now, silent time.Duration) {
	if s := c.sessions[broker]; s != nil {
		s.lastHeartbeat = now - min(silent, c.timeouts.Session*2/3)
	}
}

// ConnectionRefused reports that a connection to a broker was refused; epoch is the broker's epoch when the dial began.
// The second refusal in a row has the broker fenced. The caller must dial each running broker at the start of a term
// and whenever the connection to it ends, and go on until a dial succeeds or the broker is fenced.
func (c *Controller) ConnectionRefused(st State, now time.Duration, id isr.BrokerID, epoch isr.BrokerEpoch) Decision {
	b, _ := st.Broker(id) // an unknown broker is not running
	if b.Epoch != epoch || !b.Status.Running() {
		return Decision{}
	}
	d := c.draft(st, now)
	s := d.session(id)
	s.refusals++
	if s.refusals >= refusalsToFence {
		s.presumeDead(now, reasonPortClosed)
	}
	if reason := d.fenceLost(noBroker); reason != "" {
		d.reviewEach(d.affected(), reason)
	}
	return d.finish()
}

func (s *session) presumeDead(now time.Duration, reason string) {
	if s.lostBecause == "" {
		s.lostBecause, s.lostAt = reason, now
	}
}

// awaitsOthers reports whether the brokers that are presumed dead must wait to be fenced, because another broker is in
// doubt: it is still presumed alive, but may have failed with them. The wait takes at most a session timeout.
//
// The wait matters after a power loss. Suppose that brokers 1, 2 and 3 fail together, and min.insync.replicas is 2:
//
//   - If they are fenced together, all three enter the ELR. Any two of them are then enough for an election.
//   - If broker 1 is fenced first, it does not enter the ELR, because 2 and 3 might still commit records without it. The
//     election then needs exactly the brokers 2 and 3.
func (d *draft) awaitsOthers() bool {
	inDoubt := false
	for b := range d.st.Brokers() {
		s := d.session(b.ID)
		if !b.Status.Running() {
			continue
		}
		presumedDead := s.lostBecause != ""
		mayHaveFailed := !s.heard || s.refusals > 0 || d.now-s.lastHeartbeat >= d.timeouts.Session/2
		switch {
		case presumedDead && d.now-s.lostAt >= d.timeouts.Session:
			return false // this broker has waited long enough
		case !presumedDead && mayHaveFailed:
			inDoubt = true
		}
	}
	return inDoubt
}

// fenceLost fences the brokers that are presumed dead. If they must wait for others it does nothing, and a later Tick calls
// it again. It leaves out the broker with the ID exempt, which may be noBroker. It returns the reason for one of the fenced
// brokers, or "" if it has fenced none. The caller must review the affected partitions.
func (d *draft) fenceLost(exempt isr.BrokerID) (reason string) {
	if d.awaitsOthers() {
		return ""
	}
	for b := range d.st.Brokers() {
		if s := d.session(b.ID); b.Status.Running() && s.lostBecause != "" && b.ID != exempt {
			reason = s.lostBecause
			d.fence(b, reason)
		}
	}
	return reason
}

// fence fences a running broker. A broker that was shutting down becomes Stopped, so that no heartbeat makes it active
// again.
func (d *draft) fence(b Broker, reason string) {
	status := Fenced
	if b.Status == Stopping {
		status = Stopped
	}
	d.changeBroker(b, status, nil /* logDirs */, reason)
}
