package isr

import "time"

// BrokerID is a broker's node.id. It is an alias, so that replica lists can be shared with the metadata image.
type BrokerID = int32

type (
	// BrokerEpoch identifies one run of a broker process. Each registration gets a higher one.
	BrokerEpoch int64
	// LeaderEpoch identifies one leadership of a partition.
	LeaderEpoch int32
	// PartitionEpoch rises with every change to a partition's metadata.
	PartitionEpoch int32
)

// Values that mean "none" or "unknown".
const (
	NoLeader      BrokerID    = -1
	NoBrokerEpoch BrokerEpoch = -1
	NoLeaderEpoch LeaderEpoch = -1
)

// Durability is the topic config "durability". It says when a replica counts as having stored a record. The numeric
// values are the same as in package segment.
type Durability int8

// The durability policies.
const (
	Flush      Durability = iota // when it is on disk
	Replicated                   // when it is in memory; while the leader is alone in the ISR, when it is on disk
	Async                        // when it is in memory; producers wait only for the leader, even with acks=all
)

// Acks is the acks field of a Produce request.
type Acks int16

// The values of acks that wait for an acknowledgement. An append with acks=0 is admitted like one with AcksLeader.
const (
	AcksLeader Acks = 1
	AcksAll    Acks = -1
)

// PartitionState is the committed metadata of a partition. Its slices are never modified, and may be retained.
type PartitionState struct {
	Leader         BrokerID
	LeaderEpoch    LeaderEpoch
	PartitionEpoch PartitionEpoch
	Replicas       []BrokerID // the first is the preferred leader
	Adding         []BrokerID // the replicas that a reassignment in progress has added
	ISR            []BrokerID
	// ELR lists the eligible leader replicas: not in the ISR, but known to have every committed record (KIP-966).
	ELR    []BrokerID
	MinISR int // min.insync.replicas; the protocol uses EffectiveMinISR
	// MinISRIsDefault is set if no operator has chosen MinISR.
	MinISRIsDefault bool
	Durability      Durability
	// UncleanEpoch is the leader epoch that began with the latest unclean election, or 0. That election may have lost
	// committed records of earlier epochs.
	UncleanEpoch LeaderEpoch
	// UncleanElection is unclean.leader.election.enable: the topic prefers availability to its committed records.
	UncleanElection bool
	// Compacted is set if cleanup.policy includes compact.
	Compacted bool
	// CutTo is nil except during a failback, in which a topic goes back to mirroring a topic of another cluster. An
	// operator has then given up the records at or above the offset *CutTo, even committed ones. A replica truncates its log
	// to that offset before it leads. Its followers truncate as after an unclean election, so UncleanEpoch is set together
	// with CutTo. The caller must append nothing while CutTo is set.
	CutTo *int64
	// Tier is nil unless the partition uses tiered storage.
	Tier *Tier
}

// ReplicationFactor returns the number of replicas. Those that a reassignment adds count once it has completed.
func (s *PartitionState) ReplicationFactor() int { return len(s.Replicas) - len(s.Adding) }

// EffectiveMinISR returns MinISR, lowered if necessary to one of these limits. The result is at least 1.
//   - If an operator has chosen MinISR, the limit is the replication factor. A partition with one replica thus stays writable,
//     also while further replicas are being copied.
//   - If MinISR is the default, the limit is the replication factor minus one, so that any one broker can be restarted.
func (s *PartitionState) EffectiveMinISR() int {
	limit := s.ReplicationFactor()
	if s.MinISRIsDefault {
		limit--
	}
	return max(1, min(s.MinISR, limit))
}

// UnderMinISR reports whether the ISR is too small for the high watermark to advance.
func (s *PartitionState) UnderMinISR() bool { return len(s.ISR) < s.EffectiveMinISR() }

