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
	reasonMetadataLag    = "broker does not apply the metadata"
	reasonRestarted      = "broker has restarted"
)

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
// process is fenced, and ErrAwaitingBrokers within a session timeout. A single node stays active instead; see staysActive.
func (c *Controller) Register(st State, now time.Duration, r Registration) (isr.BrokerEpoch, Decision, error) {
	old, known := st.Broker(r.ID)
	switch {
	case !known:
		old.ID = r.ID
	case old.Incarnation == r.Incarnation:
		return old.Epoch, Decision{}, nil
	case old.Epoch != r.Replaces:
		return isr.NoBrokerEpoch, Decision{}, ErrStaleBrokerEpoch
	case old.Status.Running() && !r.PredecessorExited && len(without(old.LogDirs, r.LogDirs...)) == len(old.LogDirs):
		// A log dir in common would prove that the old process is dead, because the new one holds its lock.
		return isr.NoBrokerEpoch, Decision{}, ErrDuplicateBrokerRegistration
	}
	d := c.draft(st, now)
	if old.Status.Running() {
		d.session(r.ID).presumeDead(now, reasonRestarted)
		if d.awaitsOthers() {
			return isr.NoBrokerEpoch, Decision{}, ErrAwaitingBrokers
		}
		d.fenceLost(r.ID)
	}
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
	for p := range d.affected() {
		e := newEdit(p, reasonRegistered)
		mayLackUnflushed := !clean && !survivesCrash(&p)
		if damaged[p.ID] || !onLogDirs(&p, &old, r.LogDirs) || mayLackUnflushed {
			d.removeUnavailable(&e)
			e.disqualify(r.ID)
		} else if !clean && len(p.Replicas) > 1 && slices.Contains(p.Replicas, r.ID) && !slices.Contains(p.Unverified, r.ID) {
			e.Unverified = append(slices.Clip(p.Unverified), r.ID) // review keeps only the members of the ELR
		}
		d.review(&e)
	}
	b.Epoch = isr.BrokerEpoch(st.NextOffset() + int64(len(d.decision.Records)+len(d.brokerRecords)))
	d.brokerRecords = append(d.brokerRecords, RegisterBroker{b})
	*d.session(r.ID) = session{lastHeartbeat: now, heard: true}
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
	for p := range d.affected() {
		e := newEdit(p, reasonUnregistered)
		e.disqualify(id)
		d.review(&e)
	}
	d.brokerRecords = append(d.brokerRecords, UnregisterBroker{id, b.Epoch})
	decision := d.finish()
	delete(c.sessions, id)
	return decision, nil
}

// survivesCrash reports whether the replicas of p count only records that are on disk.
func survivesCrash(p *Partition) bool {
	replicatedAlone := p.Durability == isr.Replicated && len(p.Replicas) == 1
	return p.Durability == isr.Flush || replicatedAlone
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
	Condition          Condition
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
	d.renew(now, h)
	caughtUp := h.NextMetadataOffset >= d.session(h.ID).changedBefore
	switch {
	case h.failsLogDir(b):
		d.failLogDirs(b, without(b.LogDirs, h.FailedLogDirs...))
	case h.WantShutdown && b.Status == Active:
		d.changeBroker(b, Stopping, nil, reasonShutdown)
		d.reviewEach(d.affected(), reasonShutdown)
	case h.WantShutdown && b.Status == Fenced, b.Status == Stopping && caughtUp:
		d.changeBroker(b, Stopped, nil, reasonShutdown)
	case b.Status == Fenced && caughtUp && h.Condition.MetadataLag < c.timeouts.maxMetadataLag()/2:
		d.changeBroker(b, Active, nil, reasonUnfenced)
		d.reviewEach(d.affected(), reasonUnfenced)
	}
	return d.broker(h.ID).Status, d.finish(), nil
}

// ChangesNothing reports whether all that Controller.Heartbeat would do with h is to renew the session of b. The caller
// may then answer with b.Status while a commit is under way, and call Renew afterwards.
func (h Heartbeat) ChangesNothing(b Broker) bool {
	remainsActive := b.Status == Active && !h.WantShutdown
	keepsStatus := remainsActive || b.Status == Stopped
	return h.Epoch == b.Epoch && !h.failsLogDir(b) && keepsStatus
}

func (h Heartbeat) failsLogDir(b Broker) bool {
	return slices.ContainsFunc(h.FailedLogDirs, func(dir UUID) bool { return slices.Contains(b.LogDirs, dir) })
}

// failLogDirs takes the replicas that are not in the remaining log dirs out of their ISR and ELR.
func (d *draft) failLogDirs(b Broker, remaining []UUID) {
	d.changeBroker(b, b.Status, remaining, reasonLogDirFailed)
	for p := range d.affected() {
		if !onLogDirs(&p, &b, remaining) {
			e := newEdit(p, reasonLogDirFailed)
			e.disqualify(b.ID)
			d.review(&e)
		}
	}
}
