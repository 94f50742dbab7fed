package balance_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"millrace/broker/cluster/controller/balance"
)

// Shape describes a cluster that has just grown.
type Shape struct {
	Brokers    int // with the IDs 1 to Brokers
	Empty      int // the last brokers, which have no replicas
	Racks      int // the brokers take them in turn; 0: none
	Disks      int // per broker; 0: one
	Partitions int
	Replicas   int
	// SizeSpread is the standard deviation of the logarithm of the partitions' sizes. With 0 they are equal. With 1.5 the
	// largest percent is about 30 times the median.
	SizeSpread float64
}

// New returns a cluster whose replicas are placed at random, in different racks as far as possible. Its disks have room
// for any plan.
func (s Shape) New(r *rand.Rand) *balance.Cluster {
	const medianBytes, diskBytes, partitionsPerTopic = 1 << 30, 1 << 55, 20
	c := &balance.Cluster{}
	for i := range s.Brokers {
		b := balance.Broker{ID: int32(i + 1)}
		if s.Racks > 0 {
			b.Rack = fmt.Sprint("rack", i%s.Racks)
		}
		for d := range max(s.Disks, 1) {
			b.Disks = append(b.Disks, balance.Disk{Dir: fmt.Sprint("/disk", d), TotalBytes: diskBytes, FreeBytes: diskBytes / 2})
		}
		c.Brokers = append(c.Brokers, b)
	}
	old := c.Brokers[:s.Brokers-s.Empty]
	for i := range s.Partitions {
		p := balance.Partition{
			PartitionID: balance.PartitionID{Topic: fmt.Sprint("topic", i/partitionsPerTopic), Index: int32(i % partitionsPerTopic)},
			Bytes:       int64(medianBytes * math.Exp(s.SizeSpread*r.NormFloat64())),
		}
		var racks []string
		for len(p.Replicas) < s.Replicas {
			b := &old[r.IntN(len(old))]
			if p.IsOn(b.ID) || slices.Contains(racks, b.Rack) && len(racks) < min(s.Racks, len(old)) {
				continue
			}
			p.Replicas, racks = append(p.Replicas, balance.Replica{Broker: b.ID, Dir: b.Disks[r.IntN(len(b.Disks))].Dir}), append(racks, b.Rack)
		}
		p.ISR = balance.BrokerIDs(p.Replicas)
		p.Leader = p.ISR[0]
		c.Partitions = append(c.Partitions, p)
	}
	return c
}
