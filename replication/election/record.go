package election

import "millrace/replication/isr"

// Decision is what the Controller asks its caller to do in response to an event.
type Decision struct {
	// Records must be committed to the metadata log atomically, and in order.
	Records []Record
	// Queries must be sent to their brokers. Answers go to Controller.LogReported. A lost query is repeated.
	Queries []LogQuery
	// Blocked lists the partitions that stay without a leader, because no replica is proven to have every committed record.
	// A partition is listed only once for each election. The caller logs them, and WhyLeaderless has the details.
	Blocked []PartitionID
}

// Record is a RegisterBroker, an UnregisterBroker, a BrokerChange or a PartitionChange. Each corresponds to one KRaft
// record.
type Record interface{ record() }

// RegisterBroker corresponds to RegisterBrokerRecord. The caller adds the listeners, rack and features.
type RegisterBroker struct{ Broker }

// UnregisterBroker corresponds to UnregisterBrokerRecord.
type UnregisterBroker struct {
	ID    isr.BrokerID
	Epoch isr.BrokerEpoch
}

// BrokerChange corresponds to BrokerRegistrationChangeRecord.
type BrokerChange struct {
	ID      isr.BrokerID
	Epoch   isr.BrokerEpoch
	Status  Status
	LogDirs []UUID // nil: unchanged
	Reason  string // for log messages
}

// LeaderUnchanged, as the Leader of a PartitionChange, keeps the leader and the leader epoch.
const LeaderUnchanged isr.BrokerID = -2

// PartitionChange corresponds to PartitionChangeRecord. A nil slice leaves its field unchanged, and an empty non-nil
// slice clears it. Every change raises the partition epoch, so even one that changes no field must be committed.
type PartitionChange struct {
	ID          PartitionID
	Leader      isr.BrokerID // a broker, isr.NoLeader or LeaderUnchanged
	ISR         []isr.BrokerID
	ELR         []isr.BrokerID // the eligible leader replicas (KIP-966)
	Unverified  []isr.BrokerID // the members of the ELR whose brokers have crashed, and so may have lost records
	Directories []UUID         // the log dir of each replica; never nil if Replicas is set
	Replicas    []isr.BrokerID
	Adding      []isr.BrokerID // the replicas that a reassignment in progress adds
	Removing    []isr.BrokerID // the replicas that a reassignment in progress removes

	Reason string // for log messages
	// Unclean says that the new leader may lack committed records. The new leader epoch then becomes the partition's
	// UncleanEpoch, which records its latest unclean election.
	Unclean bool
	// Reassigned says that a reassignment ends with this change, whether it is completed or canceled.
	Reassigned bool
}

func (RegisterBroker) record()   {}
func (UnregisterBroker) record() {}
func (BrokerChange) record()     {}
func (PartitionChange) record()  {}

// LogQuery asks a broker where its replica's log ends. The controller compares the answers to elect a leader for a partition
// without an ISR.
type LogQuery struct {
	Broker      isr.BrokerID
	Partition   PartitionID
	LeaderEpoch isr.LeaderEpoch // the partition's leader epoch, which identifies the election that asks
}

// LogReport is the answer to a LogQuery.
type LogReport struct {
	LogQuery
	BrokerEpoch isr.BrokerEpoch
	isr.Summary
}
