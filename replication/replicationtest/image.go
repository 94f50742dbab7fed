package replicationtest

import (
	"iter"
	"slices"

	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment/invariant"
)

// Image is an election.State in memory. Its Apply method defines what the records mean. Look-ups take linear time, so it is for
// tests and simulations. The zero value is empty.
type Image struct {
	next          int64
	brokers       []election.Broker
	AllPartitions []election.Partition
}

// NextOffset returns the number of calls to Apply and SetPartition.
func (im *Image) NextOffset() int64 { return im.next }

// Brokers iterates in the order of first registration.
func (im *Image) Brokers() iter.Seq[election.Broker] { return slices.Values(im.brokers) }

// Partitions iterates in the order of creation.
func (im *Image) Partitions() iter.Seq[election.Partition] { return slices.Values(im.AllPartitions) }

// PartitionsWhere iterates in the order of creation.
func (im *Image) PartitionsWhere(match election.Filter) iter.Seq[election.Partition] {
	return func(yield func(election.Partition) bool) {
		for _, p := range im.AllPartitions {
			if match(p.Leader, p.Replicas) && !yield(p) {
				return
			}
		}
	}
}

// Broker returns the registration of a broker.
func (im *Image) Broker(id isr.BrokerID) (election.Broker, bool) {
	if b := im.EditBroker(id); b != nil {
		return *b, true
	}
	return election.Broker{}, false
}

// Partition returns the metadata of a partition.
func (im *Image) Partition(id election.PartitionID) (election.Partition, bool) {
	if p := im.EditPartition(id); p != nil {
		return *p, true
	}
	return election.Partition{}, false
}

// SetPartition creates or replaces a partition, as a PartitionRecord or a ConfigRecord does.
func (im *Image) SetPartition(p election.Partition) {
	im.next++
	if old := im.EditPartition(p.ID); old != nil {
		*old = p
	} else {
		im.AllPartitions = append(im.AllPartitions, p)
	}
}

// Apply applies one record.
func (im *Image) Apply(r election.Record) {
	im.next++
	switch r := r.(type) {
	case election.RegisterBroker:
		if old := im.EditBroker(r.ID); old != nil {
			*old = r.Broker
		} else {
			im.brokers = append(im.brokers, r.Broker)
		}
	case election.UnregisterBroker:
		im.brokers = slices.DeleteFunc(im.brokers, func(b election.Broker) bool { return b.ID == r.ID })
	case election.BrokerChange:
		b := im.EditBroker(r.ID)
		invariant.Check(b.Epoch == r.Epoch, "change to epoch %d of broker %d, which has epoch %d", r.Epoch, r.ID, b.Epoch)
		b.Status = r.Status
		replace(&b.LogDirs, r.LogDirs)
	case election.PartitionChange:
		p := im.EditPartition(r.ID)
		p.PartitionEpoch++
		if r.Leader != election.LeaderUnchanged {
			p.Leader = r.Leader
			p.LeaderEpoch++
		}
		if r.Unclean {
			p.UncleanEpoch = p.LeaderEpoch
		}
		replace(&p.Unverified, r.Unverified)
		replace(&p.Replicas, r.Replicas)
		replace(&p.Adding, r.Adding)
		replace(&p.Removing, r.Removing)
		replace(&p.ISR, r.ISR)
		replace(&p.ELR, r.ELR)
		replace(&p.Directories, r.Directories)
	}
}

func replace[T any](field *[]T, value []T) {
	if value != nil {
		*field = value
	}
}

// EditBroker returns the stored broker, which the caller may change, or nil.
func (im *Image) EditBroker(id isr.BrokerID) *election.Broker {
	for i := range im.brokers {
		if im.brokers[i].ID == id {
			return &im.brokers[i]
		}
	}
	return nil
}

// EditPartition returns the stored partition, which the caller may change, or nil.
func (im *Image) EditPartition(id election.PartitionID) *election.Partition {
	for i := range im.AllPartitions {
		if im.AllPartitions[i].ID == id {
			return &im.AllPartitions[i]
		}
	}
	return nil
}
