package replica

import (
	"errors"
	"slices"

	"millrace/broker/base/metrics/condition"
	"millrace/replication"
	"millrace/replication/isr"
)

// Check finds the replicas that do not do what the metadata says. It leaves out the consequences of the
// conditions that l already has. A transaction that has been idle since before hangingBeforeMs is hanging.
func (m *Manager) Check(l *condition.List, hangingBeforeMs int64) {
	im, unready, dirOffline := m.Applied(), len(l.Unready()) > 0, l.Has(condition.DirOffline)
	for _, t := range im.Topics() {
		for i := range t.Partitions {
			if !slices.Contains(t.Partitions[i].Replicas, im.NodeID) {
				continue
			}
			index, leads := int32(i), t.Partitions[i].Leader == im.NodeID && !unready
			p, err := m.Lookup(t.Name, index)
			if err == nil {
				checkCorruption(l, p)
				checkLoss(l, p)
				checkConflict(l, p)
			} else if !errors.Is(err, ErrOpening) && !dirOffline {
				l.Add(condition.New(condition.Problem, condition.ReplicaOffline,
					"the replica of %s-%d is offline (%v); the broker's log says more", t.Name, index, err).AboutPartition(t.Name, index).IfLasting())
				continue
			}
			if !leads {
				continue
			}
			if err == nil {
				err = p.CheckLeaderEpoch(-1)
			}
			if err == nil {
				checkLeader(l, p, hangingBeforeMs)
			} else {
				l.Add(condition.New(condition.Problem, condition.LeaderNotServing,
					"the broker is the leader of %s-%d, but refuses reads and writes (%v); its log says more", t.Name, index, err).AboutPartition(t.Name, index).IfLasting())
			}
		}
	}
}

func checkCorruption(l *condition.List, p *replication.Partition) {
	if !p.Corrupt() {
		return
	}
	ranges := p.Log().CorruptRanges()
	if len(ranges) == 0 { // only suspected so far
		return
	}
	l.Add(condition.New(condition.Problem, condition.ReplicaCorrupt,
		"offsets %d to %d of %s are corrupt, and no other replica has supplied an intact copy; start the other replicas, or give the records up with `millrace topic trim`",
		ranges[0].FromOffset, ranges[len(ranges)-1].ToOffset-1, p).AboutPartition(p.Topic, p.Index).IfLasting())
}

func checkLoss(l *condition.List, p *replication.Partition) {
	offset, lost := p.LostFrom()
	if lost {
		l.Add(condition.New(condition.Warning, condition.RecordsLost,
			"%s may have lost acknowledged records from offset %d on; the broker's log says why, and a restart ends this warning", p, offset).AboutPartition(p.Topic, p.Index))
	}
}

func checkConflict(l *condition.List, p *replication.Partition) {
	if p.Role() == isr.Follower && p.Conflicts() {
		l.Add(condition.New(condition.Problem, condition.ReplicaConflict,
			"the replica of %s keeps committed records that its leader lacks, and stays out of sync; the broker's log has the offsets", p).AboutPartition(p.Topic, p.Index))
	}
}

// checkLeader finds what holds back the high watermark or the last stable offset of a partition.
func checkLeader(l *condition.List, p *replication.Partition, hangingBeforeMs int64) {
	var buffer [4]isr.FollowerStatus
	for _, f := range p.Followers(buffer[:0]) {
		if f.InSync && f.Lag >= condition.LongWait {
			l.Add(condition.New(condition.Problem, condition.FollowerSlow,
				"writes to %s wait for broker %d, which is still in the ISR; check its disk and the network", p, f.ID).AboutPartition(p.Topic, p.Index))
			break
		}
	}
	idleSinceMs, open := p.Log().IdleTxnSinceMs()
	if open && idleSinceMs < hangingBeforeMs {
		l.Add(condition.New(condition.Problem, condition.TransactionHanging,
			"a transaction that should have timed out holds back the read_committed consumers of %s; run `millrace txn list --hanging`", p).AboutPartition(p.Topic, p.Index))
	}
}
