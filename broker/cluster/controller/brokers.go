package controller

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"millrace/broker/meta"
	"millrace/net/wait"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// RegisterBroker registers a broker and returns its epoch. Refusals are those of election.Controller.Register.
func (c *Controller) RegisterBroker(r election.Registration, info meta.BrokerInfo) (isr.BrokerEpoch, error) {
	var epoch isr.BrokerEpoch
	err := c.decide("register a broker", func(d *draft) error {
		if err := d.admitLevel(r.ID, info); err != nil {
			return err
		}
		// The only voter sees every registration. If it has not seen its own broker's, an earlier process made that one.
		self := r.ID == d.im.NodeID
		r.PredecessorExited = self && isOnlyVoter(d.im) && !c.ownBrokerSeen.Load()
		var decision election.Decision
		var err error
		if epoch, decision, err = d.election.Register(d.state, d.now, r); err != nil {
			return err
		}
		d.applyWith(decision, &info)
		if self && d.im.IsSingleNode() {
			return nil
		}
		settings := d.im.SettingChanges(r.ID, info.Settings)
		if d.im.HasBroker(r.ID) && len(settings) == 0 {
			return nil
		}
		d.add(settings...)
		return d.completeConfigs() // the defaults depend on the brokers and their settings
	})
	if errors.Is(err, election.ErrAwaitingBrokers) {
		err = fmt.Errorf("%w: %w", meta.ErrNotController, err) // brokers of all versions repeat the request after that
	}
	if err != nil {
		return isr.NoBrokerEpoch, err
	}
	c.warnOfIgnoredSettings(c.store.Image(), r.ID)
	if r.ID == c.store.Image().NodeID {
		c.ownBrokerSeen.Store(true)
	}
	return epoch, nil
}

// BrokerHeartbeat renews a broker's session. It returns the broker's status and the queries that the broker must answer
// with ReportLogs. A heartbeat that changes nothing does not wait for other commits. The broker's condition takes effect
// at the next tick.
func (c *Controller) BrokerHeartbeat(h election.Heartbeat) (election.Status, []election.LogQuery, error) {
	if !c.active() {
		return election.Fenced, nil, meta.ErrNotController
	}
	im := c.store.Image()
	b, known := im.ElectionState().Broker(h.ID)
	if !known || b.Epoch != h.Epoch {
		return election.Fenced, nil, election.ErrStaleBrokerEpoch
	}
	if h.ID == im.NodeID {
		c.ownBrokerSeen.Store(true)
	}
	h.Condition = knownPart(im, b, h.Condition)
	if h.ChangesNothing(b) {
		c.heartbeats.arrive(h, c.now(), 0)
		if h.Condition.HasFault(im.Config.Cluster.SessionTimeout) {
			wait.Wake(c.unsteady)
		}
		return b.Status, c.heartbeats.takeQueries(h.ID), nil
	}
	c.heartbeats.arrive(h, c.now(), 1)
	var status election.Status
	err := c.decide("change a broker's state", func(d *draft) (err error) {
		var decision election.Decision
		status, decision, err = d.election.Heartbeat(d.state, d.now, h)
		d.apply(decision)
		return err
	})
	c.heartbeats.arrive(h, c.now(), -1)
	if err != nil {
		return election.Fenced, nil, err
	}
	return status, c.heartbeats.takeQueries(h.ID), nil
}

// knownPart limits a broker's report to the log dirs and brokers that are registered. The only broker has no successor,
// so its condition does not matter.
func knownPart(im *meta.Image, b election.Broker, reported election.Condition) (known election.Condition) {
	if len(im.Brokers) == 1 {
		return known
	}
	known.MetadataLag = reported.MetadataLag
	for _, dir := range b.LogDirs {
		if slices.Contains(reported.UnwritableDirs, dir) {
			known.UnwritableDirs = append(known.UnwritableDirs, dir)
		}
	}
	for _, n := range im.Brokers {
		if slices.Contains(reported.Unreachable, n.ID) {
			known.Unreachable = append(known.Unreachable, n.ID)
		}
	}
	return known
}

