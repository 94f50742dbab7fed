package election

import (
	"slices"
	"time"

	"millrace/replication/isr"
)

// This file detects dead brokers and fences them, in two steps. A broker is first presumed dead: its heartbeats have
// stopped, connections to it are refused, or a new process has registered in its place. The broker is fenced once each
// other broker has either shown that it is alive or is presumed dead too. Brokers that fail together are thus fenced
// together; see mustDelayFencing.

// refusalsToFence is the number of refused connections in a row after which a broker is presumed dead.
const refusalsToFence = 2

// noBroker is the argument of fencePresumedDead that exempts no broker.
const noBroker = isr.NoLeader

// session is what the active controller knows about a broker, apart from the metadata.
type session struct {
	lastHeartbeat    time.Duration // an instant on the controller's monotonic clock, as is presumedDeadAt
	hasSentHeartbeat bool          // a heartbeat has arrived since this controller became active
	refusedDials     int           // refused connections since the last heartbeat
	// lastChangeEndOffset is an offset in the metadata log that lies after the last change to the broker's registration.
	// Any broker that has applied the log up to this offset has seen that change.
	lastChangeEndOffset int64

	// From the latest heartbeat.
	nextMetadataOffset int64 // Heartbeat.NextMetadataOffset
	condition          Condition

	// presumedDeadReason says why the broker is presumed dead, and presumedDeadAt says since when. The reason is empty while
	// the broker is presumed alive.
	presumedDeadReason string
	presumedDeadAt     time.Duration
}

// session returns a broker's session. If there is none, it starts one with a full session timeout.
func (d *draft) session(id isr.BrokerID) *session {
	s := d.sessions[id]
	if s == nil {
		s = &session{lastHeartbeat: d.now, lastChangeEndOffset: d.st.NextOffset()}
		d.sessions[id] = s
	}
	return s
}

// renew records a heartbeat that arrived at the given time.
func (d *draft) renew(at time.Duration, h Heartbeat) {
	s := d.session(h.ID)
	if !slices.Equal(s.condition.UnwritableDirs, h.Condition.UnwritableDirs) {
		// The broker's replicas may have become fit or unfit to lead. The offset 0 makes MoveLeaders check the leaders again.
		d.leaders.nextOffset = 0
	}
	s.lastHeartbeat = max(s.lastHeartbeat, at)
	s.hasSentHeartbeat = true
	s.refusedDials = 0
	s.presumedDeadReason = ""
	s.nextMetadataOffset = h.NextMetadataOffset
	s.condition = h.Condition
}

// Renew records a heartbeat that the caller has already answered, because Heartbeat.ChangesNothing held. The heartbeat
// arrived at the given time, which may be before that of earlier events.
func (c *Controller) Renew(st State, at time.Duration, h Heartbeat) {
	if b, known := st.Broker(h.ID); known && b.Epoch == h.Epoch {
		c.draft(st, at).renew(at, h)
	}
}

// Backdate shortens a broker's session when this controller becomes active. silentFor is how long the broker's node has
// already been silent. The broker keeps at least a third of the session timeout, in which it can find the new controller.
//
// The silent node is usually the old controller. The partitions that it leads have already waited for the election of the
// new controller, and would otherwise wait for a whole session timeout more.
func (c *Controller) Backdate(broker isr.BrokerID, now, silentFor time.Duration) {
	if s := c.sessions[broker]; s != nil {
		s.lastHeartbeat = now - min(silentFor, c.timeouts.Session*2/3)
	}
}

// ConnectionRefused reports that a connection to a broker was refused; epoch is the broker's epoch when the dial began.
// After refusalsToFence refusals in a row, the broker is presumed dead, which leads to its fencing. The caller must dial each
// running broker when this controller becomes active, and whenever the connection to the broker ends. It must keep dialing
// until a dial succeeds or the broker is fenced.
func (c *Controller) ConnectionRefused(st State, now time.Duration, id isr.BrokerID, epoch isr.BrokerEpoch) Decision {
	b, _ := st.Broker(id) // an unknown broker is not running
	if b.Epoch != epoch || !b.Status.Running() {
		return Decision{}
	}
	d := c.draft(st, now)
	s := d.session(id)
	s.refusedDials++
	if s.refusedDials >= refusalsToFence {
		s.presumeDead(now, reasonConnectionRefused)
	}
	if reason := d.fencePresumedDead(noBroker); reason != "" {
		d.reviewEach(d.affectedPartitions(), reason)
	}
	return d.finish()
}

func (s *session) presumeDead(now time.Duration, reason string) {
	if s.presumedDeadReason == "" {
		s.presumedDeadReason, s.presumedDeadAt = reason, now
	}
}

// mustDelayFencing reports whether the brokers that are presumed dead must wait to be fenced, because another broker is in
// doubt: it is still presumed alive, but may have failed with them. The wait takes at most a session timeout.
//
// The wait matters after a power loss. Suppose that brokers 1, 2 and 3 fail together, and min.insync.replicas is 2:
//
//   - If they are fenced together, all three become eligible leader replicas (ELR). Any two are then enough for an election.
//   - If broker 1 is fenced first, it does not enter the ELR, because 2 and 3 might still commit records without it. The
//     election then needs exactly the brokers 2 and 3.
func (d *draft) mustDelayFencing() bool {
	inDoubt := false
	for b := range d.st.Brokers() {
		s := d.session(b.ID)
		if !b.Status.Running() {
			continue
		}
		presumedDead := s.presumedDeadReason != ""
		mayHaveFailed := !s.hasSentHeartbeat || s.refusedDials > 0 || d.now-s.lastHeartbeat >= d.timeouts.Session/2
		switch {
		case presumedDead && d.now-s.presumedDeadAt >= d.timeouts.Session:
			return false // this broker has waited long enough
		case !presumedDead && mayHaveFailed:
			inDoubt = true
		}
	}
	return inDoubt
}

// fencePresumedDead fences the brokers that are presumed dead, except for exempt, which may be noBroker. While
// mustDelayFencing is true it does nothing, and a later Tick calls it again. It returns why one of the fenced brokers was
// presumed dead, or "" if it has fenced none. The caller must review the affected partitions.
func (d *draft) fencePresumedDead(exempt isr.BrokerID) (reason string) {
	if d.mustDelayFencing() {
		return ""
	}
	for b := range d.st.Brokers() {
		if s := d.session(b.ID); b.Status.Running() && s.presumedDeadReason != "" && b.ID != exempt {
			reason = s.presumedDeadReason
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
