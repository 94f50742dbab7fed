package election

import (
	"bytes"
	"cmp"
	"iter"
	"slices"

	"millrace/replication/isr"
)

// UUID is a topic, directory or incarnation ID. It is an alias, so that a meta.ID can be assigned to it without a conversion.
type UUID = [16]byte

// PartitionID names a partition by the ID of its topic.
type PartitionID struct {
	Topic UUID
	Index int32
}

// Compare orders by topic ID, and then by index.
func (p PartitionID) Compare(q PartitionID) int {
	return cmp.Or(bytes.Compare(p.Topic[:], q.Topic[:]), cmp.Compare(p.Index, q.Index))
}

// Status is the state of a broker's registration.
type Status uint8

// The states of a registration. The zero Status means that the broker is not registered.
//
// Kafka stores the state as two flags, Fenced and InControlledShutdown. The Status Fenced sets the first flag, Stopping the
// second, Stopped both, and Active neither.
const (
	Fenced   Status = iota + 1 // the broker has just registered, or is presumed dead
	Active                     // only an active broker can be a leader or be in an ISR
	Stopping                   // the broker has handed over its partitions
	Stopped                    // the broker was told that it may exit
)

func (s Status) String() string {
	return [...]string{"unregistered", "fenced", "active", "stopping", "stopped"}[s]
}

// Running reports whether the broker is presumed to be alive.
func (s Status) Running() bool { return s == Active || s == Stopping }

// Broker is a broker's registration, as far as elections depend on it.
type Broker struct {
	ID          isr.BrokerID
	Epoch       isr.BrokerEpoch
	Incarnation UUID // random for each process
	Status      Status
	LogDirs     []UUID // the log dirs that have not failed
	// AvoidsLeadership says that the broker should lead only the partitions that no other member of the ISR can lead.
	// It comes from a config, not from the registration.
	AvoidsLeadership bool
}

// Partition is the metadata of a partition, with the configs of its topic that elections depend on.
type Partition struct {
	ID PartitionID
	isr.PartitionState
	// Removing lists the replicas that will be removed when the reassignment in progress completes.
	Removing []isr.BrokerID
	// Unverified lists the eligible leader replicas (ELR, KIP-966) whose brokers have crashed since they left the ISR.
	// They may have lost records without knowing it. The list is Kafka's LastKnownELR, except that its members stay in the ELR.
	Unverified []isr.BrokerID
	// Directories holds the log dir of each replica, in the order of Replicas. A nil slice or a zero UUID means unassigned.
	Directories []UUID
}

// directory returns the log dir of the replica on broker, or the zero UUID.
func (p *Partition) directory(broker isr.BrokerID) UUID {
	if i := slices.Index(p.Replicas, broker); i >= 0 && i < len(p.Directories) {
		return p.Directories[i]
	}
	return UUID{}
}

// State is the metadata that a decision is based on. It must include the records of all earlier decisions. The
// controller does not modify the slices in it.
type State interface {
	// NextOffset returns the offset that the next record in the metadata log will have.
	NextOffset() int64
	Broker(id isr.BrokerID) (Broker, bool)
	Partition(id PartitionID) (Partition, bool)
	// The iterators must use an order that depends only on the metadata.
	Brokers() iter.Seq[Broker]
	Partitions() iter.Seq[Partition]
	// PartitionsWhere iterates over the partitions that pass a filter. Skipping a partition must cost much less than
	// yielding it, because the controller uses the filter to avoid a visit to every partition.
	PartitionsWhere(Filter) iter.Seq[Partition]
}

// A Filter selects partitions by their leader, which may be isr.NoLeader, and their replicas.
type Filter func(leader isr.BrokerID, replicas []isr.BrokerID) bool

// onBrokers selects the partitions that have a replica on one of the brokers.
func onBrokers(brokers ...isr.BrokerID) Filter {
	return func(_ isr.BrokerID, replicas []isr.BrokerID) bool {
		return slices.ContainsFunc(replicas, func(id isr.BrokerID) bool { return slices.Contains(brokers, id) })
	}
}

// ledBy selects the partitions that one of the brokers leads.
func ledBy(brokers ...isr.BrokerID) Filter {
	return func(leader isr.BrokerID, _ []isr.BrokerID) bool { return slices.Contains(brokers, leader) }
}

// Proposal is a leader's AlterPartition request together with the partition that it is about.
type Proposal struct {
	Partition PartitionID
	isr.AlterPartition
}

// Assignment says in which log dir a broker keeps its replica of a partition (KIP-858).
type Assignment struct {
	Partition PartitionID
	Dir       UUID
}
