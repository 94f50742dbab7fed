package election

import (
	"slices"
	"time"

	"millrace/replication/isr"
)

// This file has the events of a broker's life cycle: registration, heartbeats and unregistration. Each event builds its
// Decision in a draft. It first changes the broker there. It then edits each partition that has a replica on the broker
// (draft.affectedPartitions). draft.review completes an edit: it updates the ISR, elects a leader if there is none, and adds
// the record.
//
// The ELR are a partition's eligible leader replicas (KIP-966): former members of the ISR that still have every committed
// record.

// Reasons for the changes that a broker's life cycle causes.
const (
	reasonRegistered        = "broker registered"
	reasonUnregistered      = "broker unregistered"
	reasonUnfenced          = "broker unfenced"
	reasonSessionExpired    = "broker missed its heartbeats"
	reasonConnectionRefused = "broker's port is closed"
	reasonShutdown          = "controlled shutdown"
	reasonLogDirFailed      = "log dir failed"
	reasonMetadataLag       = "broker does not apply the metadata"
	reasonRestarted         = "broker has restarted"
)

// Registration is a broker process's request to join the cluster.
type Registration struct {
	ID          isr.BrokerID
	Incarnation UUID   // random for each process
	LogDirs     []UUID // the log dirs that the process has locked; a wiped disk must have a new ID
	// Replaces is the epoch of the broker's previous registration, as this process has found it in its copy of the metadata,
	// or isr.NoBrokerEpoch. The check of this field keeps a delayed request of a dead process from displacing its successor.
	Replaces isr.BrokerEpoch
	// CleanShutdownEpoch is the broker epoch of the previous process if that flushed all logs before it exited, and
	// otherwise isr.NoBrokerEpoch (KIP-966). A process must durably remove the marker of that clean shutdown before it
	// writes to a log.
	CleanShutdownEpoch isr.BrokerEpoch
	// Damaged lists the partitions whose logs may lack records that were once on disk, because they are corrupt,
	// missing or restored from a backup. The broker must remember them across restarts until Register has succeeded.
	Damaged []PartitionID
	// PredecessorExited is set if the controller knows that the broker's previous process has exited. The field
	// is not part of the broker's request.
	PredecessorExited bool
}

// Register registers a broker and returns its new epoch. A repeated request returns the same epoch.
//
// The broker is registered as fenced and leaves every ISR, unless it is a single node that restarts (see staysActive). If
// it may have lost records of a partition, it leaves both the ISR and the ELR of that partition.
//
// The errors are temporary:
//
//   - ErrStaleBrokerEpoch: the broker must catch up with the metadata log and try again.
//   - ErrDuplicateBrokerRegistration: another process with this ID may be running. The error ends when that one is
//     fenced.
//   - ErrAwaitingBrokers: other brokers may have failed too. The error ends within a session timeout.
func (c *Controller) Register(st State, now time.Duration, r Registration) (isr.BrokerEpoch, Decision, error) {
	old, known := st.Broker(r.ID)
	switch {
	case !known:
		old.ID = r.ID // old is otherwise zero, like an unregistered broker; isInLogDirs needs the ID
	case old.Incarnation == r.Incarnation: // a repeated request
		return old.Epoch, Decision{}, nil
	case old.Epoch != r.Replaces:
		return isr.NoBrokerEpoch, Decision{}, ErrStaleBrokerEpoch
	case mayStillRun(old, r):
		return isr.NoBrokerEpoch, Decision{}, ErrDuplicateBrokerRegistration
	}
	d := c.draft(st, now)
	if old.Status.Running() {
		// The old process has died without being fenced. Brokers that fail together must leave the ISRs together, so
		// wait until it is known which other brokers have failed, and fence them too.
		d.session(r.ID).presumeDead(now, reasonRestarted)
		if d.mustDelayFencing() {
			return isr.NoBrokerEpoch, Decision{}, ErrAwaitingBrokers
		}
		d.fencePresumedDead(r.ID) // fences all that are presumed dead except r.ID, which gets its new registration below
	}
	b := Broker{ID: r.ID, Incarnation: r.Incarnation, Status: Fenced, LogDirs: r.LogDirs}
	if staysActive(st, old, r) {
		b.Status = Active
	}
	d.brokers = append(d.brokers, b)
	cleanShutdown := known && r.CleanShutdownEpoch == old.Epoch
	d.reviewRestartedReplicas(old, r, cleanShutdown)

	// The broker epoch is the offset that the RegisterBroker record will have in the metadata log.
	b.Epoch = isr.BrokerEpoch(st.NextOffset() + int64(len(d.decision.Records)+len(d.brokerRecords)))
	d.brokerRecords = append(d.brokerRecords, RegisterBroker{b})
	*d.session(r.ID) = session{lastHeartbeat: now, hasSentHeartbeat: true} // the registration counts as a heartbeat
	return b.Epoch, d.finish(), nil
}

