package meta

import (
	"iter"

	"millrace/replication/election"
	"millrace/replication/isr"
)

// PartitionState returns the state of partition i, with the configs of the topic that replication depends on.
func (t *Topic) PartitionState(i int32) isr.PartitionState {
	p := &t.Partitions[i]
	s := isr.PartitionState{
		Leader:         p.Leader,
		LeaderEpoch:    isr.LeaderEpoch(p.LeaderEpoch),
		PartitionEpoch: isr.PartitionEpoch(p.PartitionEpoch),
		Replicas:       p.Replicas,
		Adding:         p.Adding,
		ISR:            p.ISR,
		ELR:            p.ELR,
		MinISR:         1,
		UncleanEpoch:   isr.LeaderEpoch(p.UncleanEpoch),
		CutTo:          p.CutTo,
	}
	if t.Config == nil {
		return s
	}
	s.MinISR, s.UncleanElection = int(t.Config.MinInSyncReplicas), t.Config.UncleanLeaderElection
	s.MinISRIsDefault, s.Compacted = t.Config.MinISRIsDefault, t.Config.Compact
	switch t.Config.Durability {
	case "replicated":
		s.Durability = isr.Replicated
	case "async":
		s.Durability = isr.Async
	}
	return s
}

// ElectionState returns the image as the input of an election.Controller. Brokers are in the order of their IDs, and
// partitions in the order of their topics' names.
func (im *Image) ElectionState() election.State { return electionState{im} }

type electionState struct{ im *Image }

func (s electionState) NextOffset() int64 { return s.im.Version + 1 }

func (s electionState) Broker(id isr.BrokerID) (election.Broker, bool) {
	n, ok := s.im.Broker(id)
	return s.broker(&n), ok
}

func (s electionState) Brokers() iter.Seq[election.Broker] {
	return func(yield func(election.Broker) bool) {
		for _, n := range s.im.Brokers {
			if !yield(s.broker(&n)) {
				return
			}
		}
	}
}

func (s electionState) Partition(id election.PartitionID) (election.Partition, bool) {
	t := s.im.TopicByID(id.Topic)
	if t == nil || id.Index < 0 || int(id.Index) >= len(t.Partitions) {
		return election.Partition{}, false
	}
	return s.partition(t, id.Index), true
}

func (s electionState) Partitions() iter.Seq[election.Partition] {
	return s.PartitionsWhere(func(isr.BrokerID, []isr.BrokerID) bool { return true })
}

func (s electionState) PartitionsWhere(match election.Filter) iter.Seq[election.Partition] {
	return func(yield func(election.Partition) bool) {
		for _, t := range s.im.Topics() {
			for i := range t.Partitions {
				if p := &t.Partitions[i]; match(p.Leader, p.Replicas) && !yield(s.partition(t, int32(i))) {
					return
				}
			}
		}
	}
}

func (s electionState) broker(n *Node) election.Broker {
	return election.Broker{
		ID: n.ID, Epoch: n.Epoch, Incarnation: n.Incarnation, Status: n.Status, LogDirs: n.logDirs,
		AvoidsLeadership: n.Status != 0 && s.im.Config != nil && s.im.Config.Balance.AvoidsLeadership(n.ID),
	}
}

func (s electionState) partition(t *Topic, i int32) election.Partition {
	return election.Partition{
		ID:             election.PartitionID{Topic: t.ID, Index: i},
		PartitionState: t.PartitionState(i),
		Unverified:     t.Partitions[i].Unverified,
		Removing:       t.Partitions[i].Removing,
		Directories:    ConvertIDs[election.UUID](t.Partitions[i].Directories),
	}
}

// ConvertIDs copies a list of IDs to another type. The result is nil only if the list is.
func ConvertIDs[To, From ~[16]byte](list []From) []To {
	if list == nil {
		return nil
	}
	out := make([]To, len(list))
	for i, id := range list {
		out[i] = To(id)
	}
	return out
}

// DecisionChanges returns one change for each record of d. info completes a registration, and may be nil if d has none.
func DecisionChanges(d election.Decision, info *BrokerInfo) []Change {
	changes := make([]Change, 0, len(d.Records))
	for _, r := range d.Records {
		switch r := r.(type) {
		case election.RegisterBroker:
			c := info.record(r.ID)
			c.IncarnationID, c.BrokerEpoch, c.LogDirs = r.Incarnation, int64(r.Epoch), ConvertIDs[ID](r.LogDirs)
			c.Fenced, c.InControlledShutdown = statusFlags(r.Status)
			changes = append(changes, c)
		case election.UnregisterBroker:
			changes = append(changes, &UnregisterBrokerRecord{BrokerID: r.ID, BrokerEpoch: int64(r.Epoch)})
		case election.BrokerChange:
			changes = append(changes, registrationChange(r))
		case election.PartitionChange:
			changes = append(changes, &PartitionChangeRecord{
				Partition: r.ID.Index, TopicID: r.ID.Topic, Leader: r.Leader, ISR: r.ISR, EligibleLeaders: r.ELR,
				Replicas: r.Replicas, AddingReplicas: r.Adding, RemovingReplicas: r.Removing,
				Directories: ConvertIDs[ID](r.Directories), LeaderRecoveryState: -1, LastKnownELR: r.Unverified, Unclean: r.Unclean,
			})
		}
	}
	return changes
}

func registrationChange(r election.BrokerChange) *BrokerRegistrationChangeRecord {
	c := &BrokerRegistrationChangeRecord{BrokerID: r.ID, BrokerEpoch: int64(r.Epoch), Fenced: -1, LogDirs: ConvertIDs[ID](r.LogDirs)}
	fenced, inControlledShutdown := statusFlags(r.Status)
	if fenced {
		c.Fenced = 1
	}
	if inControlledShutdown {
		c.InControlledShutdown = 1
	}
	return c
}
