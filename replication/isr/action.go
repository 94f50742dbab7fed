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

// The actions. Names such as Offset refer to fields of the Action. A log is damaged if it may have lost records, and corrupt
// if it has records that it cannot read.
//
// The actions from BeginEpoch to Restore are log operations: the caller may run them in the background, and must call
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
	// ask the leader to read its copy. If the leader cannot, the operation fails.
	DiscardDamaged
	// DiscardCorrupt reports the replica to the controller as damaged, and waits until the controller's decision is in
	// the metadata. If the replica then still follows in the same leader epoch, the operation continues like
	// DiscardDamaged, from the first corrupt record.
	DiscardCorrupt
	// DiscardCopy is like DiscardDamaged, but removes all records. It is for a follower that must copy a compacted log again
	// from the start. If the follower went on appending instead, its log could end up with different keys than the leader's.
	// See Replica.mustCopyAgain.
	DiscardCopy
	// Restore fills the log of an elected replica from the remote store of tiered storage (PartitionState.Tier).
	// Afterwards the log agrees with the store below Tier.End, and ends at or above that offset.
	Restore

	// AcceptDamage clears the log's mark of damage. The replica has become the leader, so its log is now the reference,
	// whatever it has lost.
	AcceptDamage
	// KeepCommitted reports that this follower has committed records, from Offset on, that the leader lacks, although there
	// was no unclean election. Lost is their number. The follower keeps the records, and so stays out of the ISR. The caller
	// only has to log an error.
	KeepCommitted
	// Scrub has the log verify its batches from Offset on in the background. A bad batch marks the log as corrupt.
	Scrub
	// AdvanceLogStart raises the log start offset to Offset. The caller calls Replica.LogAdvanced when that is durable.
	AdvanceLogStart
	// KeepFrom asks a leader to keep the records from Offset on, because a follower is about to copy them. Only a user's
	// explicit request may delete them. Each KeepFrom replaces the one before, and one with the offset KeepNothing cancels it.
	KeepFrom
	// SetHighWatermark publishes Offset as the high watermark, and acknowledges the waiting appends with AcksAll that
	// end at or below it. The high watermark falls only on a follower, after an unclean election.
	SetHighWatermark
	// AcknowledgeLocal acknowledges the waiting appends with AcksLeader that end at or below Offset.
	AcknowledgeLocal
	// FailAppends fails all waiting appends that have the given Acks with Err. Their records may still be committed later.
	FailAppends

	// Send sends Message to the broker Message.To.
	Send
	// StartSending begins to send frames to the follower Message.To, from Message.Offset on, in place of any earlier
	// subscription of that follower. The first frame is due at once, even if it is empty. See Replica.Frame.
	StartSending
	// StopSending stops sending frames to the follower Message.To.
	StopSending
	// Propose sends Proposal, which must not be modified, to the controller. The response can be ignored, because the
	// replica learns the outcome from the metadata.
	Propose
	// SetTimer asks for a call to Replica.Tick at time At. It replaces the replica's earlier timer.
	SetTimer
)

// KeepNothing is the offset of a KeepFrom action when no follower needs records to be kept.
const KeepNothing int64 = math.MaxInt64

// Action is something that the caller of a Replica must do. Kind says which of the other fields are set. Actions must
// be started in the order in which they were returned.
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