// Log is the read-only view that a Replica has of its log. No method may block.
type Log interface {
	LogStartOffset() int64
	LogEndOffset() int64
	// DurableStartOffset returns a log start offset that a crash will not lower.
	DurableStartOffset() int64
	// DurableOffset returns the offset below which all records are on disk.
	DurableOffset() int64
	// AsyncOffset returns the offset below which records count as stored if the durability is Async. That is the log end
	// offset, unless flush.messages requires a flush first.
	AsyncOffset() int64
	// NeedsFlush reports whether the records at or above DurableOffset may include a batch that counts as stored only once it
	// is on disk, such as a transaction marker.
	NeedsFlush() bool
	// Disk returns the condition of the log's disk. The Replica needs no event when that changes.
	Disk() Disk
	// LeaderEpoch returns the latest leader epoch that the log has begun. That epoch may have no record yet.
	LeaderEpoch() int32
	// EpochForOffset returns the leader epoch to which an offset belongs.
	EpochForOffset(offset int64) int32
	// EndOffsetForEpoch returns the largest leader epoch at or below the given one, and the offset at which it
	// ends, as for an OffsetForLeaderEpoch request.
	EndOffsetForEpoch(epoch int32) (foundEpoch int32, endOffset int64)
}

// Disk is the condition of a replica's disk. The zero value is healthy.
type Disk struct {
	Slow bool // the disk keeps pausing
	// NearlyFull means that the remaining space is not for producers. It is reserved for records that must be written
	// before others can be deleted, such as those that the broker appends to a queue to track its delayed messages.
	NearlyFull bool
}

// LastEpoch returns the leader epoch of the last record in log, or NoLeaderEpoch if the log is empty.
func LastEpoch(log Log) LeaderEpoch {
	end := log.LogEndOffset()
	if end == log.LogStartOffset() {
		return NoLeaderEpoch
	}
	return LeaderEpoch(log.EpochForOffset(end - 1))
}

// Cluster is what a broker knows about the cluster. No method may block.
type Cluster interface {
	// Broker returns the epoch of a broker's registration, or NoBrokerEpoch, and whether the broker is neither fenced
	// nor stopping. During Replica.Update it must answer from the metadata image that the PartitionState came from.
	Broker(id BrokerID) (epoch BrokerEpoch, active bool)
	// Standing returns how far the broker can rely on its metadata now (lease.go). When that changes, the caller must call
	// Tick on every leader.
	Standing() Standing
	// InSession reports whether the broker's session at the controller is certainly still alive. Two things must hold:
	// Standing returns Current, and the controller has answered a heartbeat within the session timeout. The first is not
	// enough, because a broker stays Current for longer than its session lasts.
	InSession() bool
}

// Config is shared by all replicas of one broker, and must not change while they are in use.
type Config struct {
	Broker      BrokerID
	BrokerEpoch BrokerEpoch // from this process's registration
	Cluster     Cluster
	Timeouts
}

// Timeouts are the time limits of the protocol. All must be positive. Safety depends on none of them.
type Timeouts struct {
	// SlowFollowerTimeout is how long a follower may hold the high watermark back before it is removed from the ISR,
	// provided that enough other replicas keep up.
	SlowFollowerTimeout time.Duration
	// LastFollowerTimeout is how long a follower may hold the high watermark back if min.insync.replicas is 1. The follower
	// is then removed, even if that leaves the leader alone in the ISR.
	LastFollowerTimeout time.Duration
	// MaxLag is replica.lag.time.max.ms: a follower that is behind for this long always leaves the ISR.
	MaxLag time.Duration
	// ProposalRetryInterval is the interval at which an AlterPartition request is repeated, and the pause after a refusal.
	ProposalRetryInterval time.Duration
	// MinBackoff and MaxBackoff bound the pause before a follower subscribes to its leader again, or a failed log operation
	// is repeated.
	MinBackoff, MaxBackoff time.Duration
}

// DefaultTimeouts returns the time limits for production.
func DefaultTimeouts() Timeouts {
	return Timeouts{
		SlowFollowerTimeout:   2 * time.Second,
		LastFollowerTimeout:   6 * time.Second,
		MaxLag:                30 * time.Second,
		ProposalRetryInterval: 500 * time.Millisecond,
		MinBackoff:            10 * time.Millisecond,
		MaxBackoff:            time.Second,
	}
}
