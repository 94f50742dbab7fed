package election

import (
	"iter"
	"slices"

	"millrace/replication/isr"
	"millrace/segment/invariant"
)

// Image is a State in memory. Its Apply method defines what the records mean. Look-ups take linear time, so it is for
// tests and simulations. The zero value is empty.
type Image struct {
	next       int64
	brokers    []Broker
	partitions []Partition
}

// NextOffset returns the number of calls to Apply and SetPartition.
func (im *Image) NextOffset() int64 { return im.next }

// Brokers iterates in the order of first registration.
func (im *Image) Brokers() iter.Seq[Broker] { return slices.Values(im.brokers) }

// Partitions iterates in the order of creation.
func (im *Image) Partitions() iter.Seq[Partition] { return slices.Values(im.partitions) }

// PartitionsWhere iterates in the order of creation.
func (im *Image) PartitionsWhere(match Filter) iter.Seq[Partition] {
	return func(yield func(Partition) bool) {
		for _, p := range im.partitions {
			if match(p.Leader, p.Replicas) && !yield(p) {
				return
			}
		}
	}
}

// Broker returns the registration of a broker.
func (im *Image) Broker(id isr.BrokerID) (Broker, bool) {
	if b := im.broker(id); b != nil {
		return *b, true
	}
	return Broker{}, false
}

// Partition returns the metadata of a partition.
func (im *Image) Partition(id PartitionID) (Partition, bool) {
	if p := im.partition(id); p != nil {
		return *p, true
	}
	return Partition{}, false
}

// SetPartition creates or replaces a partition, as a PartitionRecord or a ConfigRecord does.
func (im *Image) SetPartition(p Partition) {
	im.next++
	if old := im.partition(p.ID); old != nil {
		*old = p
	} else {
		im.partitions = append(im.partitions, p)
	}
}

// Apply applies one record.
func (im *Image) Apply(r Record) {
	im.next++
	switch r := r.(type) {
	case RegisterBroker:
		if old := im.broker(r.ID); old != nil {
			*old = r.Broker
		} else {
			im.brokers = append(im.brokers, r.Broker)
		}
	case UnregisterBroker:
		im.brokers = slices.DeleteFunc(im.brokers, func(b Broker) bool { return b.ID == r.ID })
	case BrokerChange:
		b := im.broker(r.ID)
		invariant.Check(b.Epoch == r.Epoch, "change to epoch %d of broker %d, which has epoch %d", r.Epoch, r.ID, b.Epoch)
		b.Status = r.Status
		replace(&b.LogDirs, r.LogDirs)
	case PartitionChange:
		p := im.partition(r.ID)
		p.PartitionEpoch++
		if r.Leader != LeaderUnchanged {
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

func (im *Image) broker(id isr.BrokerID) *Broker {
	for i := range im.brokers {
		if im.brokers[i].ID == id {
			return &im.brokers[i]
		}
	}
	return nil
}

func (im *Image) partition(id PartitionID) *Partition {
	for i := range im.partitions {
		if im.partitions[i].ID == id {
			return &im.partitions[i]
		}
	}
	return nil
}
