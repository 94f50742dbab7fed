package election

import (
	"slices"
	"time"

	"millrace/replication/isr"
)

// Reasons for the changes that a broker's life cycle causes.
const (
	reasonRegistered     = "broker registered"
	reasonUnregistered   = "broker unregistered"
	reasonUnfenced       = "broker unfenced"
	reasonSessionExpired = "broker missed its heartbeats"
	reasonPortClosed     = "broker's port is closed"
	reasonShutdown       = "controlled shutdown"
	reasonLogDirFailed   = "log dir failed"
	reasonUnwritable     = "log dir stalled or full"
)

// refusalsToFence is the number of refused connections in a row after which a broker is fenced.
const refusalsToFence = 2

// session is what the active controller knows about a broker, apart from the metadata.
type session struct {
	lastHeartbeat time.Duration
	refusals      int // since the last heartbeat
	// changedBefore is an offset in the metadata log that is above the last change to the broker's registration.
	changedBefore int64
}

func (d *draft) session(id isr.BrokerID) *session {
	s := d.sessions[id]
	if s == nil {
		s = &session{lastHeartbeat: d.now, changedBefore: d.st.NextOffset()}
		d.sessions[id] = s
	}
	return s
}

// Registration is a broker process's request to join the cluster.
type Registration struct {
	ID          isr.BrokerID
	Incarnation UUID   // random for each process
	LogDirs     []UUID // the log dirs that the process has locked; a wiped disk must have a new ID
	// Replaces is the epoch of the broker's registration in the process's copy of the metadata, or isr.NoBrokerEpoch.
	// It keeps a delayed request of a dead process from displacing its successor.
	Replaces isr.BrokerEpoch
	// CleanShutdownEpoch is the broker epoch of the previous process if that flushed all logs before it exited, and
	// otherwise isr.NoBrokerEpoch (KIP-966). A process must durably remove that proof before it writes to a log.
	CleanShutdownEpoch isr.BrokerEpoch
	// Damaged lists the partitions whose logs may lack records that were once on disk, because they are corrupt,
	// missing or restored from a backup. The broker must remember them across restarts until Register has succeeded.
	Damaged []PartitionID
	// PredecessorExited is set by a controller that knows that the process of the replaced registration has exited. It
	// is not part of the broker's request.
	PredecessorExited bool
}

// Register registers a broker as fenced and returns its new epoch. The broker leaves every ISR, and the ELR of each
// partition of which it may have lost records. A repeated request returns the same epoch. After ErrStaleBrokerEpoch
// the broker must catch up with the metadata log and try again. ErrDuplicateBrokerRegistration ends when the other
// process is fenced. A single node stays active instead; see staysActive.
func (c *Controller) Register(st State, now time.Duration, r Registration) (isr.BrokerEpoch, Decision, error) {
	old, known := st.Broker(r.ID)
	switch {
	case !known:
		old.ID = r.ID
	case old.Incarnation == r.Incarnation:
		return old.Epoch, Decision{}, nil
	case old.Epoch != r.Replaces:
		return isr.NoBrokerEpoch, Decision{}, ErrStaleBrokerEpoch
	case old.Status.running() && !r.PredecessorExited && len(without(old.LogDirs, r.LogDirs...)) == len(old.LogDirs):
		// A log dir in common would prove that the old process is dead, because the new one holds its lock.
		return isr.NoBrokerEpoch, Decision{}, ErrDuplicateBrokerRegistration
	}
	d := c.draft(st, now)
	b := Broker{ID: r.ID, Incarnation: r.Incarnation, Status: Fenced, LogDirs: r.LogDirs}
	if staysActive(st, old, r) {
		b.Status = Active
	}
	d.brokers = append(d.brokers, b)
	damaged := make(map[PartitionID]bool, len(r.Damaged))
	for _, id := range r.Damaged {
		damaged[id] = true
	}
	clean := known && r.CleanShutdownEpoch == old.Epoch
	for p := range st.Partitions() {
		e := newEdit(p, reasonRegistered)
		if damaged[p.ID] || !onLogDirs(&p, &old, r.LogDirs) || !clean && !survivesCrash(&p) {
			e.disqualify(r.ID)
		}
		d.review(&e)
	}
	b.Epoch = isr.BrokerEpoch(st.NextOffset() + int64(len(d.decision.Records)))
	d.brokerRecords = append(d.brokerRecords, RegisterBroker{b})
	*d.session(r.ID) = session{lastHeartbeat: now}
	return b.Epoch, d.finish(), nil
}

