package isr

import (
	"errors"
	"math"
	"time"
)

// Errors of requests. Each corresponds to the Kafka error code of the same name.
var (
	ErrNotLeader                    = errors.New("not the leader of the partition")
	ErrFencedLeaderEpoch            = errors.New("fenced leader epoch")
	ErrUnknownLeaderEpoch           = errors.New("unknown leader epoch")
	ErrOffsetNotAvailable           = errors.New("the new leader does not know the high watermark yet")
	ErrNotEnoughReplicas            = errors.New("fewer in-sync replicas than min.insync.replicas")
	ErrNotEnoughReplicasAfterAppend = errors.New("fewer in-sync replicas than min.insync.replicas after the append")
)

// ErrCorruptFrame is the result of an Append whose batches are corrupt.
var ErrCorruptFrame = errors.New("the leader has sent a corrupt batch")

// ActionKind says what the caller must do, and which fields of the Action are set.
type ActionKind uint8

// The actions. Names such as Offset refer to fields of the Action. The package comment defines damaged and corrupt logs.
//
// Those from BeginEpoch to Restore are log operations: the caller may run them in the background, and must call
// Replica.LogOperationDone afterwards. At most one is in progress.
const (
	// BeginEpoch starts LeaderEpoch at the log end offset. The epoch need not be on disk before its first record is.
	BeginEpoch ActionKind = iota + 1
	// Append appends the batches of the Frame that was just passed to Step. If compaction has removed the first records of a
	// leader epoch, the log must learn from the leader where that epoch begins.
	Append
	// Truncate durably removes the records and leader epochs from Offset on. Offset may be the log end offset.
	Truncate
	// Restart durably discards all records and leader epochs, and makes the log begin at Offset. After a crash during the
	// operation, the log must end at or above the lower of Offset and its old end. A follower takes the producer state of the
	// records below Offset from its leader.
	Restart
	// DiscardDamaged durably removes the records from the first damaged one on, so that the follower copies them again.
	// See Replica.MarkDamaged. The leader's copy of those records may have become corrupt unnoticed, so the caller must first
	// have the leader read it. If the leader cannot, the operation fails.
	DiscardDamaged
	// DiscardCorrupt reports the replica to the controller as damaged, and waits until the controller's decision is in
	// the metadata. If the replica then still follows in the same leader epoch, the operation continues like
	// DiscardDamaged, from the first corrupt record.
	DiscardCorrupt
	// DiscardCopy is like DiscardDamaged, but removes all records. It is for a follower whose compacted log could end up with
	// other keys than the leader's log if the follower went on appending to it; see Replica.mustCopyAgain.
	DiscardCopy
	// Restore fills the log of an elected replica from the remote store of tiered storage (PartitionState.Tier).
	// Afterwards the log agrees with the store below Tier.End, and ends at or above that offset.
	Restore

	// AcceptDamage clears the log's mark of damage. The replica has become the leader, so its log is now the reference,
	// whatever it has lost.
	AcceptDamage
	// KeepCommitted asks the caller to log an error: the leader lacks committed records from Offset on, although no
	// unclean election has given them up. Lost is their number. The follower keeps them, and so stays out of the ISR.
	KeepCommitted
	// Scrub has the log verify its batches from Offset on in the background. A bad batch marks the log as corrupt.
	Scrub
	// AdvanceLogStart raises the log start offset to Offset. The caller calls Replica.LogAdvanced when that is durable.
	AdvanceLogStart
	// KeepFrom asks a leader to keep the records from Offset on, because a follower is about to copy them. Only a user's
	// explicit request may delete them. Each KeepFrom replaces the one before, and the offset KeepNothing ends it.
	KeepFrom
	// SetHighWatermark publishes Offset as the high watermark, and acknowledges the waiting appends with AcksAll that
	// end at or below it. The high watermark falls only on a follower, after an unclean election.
	SetHighWatermark
	// AcknowledgeLocal acknowledges the waiting appends with AcksLeader that end at or below Offset.
	AcknowledgeLocal
	// FailAppends fails all waiting appends that have the given Acks with Err. They may still be committed.
	FailAppends

	// Send sends Message.
	Send
	// StartSending begins to send frames to the follower Message.To, from Message.Offset on, in place of any earlier
	// subscription of that follower. The first frame is due at once, even if it is empty. See Replica.Frame.
	StartSending
	// StopSending stops sending frames to the follower Message.To.
	StopSending
	// Propose sends Proposal, which must not be modified, to the controller. The answer is not needed.
	Propose
	// SetTimer asks for a call to Replica.Tick at time At. It replaces the replica's earlier timer.
	SetTimer
)

// KeepNothing is the offset of a KeepFrom action when no follower needs records to be kept.
const KeepNothing int64 = math.MaxInt64

// Action is something that the caller of a Replica must do. Actions must be started in order.
type Action struct {
	Kind        ActionKind
	Acks        Acks
	LeaderEpoch LeaderEpoch
	Offset      int64
	Lost        int64 // the number of committed offsets that a Truncate or Restart gives up; see also KeepCommitted
	At          time.Duration
	Err         error
	Proposal    *AlterPartition
	Message     Message
}
