package replication

import (
	"time"

	"millrace/replication/isr"
	"millrace/replication/stream"
)

// Stats describes the replicas of a node. The numbers about the ISR cover the partitions that the node leads.
type Stats struct {
	Leaders, Followers int // the node's replicas in each role

	// The number of partitions in which:
	UnderReplicated int // the ISR is smaller than the replication factor, which excludes replicas that are being added
	UnderMinISR     int // the ISR is smaller than min.insync.replicas
	AtMinISR        int // the ISR has exactly min.insync.replicas members

	ISRShrinks, ISRExpands int64 // since the node started

	Corrupt int // corrupt replicas that are not repaired yet
	// PatchedRanges and DiscardedLogs count the two kinds of repair since the node started: overwriting a corrupt range with
	// another replica's batches, and discarding records to copy them again.
	PatchedRanges, DiscardedLogs int64

	// MaxFollowerLag is the longest time for which a member of an ISR has been behind its leader.
	MaxFollowerLag time.Duration
	// MaxFollowerLagRecords is the most offsets by which a subscribed follower, in sync or not, is behind its leader.
	MaxFollowerLagRecords int64

	// MaxLastStableLag is the most offsets by which a leader's last stable offset is below its high watermark.
	MaxLastStableLag int64
	// IdleTxnSinceMs has one entry for each led partition with an open transaction. The entry is the time of the last append
	// to the transaction that has been idle the longest in that partition.
	IdleTxnSinceMs []int64
	// Conflicting names the partitions in which this node refuses to follow, because the leader lacks committed records that
	// this node has.
	Conflicting []string

	Stream stream.Stats // the replication traffic between this node and others
}

// Stats returns the node's statistics. It visits every partition, and does not wait for the disk.
func (n *Node) Stats() Stats {
	s := Stats{ISRShrinks: n.isrShrinks.Load(), ISRExpands: n.isrExpands.Load(), Stream: n.transport.Stats()}
	s.PatchedRanges = n.repairs.patchedRanges.Load()
	s.DiscardedLogs = n.repairs.discardedLogs.Load()
	var followers []isr.FollowerStatus
	for _, p := range n.allPartitions() {
		if p.Corrupt() {
			s.Corrupt++
		}
		switch p.Role() {
		case isr.Follower:
			s.Followers++
			if p.Conflicts() {
				s.Conflicting = append(s.Conflicting, p.String())
			}
		case isr.Leader:
			followers = p.Followers(followers[:0])
			s.addLeader(p.State(), followers, p.LogEndOffset())
			s.addTransactions(p)
		}
	}
	return s
}

// addLeader adds the ISR and the follower lag of a partition that the node leads.
func (s *Stats) addLeader(state isr.PartitionState, followers []isr.FollowerStatus, logEnd int64) {
	s.Leaders++
	if len(state.ISR) < state.ReplicationFactor() {
		s.UnderReplicated++
	}
	if state.UnderMinISR() {
		s.UnderMinISR++
	} else if len(state.ISR) == state.EffectiveMinISR() {
		s.AtMinISR++
	}
	for _, f := range followers {
		if f.InSync {
			s.MaxFollowerLag = max(s.MaxFollowerLag, f.Lag)
		}
		if f.Offset >= 0 { // -1 means unknown
			s.MaxFollowerLagRecords = max(s.MaxFollowerLagRecords, logEnd-f.Offset)
		}
	}
}

// addTransactions adds the last stable offset lag and the open transactions of a partition that the node leads.
func (s *Stats) addTransactions(p *Partition) {
	o := p.Offsets()
	s.MaxLastStableLag = max(s.MaxLastStableLag, o.HighWatermark-o.LastStable)
	if since, open := p.Log().IdleTxnSinceMs(); open {
		s.IdleTxnSinceMs = append(s.IdleTxnSinceMs, since)
	}
}

// PartitionsWithTxnIdleSince counts the led partitions with an open transaction whose last append was before timeMs.
func (s *Stats) PartitionsWithTxnIdleSince(timeMs int64) (n int64) {
	for _, since := range s.IdleTxnSinceMs {
		if since < timeMs {
			n++
		}
	}
	return n
}