// staysActive reports whether a registration replaces the only broker in the controller's own process, which has all the
// metadata. No follower can have records that such a broker lost in a crash, so its intact partitions can continue in
// their leader epochs. Fencing it would cost two records per partition at every start, which a full disk cannot take.
func staysActive(st State, old Broker, r Registration) bool {
	if !r.PredecessorExited || old.Status != Active {
		return false
	}
	for b := range st.Brokers() {
		if b.ID != r.ID {
			return false
		}
	}
	for p := range st.Partitions() {
		if len(p.Replicas) > 1 {
			return false
		}
	}
	return true
}

// Unregister removes a broker's registration. The broker leaves every ISR and ELR, because nothing would show whether
// a later broker with its ID has the same disks. It stays in the lists of replicas.
func (c *Controller) Unregister(st State, now time.Duration, id isr.BrokerID) (Decision, error) {
	b, known := st.Broker(id)
	if !known {
		return Decision{}, ErrBrokerIDNotRegistered
	}
	d := c.draft(st, now)
	d.brokers = append(d.brokers, Broker{ID: id})
	for p := range st.Partitions() {
		if slices.Contains(p.Replicas, id) {
			e := newEdit(p, reasonUnregistered)
			e.disqualify(id)
			d.review(&e)
		}
	}
	d.brokerRecords = append(d.brokerRecords, UnregisterBroker{id, b.Epoch})
	decision := d.finish()
	delete(c.sessions, id)
	return decision, nil
}

// survivesCrash reports whether the replicas of p count only records that are on disk.
func survivesCrash(p *Partition) bool {
	return p.Durability == isr.Flush || p.Durability == isr.Replicated && len(p.Replicas) == 1
}

// onLogDirs reports whether b's replica of p is certainly in one of dirs. An unassigned replica may be in any of b's.
func onLogDirs(p *Partition, b *Broker, dirs []UUID) bool {
	if dir := p.directory(b.ID); dir != (UUID{}) {
		return slices.Contains(dirs, dir)
	}
	return len(without(b.LogDirs, dirs...)) == 0
}

// Heartbeat is a broker's periodic message.
type Heartbeat struct {
	ID    isr.BrokerID
	Epoch isr.BrokerEpoch
	// NextMetadataOffset is the offset after the last record of the metadata log that the broker has applied.
	NextMetadataOffset int64
	WantShutdown       bool
	FailedLogDirs      []UUID // all that have failed in this process (KIP-858)
}

// Heartbeat renews a broker's session and returns its new status, or ErrStaleBrokerEpoch.
//
// A fenced broker becomes active once it has seen its own fencing in the metadata log, so a heartbeat that was in
// flight when the process died has no effect. A broker that wants to shut down first gives up all its partitions, and
// is Stopped once it has seen that.
func (c *Controller) Heartbeat(st State, now time.Duration, h Heartbeat) (Status, Decision, error) {
	b, known := st.Broker(h.ID)
	if !known || b.Epoch != h.Epoch {
		return Fenced, Decision{}, ErrStaleBrokerEpoch
	}
	d := c.draft(st, now)
	s := d.session(h.ID)
	s.lastHeartbeat, s.refusals = now, 0
	caughtUp := h.NextMetadataOffset >= s.changedBefore
	switch {
	case h.failsLogDir(b):
		d.failLogDirs(b, without(b.LogDirs, h.FailedLogDirs...))
	case h.WantShutdown && b.Status == Active:
		d.changeBroker(b, Stopping, nil, reasonShutdown)
		d.reviewAll(reasonShutdown)
	case h.WantShutdown && b.Status == Fenced, b.Status == Stopping && caughtUp:
		d.changeBroker(b, Stopped, nil, reasonShutdown)
	case b.Status == Fenced && caughtUp:
		d.changeBroker(b, Active, nil, reasonUnfenced)
		d.reviewAll(reasonUnfenced)
	}
	return d.broker(h.ID).Status, d.finish(), nil
}

// ChangesNothing reports whether all that Controller.Heartbeat would do with h is to renew the session of b. The caller
// may then answer with b.Status while a commit is under way, and call Renew afterwards.
func (h Heartbeat) ChangesNothing(b Broker) bool {
	return h.Epoch == b.Epoch && !h.failsLogDir(b) && (b.Status == Active && !h.WantShutdown || b.Status == Stopped)
}