// reviewRestartedReplicas decides for each partition what the restart of a broker means for its replica. old is the broker's
// previous registration. There are three cases:
//
//   - The replica may lack records: its log is damaged, its log dir may be gone, or a crash may have lost records that were not
//     flushed. It leaves both the ISR and the ELR.
//   - The broker has crashed, and the replica should have survived that. But a disk that was rolled back would look the same.
//     If the partition has other replicas, this one stays eligible only as Unverified: its log must be compared with others
//     before it is elected.
//   - The broker has shut down cleanly, and the replica is intact. The partition needs only the usual review.
func (d *draft) reviewRestartedReplicas(old Broker, r Registration, cleanShutdown bool) {
	damaged := make(map[PartitionID]bool, len(r.Damaged))
	for _, id := range r.Damaged {
		damaged[id] = true
	}
	for p := range d.affectedPartitions() {
		e := newEdit(p, reasonRegistered)
		mayLackUnflushed := !cleanShutdown && !survivesCrash(&p)
		mayLackRecords := damaged[p.ID] || !isInLogDirs(&p, &old, r.LogDirs) || mayLackUnflushed
		isOneOfSeveral := len(p.Replicas) > 1 && slices.Contains(p.Replicas, r.ID)
		if mayLackRecords {
			d.removeUnavailable(&e) // first, so that the brokers that have failed together leave the ISR in one step
			e.disqualify(r.ID)
		} else if !cleanShutdown && isOneOfSeveral && !slices.Contains(p.Unverified, r.ID) {
			e.Unverified = append(slices.Clip(p.Unverified), r.ID) // review drops it again unless it is in the ELR
		}
		d.review(&e)
	}
}

// mayStillRun reports whether the broker's previous process, which made the old registration, may still be running.
func mayStillRun(old Broker, r Registration) bool {
	if !old.Status.Running() || r.PredecessorExited {
		return false
	}
	// The new process holds the locks on its log dirs. If the old process had one of those dirs, it must be dead.
	sharesLogDir := slices.ContainsFunc(old.LogDirs, func(dir UUID) bool { return slices.Contains(r.LogDirs, dir) })
	return !sharesLogDir
}

// staysActive reports whether a broker is registered as active instead of fenced. That is so when a single node
// restarts: the broker is the only one, no partition has a second replica, and the broker runs in the controller's own
// process, so that it has all the metadata.
//
// No follower can have records that such a broker lost in a crash, so its intact partitions can continue in their leader
// epochs. Fencing it would cost two records per partition at every start, for which a full disk has no room.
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
	d.brokers = append(d.brokers, Broker{ID: id}) // the zero Status means unregistered
	for p := range d.affectedPartitions() {
		e := newEdit(p, reasonUnregistered)
		e.disqualify(id)
		d.review(&e)
	}
	d.brokerRecords = append(d.brokerRecords, UnregisterBroker{id, b.Epoch})
	decision := d.finish()
	delete(c.sessions, id) // after finish, which would create the session again
	return decision, nil
}

