package isr

import (
	"fmt"
	"math"
)

// MessageKind says what a Message means, and which of its fields are set.
type MessageKind uint8

// Followers do not fetch. A follower subscribes to a partition, and the leader then pushes batches to it in frames. The first
// four kinds go from a follower to its leader, and the other three from the leader to a follower.
const (
	// Subscribe asks for the records from Offset on, which is the follower's log end offset. LastEpoch is the epoch of
	// the record before Offset, or NoLeaderEpoch if the follower's log is empty. See also beyondEveryLog.
	Subscribe MessageKind = iota + 1
	// Progress reports that the follower has stored the records below Offset, as the durability policy defines it.
	// LogStartOffset is the follower's durable log start offset, which a crash will not lower. Disk is the condition of the
	// follower's disk.
	Progress
	// Unsubscribe ends the subscription, because the follower has stopped or has left the leader epoch.
	Unsubscribe
	// Corrupt reports that the batches of the frame that begins at Offset were corrupt. A leader sends batches without
	// checking them, so it would not notice otherwise.
	Corrupt

	// Frame accompanies the batches from Offset to EndOffset, and carries the leader's HighWatermark and
	// LogStartOffset. It may be empty. The first frame of a subscription tells the follower that it was accepted.
	Frame
	// Diverged refuses a subscription. LastEpoch is the leader's largest epoch that is not above the follower's, and
	// EndOffset is where that epoch ends in the leader's log (KIP-279). LogStartOffset is set too.
	Diverged
	// OutOfRange refuses or ends a subscription. After a refusal, the follower must discard its log and begin at LogStartOffset.
	OutOfRange
)

// beyondEveryLog is the Offset of a Subscribe with which an empty follower only asks where to begin its log. The leader
// answers OutOfRange, with its log start offset.
const beyondEveryLog = math.MaxInt64

var messageNames = [...]string{"", "Subscribe", "Progress", "Unsubscribe", "Corrupt", "Frame", "Diverged", "OutOfRange"}

func (k MessageKind) String() string {
	if k == 0 || int(k) >= len(messageNames) {
		return fmt.Sprintf("MessageKind(%d)", uint8(k))
	}
	return messageNames[k]
}

// Subscription identifies one subscription of one follower. Every message names the subscription that it belongs to,
// and is dropped if that subscription is not the current one.
type Subscription struct {
	LeaderEpoch LeaderEpoch
	BrokerEpoch BrokerEpoch // of the follower
	Number      uint64      // rises with each subscription of a Replica
}

// Message is a message between two replicas of a partition. The transport adds the partition, and a Frame's batches.
type Message struct {
	Kind           MessageKind
	From, To       BrokerID
	Subscription   Subscription
	LastEpoch      LeaderEpoch
	Offset         int64
	EndOffset      int64
	HighWatermark  int64
	LogStartOffset int64
	Disk           Disk
}

// AlterPartition is a leader's request to replace the ISR. The controller grants it only if the partition still has
// the given epochs.
type AlterPartition struct {
	Leader         Member
	LeaderEpoch    LeaderEpoch
	PartitionEpoch PartitionEpoch
	ISR            []Member // includes the leader
	Reason         string   // for log messages
}

// Member is a member of a proposed ISR, with the broker epoch that the leader saw in its subscription (KIP-903). The
// epoch is NoBrokerEpoch for a member of the committed ISR that has not subscribed yet.
type Member struct {
	ID    BrokerID
	Epoch BrokerEpoch
}