func (h Heartbeat) failsLogDir(b Broker) bool {
	return slices.ContainsFunc(h.FailedLogDirs, func(dir UUID) bool { return slices.Contains(b.LogDirs, dir) })
}

// Renew records that a broker was alive at the given time, which may be before that of earlier events.
func (c *Controller) Renew(st State, at time.Duration, broker isr.Member) {
	if b, known := st.Broker(broker.ID); known && b.Epoch == broker.Epoch {
		s := c.draft(st, at).session(b.ID)
		s.lastHeartbeat, s.refusals = max(s.lastHeartbeat, at), 0
	}
}

// Backdate records, at the start of a term, that a broker's node has already been silent for the given time. That is
// usually the previous controller, whose partitions would otherwise wait for the quorum's election and then for a whole
// session timeout. The broker keeps a third of the timeout, in which it can find the new controller.
func (c *Controller) Backdate(broker isr.BrokerID, now, silent time.Duration) {
	if s := c.sessions[broker]; s != nil {
		s.lastHeartbeat = now - min(silent, c.timeouts.Session*2/3)
	}
}

// failLogDirs takes the replicas that are not in the remaining log dirs out of their ISR and ELR.
func (d *draft) failLogDirs(b Broker, remaining []UUID) {
	d.changeBroker(b, b.Status, remaining, reasonLogDirFailed)
	for p := range d.st.Partitions() {
		if slices.Contains(p.Replicas, b.ID) && !onLogDirs(&p, &b, remaining) {
			e := newEdit(p, reasonLogDirFailed)
			e.disqualify(b.ID)
			d.review(&e)
		}
	}
}

// LogDirsUnwritable takes all log dirs that are stalled or full, by broker, and moves the leadership of their partitions
// to other members of the ISRs. Followers need no such call, because their leaders remove them. The replicas have lost
// nothing, so they stay eligible. A leader stays unless a successor's log dir is writable; otherwise leaderships would go
// round in a circle when all disks are full.
func (c *Controller) LogDirsUnwritable(st State, now time.Duration, dirs map[isr.Member][]UUID) Decision {
	writableDirs := map[isr.BrokerID][]UUID{} // only of the brokers that have an unwritable one
	for m, unwritable := range dirs {
		if b, _ := st.Broker(m.ID); b.Epoch == m.Epoch && b.Status.running() {
			writableDirs[m.ID] = without(b.LogDirs, unwritable...)
		}
	}
	if len(writableDirs) == 0 {
		return Decision{}
	}
	d := c.draft(st, now)
	writable := func(p *Partition, id isr.BrokerID) bool {
		dirs, affected := writableDirs[id]
		if !affected {
			return true
		}
		b := d.broker(id)
		return onLogDirs(p, &b, dirs)
	}
	for p := range st.Partitions() {
		if writable(&p, p.Leader) {
			continue
		}
		for _, id := range p.Replicas {
			if slices.Contains(p.ISR, id) && d.available(&p, id) && writable(&p, id) {
				e := newEdit(p, reasonUnwritable)
				e.setISR(without(p.ISR, p.Leader))
				e.Leader = id
				d.review(&e)
				break
			}
		}
	}
	return d.finish()
}

// ConnectionRefused reports that a connection to a broker was refused; epoch is the broker's epoch when the dial began.
// The second refusal in a row fences the broker. Dial each running broker at the start of a term and whenever the
// connection to it ends, and go on until a dial succeeds or the broker is fenced.
func (c *Controller) ConnectionRefused(st State, now time.Duration, id isr.BrokerID, epoch isr.BrokerEpoch) Decision {
	b, _ := st.Broker(id)
	if b.Epoch != epoch || !b.Status.running() {
		return Decision{}
	}
	d := c.draft(st, now)
	s := d.session(id)
	if s.refusals++; s.refusals >= refusalsToFence {
		d.fence(b, reasonPortClosed)
		d.reviewAll(reasonPortClosed)
	}
	return d.finish()
}

func (d *draft) fence(b Broker, reason string) {
	status := Fenced
	if b.Status == Stopping {
		status = Stopped
	}
	d.changeBroker(b, status, nil, reason)
}