// survivesCrash reports whether a crash loses none of the records that a replica of p has counted as stored. That holds
// if only records on disk count as stored: with the durability isr.Flush, and with isr.Replicated if p has only one replica.
func survivesCrash(p *Partition) bool {
	replicatedAlone := p.Durability == isr.Replicated && len(p.Replicas) == 1
	return p.Durability == isr.Flush || replicatedAlone
}

// isInLogDirs reports whether the broker's replica of the partition is certainly in one of dirs. A replica that is not
// assigned to a log dir yet may be in any of the broker's log dirs, so dirs must then include all of those.
func isInLogDirs(p *Partition, b *Broker, dirs []UUID) bool {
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
	FailedLogDirs      []UUID    // all log dirs that have failed since the process started (KIP-858)
	Condition          Condition // the broker's report on its own health
}

// Heartbeat renews a broker's session and returns its new status, or ErrStaleBrokerEpoch.
//
// A fenced broker becomes active once it has seen its own fencing in the metadata log, so a heartbeat that was in flight
// when the process died has no effect. A broker that wants to shut down becomes Stopping, which takes it out of every
// ISR. It becomes Stopped once it has seen that change in the metadata log.
func (c *Controller) Heartbeat(st State, now time.Duration, h Heartbeat) (Status, Decision, error) {
	b, known := st.Broker(h.ID)
	if !known || b.Epoch != h.Epoch {
		return Fenced, Decision{}, ErrStaleBrokerEpoch
	}
	d := c.draft(st, now)
	d.renew(now, h)
	// The broker is caught up if it has applied the last Decision that changed its registration.
	caughtUp := h.NextMetadataOffset >= d.session(h.ID).lastChangeEndOffset
	var sameLogDirs []UUID // for changeBroker, nil means that the log dirs are unchanged
	switch {
	case h.reportsNewDirFailure(b):
		d.failLogDirs(b, without(b.LogDirs, h.FailedLogDirs...))
	case h.WantShutdown && b.Status == Active:
		d.changeBroker(b, Stopping, sameLogDirs, reasonShutdown)
		d.reviewEach(d.affectedPartitions(), reasonShutdown)
	case h.WantShutdown && b.Status == Fenced, // it is in no ISR, so it need not be Stopping first
		b.Status == Stopping && caughtUp:
		d.changeBroker(b, Stopped, sameLogDirs, reasonShutdown)
	case b.Status == Fenced && caughtUp && h.Condition.MetadataLag < c.timeouts.maxMetadataLag()/2:
		// The lag must be below half of the limit at which Tick fences a broker, so that it is not fenced again at once.
		d.changeBroker(b, Active, sameLogDirs, reasonUnfenced)
		d.reviewEach(d.affectedPartitions(), reasonUnfenced)
	}
	return d.broker(h.ID).Status, d.finish(), nil
}

// ChangesNothing reports whether Controller.Heartbeat would only renew the broker's session. The caller may then answer
// with b.Status without waiting for a metadata commit that is under way, and call Renew afterwards.
func (h Heartbeat) ChangesNothing(b Broker) bool {
	remainsActive := b.Status == Active && !h.WantShutdown
	keepsStatus := remainsActive || b.Status == Stopped
	return h.Epoch == b.Epoch && !h.reportsNewDirFailure(b) && keepsStatus
}

// reportsNewDirFailure reports whether the heartbeat names a failed log dir that the registration still lists as working.
func (h Heartbeat) reportsNewDirFailure(b Broker) bool {
	return slices.ContainsFunc(h.FailedLogDirs, func(dir UUID) bool { return slices.Contains(b.LogDirs, dir) })
}

// failLogDirs records that only the log dirs in remaining still work. A replica of b that may be in another log dir
// leaves its ISR and ELR.
func (d *draft) failLogDirs(b Broker, remaining []UUID) {
	d.changeBroker(b, b.Status, remaining, reasonLogDirFailed)
	for p := range d.affectedPartitions() {
		if !isInLogDirs(&p, &b, remaining) {
			e := newEdit(p, reasonLogDirFailed)
			e.disqualify(b.ID)
			d.review(&e)
		}
	}
}
