package broker

import (
	"errors"
	"slices"
	"time"

	"millrace/broker/coordinator"
	"millrace/broker/metrics"
	"millrace/broker/metrics/condition"
	"millrace/broker/replica"
	"millrace/replication"
	"millrace/replication/isr"
)

// longWait is how long clients must have waited for something before that is a condition. A failover takes less.
const longWait = 5 * time.Second

// checkPartitions finds the replicas that do not do what the metadata says. It leaves out the consequences of the
// conditions that l already has.
func (b *Broker) checkPartitions(l *condition.List) {
	im, unready, dirOffline := b.replicas.Applied(), len(l.Unready()) > 0, l.Has(condition.DirOffline)
	for _, t := range im.Topics() {
		for i := range t.Partitions {
			if !slices.Contains(t.Partitions[i].Replicas, im.NodeID) {
				continue
			}
			index, leads := int32(i), t.Partitions[i].Leader == im.NodeID && !unready
			p, err := b.replicas.Lookup(t.Name, index)
			if err == nil {
				checkCorruption(l, p)
				checkLoss(l, p)
				checkConflict(l, p)
			} else if !errors.Is(err, replica.ErrOpening) && !dirOffline {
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
				b.checkLeader(l, p)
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
func (b *Broker) checkLeader(l *condition.List, p *replication.Partition) {
	var buffer [4]isr.FollowerStatus
	for _, f := range p.Followers(buffer[:0]) {
		if f.InSync && f.Lag >= longWait {
			l.Add(condition.New(condition.Problem, condition.FollowerSlow,
				"writes to %s wait for broker %d, which is still in the ISR; check its disk and the network", p, f.ID).AboutPartition(p.Topic, p.Index))
			break
		}
	}
	idleSinceMs, open := p.Log().IdleTxnSinceMs()
	if open && idleSinceMs < b.clock.Now().Add(-metrics.LateTransactionMargin).UnixMilli()-int64(b.config.Transactions.MaxTimeoutMs) {
		l.Add(condition.New(condition.Problem, condition.TransactionHanging,
			"a transaction that should have timed out holds back the read_committed consumers of %s; run `millrace txn list --hanging`", p).AboutPartition(p.Topic, p.Index))
	}
}

// checkCoordinators finds the groups, transactions and share groups that this broker should coordinate, and does not.
func (b *Broker) checkCoordinators(l *condition.List) {
	for _, c := range []struct {
		clients string
		outages []coordinator.Outage
	}{
		{"groups", b.groups.Outages()}, {"transactions", b.transactions.Outages()}, {"share groups", b.shareCoordinator.Outages()},
	} {
		for _, o := range c.outages {
			switch {
			case o.Partition < 0:
				l.Add(condition.New(condition.Problem, condition.CoordinatorDown, "%s have no coordinator, because %s could not be created: %v", c.clients, o.Topic, o.Err).About(o.Topic))
			case o.Err != nil:
				l.Add(condition.New(condition.Problem, condition.CoordinatorDown,
					"some %s have no coordinator, because %s-%d failed to load (%v); the broker keeps trying", c.clients, o.Topic, o.Partition, o.Err).AboutPartition(o.Topic, o.Partition))
			default:
				l.Add(condition.New(condition.Problem, condition.CoordinatorDown,
					"some %s wait until %s-%d is loaded, which needs its replicas to be in sync", c.clients, o.Topic, o.Partition).AboutPartition(o.Topic, o.Partition).IfLasting())
			}
		}
	}
	n := b.transactions.Overdue(longWait)
	if n > 0 {
		l.Add(condition.New(condition.Problem, condition.TransactionNotEnded,
			"%s cannot end, so producers and read_committed consumers wait; check the links to the partitions' leaders, and see `millrace txn list`",
			condition.Plural(n, "transaction")).IfLasting())
	}
}

func (b *Broker) checkDelayedMessages(l *condition.List) {
	stats := b.delay.Stats()
	overdue := time.Duration(stats.OverdueMs) * time.Millisecond
	if stats.Failing > 0 { // without its index, a partition does not know what is due
		l.Add(condition.New(condition.Problem, condition.DelayOverdue,
			"the release of delayed messages fails in %s; the broker's log says why", condition.Plural(stats.Failing, "partition")).IfLasting())
	} else if overdue >= longWait {
		l.Add(condition.New(condition.Problem, condition.DelayOverdue,
			"delayed messages have been due for %s without being released; the broker's log says why", overdue.Round(time.Second)).IfLasting())
	}
}