// ConnectionRefused reports that a broker's port was closed when it had the given epoch. The second report since the
// broker's last heartbeat fences it, ahead of the requests that wait: the leaders that have lost the broker send theirs at
// the same moment. ConnectionRefused does not block. The caller must go on dialing until the broker is fenced.
func (c *Controller) ConnectionRefused(id isr.BrokerID, epoch isr.BrokerEpoch) {
	c.heartbeats.addRefusal(isr.Member{ID: id, Epoch: epoch})
	wait.Wake(c.unsteady)
}

// AlterPartitions decides on the proposed ISRs in one commit, which other calls may share. A refusal is not an error:
// leaders learn every outcome from the metadata log.
func (c *Controller) AlterPartitions(proposals []election.Proposal) error {
	return c.proposals.decide(c, "alter partitions", proposals, func(d *draft, proposals []election.Proposal) {
		changed := make(map[election.PartitionID]bool, len(proposals))
		for _, p := range proposals {
			if changed[p.Partition] {
				continue // the partition epoch has risen, so this proposal is stale
			}
			decision, err := d.election.AlterPartition(d.state, d.now, p.Partition, p.AlterPartition)
			changed[p.Partition] = d.apply(decision)
			if err != nil {
				c.log.Debug("ISR change refused", "partition", partitionName(d.im, p.Partition), "leader", p.Leader.ID, "err", err)
			}
		}
	})
}

// AssignDirectories records the log dirs of a broker's replicas in one commit. The last assignment of a partition
// counts, and a partition that has been deleted is ignored. If a log dir is not registered or has failed, the other
// assignments are committed and the result is election.ErrLogDirNotFound.
func (c *Controller) AssignDirectories(broker isr.Member, assignments []election.Assignment) error {
	var notFound error
	err := c.decide("assign log dirs", func(d *draft) error {
		seen := make(map[election.PartitionID]bool, len(assignments))
		for _, a := range slices.Backward(assignments) {
			if seen[a.Partition] {
				continue
			}
			seen[a.Partition] = true
			decision, err := d.election.AssignDirectory(d.state, d.now, a.Partition, broker, a.Dir)
			switch {
			case errors.Is(err, election.ErrStaleBrokerEpoch):
				return err
			case errors.Is(err, election.ErrLogDirNotFound):
				notFound = err
			}
			d.apply(decision)
		}
		return nil
	})
	return cmp.Or(err, notFound)
}

// ReportLogs takes the answers to log queries, and commits the elections that they complete.
func (c *Controller) ReportLogs(reports []election.LogReport) error {
	return c.logReports.decide(c, "elect leaders", reports, func(d *draft, reports []election.LogReport) {
		changed := make(map[election.PartitionID]bool, len(reports))
		for _, r := range reports {
			if !changed[r.Partition] {
				changed[r.Partition] = d.apply(d.election.LogReported(d.state, d.now, r))
			}
		}
	})
}

// ReportFaults takes a broker's replicas that cannot serve out of their partitions' ISRs, in one commit. See
// election.Controller.ReplicaFaulted. Only the first fault that changes a partition counts.
func (c *Controller) ReportFaults(broker isr.Member, faults []election.ReplicaFault) error {
	return c.decide("take replicas out of service", func(d *draft) error {
		changed := make(map[election.PartitionID]bool, len(faults))
		for _, f := range faults {
			if changed[f.Partition] {
				continue
			}
			decision, err := d.election.ReplicaFaulted(d.state, d.now, broker, f)
			if err != nil {
				return err
			}
			changed[f.Partition] = d.apply(decision)
		}
		return nil
	})
}

// AllocateProducerIDs reserves n consecutive producer IDs for a broker, all greater than used, and returns the first.
// They are never handed out again.
func (c *Controller) AllocateProducerIDs(broker isr.Member, n, used int64) (int64, error) {
	var first int64
	err := c.decide("allocate producer IDs", func(d *draft) error {
		if b, known := d.im.Broker(broker.ID); !known || b.Epoch != broker.Epoch {
			return election.ErrStaleBrokerEpoch
		}
		first = max(d.im.NextProducerID, used+1)
		if n <= 0 || used == math.MaxInt64 || first > math.MaxInt64-n {
			return fmt.Errorf("cannot allocate %d producer IDs after %d", n, max(first-1, used))
		}
		d.add(&meta.ProducerIDsRecord{BrokerID: broker.ID, BrokerEpoch: int64(broker.Epoch), NextProducerID: first + n})
		return nil
	})
	if err != nil {
		return 0, err
	}
	return first, nil
}
