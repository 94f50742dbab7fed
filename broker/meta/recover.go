package meta

import (
	"errors"
	"math"

	"millrace/replication/quorum"
)

// The lost part of the log may have raised epochs and handed out producer IDs, and the partitions' logs may hold those.
// A recovery skips more of them than a cluster can use while one of its nodes lags behind.
const (
	skippedEpochs      = 1_000_000
	skippedProducerIDs = 1_000_000_000
)

// Recover makes this stopped node the only voter of a new quorum; see quorum.Recover. check is given the end of the log,
// the recorded voters and the image at that point. If it fails, nothing is written.
//
// The metadata may have gone back, so nothing that it says about leaders and in-sync replicas is kept. A partition with
// several replicas then needs an unclean election, which compares the logs of the replicas.
func Recover(o Options, check func(quorum.LogEnd, []quorum.Voter, *Image) error) error {
	o = o.withDefaults()
	qo, empty := o.quorumOptions()
	m := newMachine(empty, &current{}, o.Logger)
	qo.StateMachine = m
	return quorum.Recover(qo, func(end quorum.LogEnd, voters []quorum.Voter) error {
		if err := check(end, voters, m.replayer.draft.base); err != nil {
			return err
		}
		return m.forgetLeaderships()
	})
}

func (m *machine) forgetLeaderships() error {
	m.replayer.open, m.replayer.pending = false, nil
	d := m.replayer.draft
	for _, n := range d.base.Brokers {
		fence := &BrokerRegistrationChangeRecord{BrokerID: n.ID, BrokerEpoch: int64(n.Epoch), Fenced: 1}
		if err := fence.apply(d); err != nil {
			return err
		}
	}
	for _, t := range d.base.Topics() {
		partitions := d.byID(t.ID).partitions()
		for i := range partitions {
			p := &partitions[i]
			if max(p.LeaderEpoch, p.PartitionEpoch) > math.MaxInt32-2*skippedEpochs {
				return errors.New("the epochs of topic " + t.Name + " are too high to be raised again")
			}
			p.Leader, p.ISR, p.ELR = -1, nil, nil
			p.LeaderEpoch += skippedEpochs
			p.PartitionEpoch += skippedEpochs
		}
	}
	d.nextProducer += skippedProducerIDs
	return m.Publish()
}
