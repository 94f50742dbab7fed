package selftest

import (
	"fmt"
	"time"
)

// Estimate is what the disks and the network allow producers with acks=all and durable writes, if partitions are spread evenly.
// It leaves out the CPU, consumers, and the network between clients and brokers.
type Estimate struct {
	ReplicationFactor int           `json:"replication_factor"`
	BytesPerSecond    float64       `json:"bytes_per_second"` // of all producers, after compression
	Latency           time.Duration `json:"latency_ns"`       // the least median on the slowest replicas
	Bound             string        `json:"bound"`            // what limits BytesPerSecond, such as "the disk of /data on node 2"
}

// Estimate returns the estimate for a replication factor, which it brings between 1 and the number of brokers.
func (r Result) Estimate(replicationFactor int) Estimate {
	e := Estimate{ReplicationFactor: max(1, min(replicationFactor, len(r.Nodes)))}
	// Each broker receives and writes an equal part of all copies, so the slowest one limits the cluster.
	limit := func(nodeRate float64, bound string) {
		if rate := nodeRate * float64(len(r.Nodes)) / float64(e.ReplicationFactor); e.Bound == "" || rate < e.BytesPerSecond {
			e.BytesPerSecond, e.Bound = rate, bound
		}
	}
	var flush, roundTrip time.Duration
	for _, n := range r.Nodes {
		for _, d := range n.Disks {
			limit(d.BytesPerSecond*float64(len(n.Disks)), fmt.Sprintf("the disk of %s on node %d", d.Dir, n.ID))
			flush = max(flush, d.Median)
		}
		if e.ReplicationFactor == 1 {
			continue
		}
		for _, l := range n.Links {
			limit(l.BytesPerSecond*float64(len(n.Links)), fmt.Sprintf("the network from node %d to node %d", n.ID, l.To))
			roundTrip = max(roundTrip, l.Median)
		}
	}
	e.Latency = flush + roundTrip // the leader and its followers flush at the same time
	return e
}
