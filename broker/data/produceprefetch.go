package data

import (
	"millrace/broker/replica"
	"millrace/replication"
)

// prefetchWindow is how many partitions are prefetched together. The batches of many more would push the last ones out
// of the CPU cache again.
const prefetchWindow = 16

// prefetch loads the state of the next partitions into the CPU cache, beginning with partition j of topic i.
//
// Finding one partition follows a dozen pointers, and with thousands of partitions each is a cache miss. The loops here
// are short, so the processor overlaps the misses of several partitions. The results are not kept, because an append may
// wait, and the topic may change meanwhile.
func (op *produceOp) prefetch(i, j int) {
	var topics [prefetchWindow]*replica.Topic
	var indexes [prefetchWindow]int32
	n := 0
	for ; i < len(op.req.Topics) && n < prefetchWindow; i, j = i+1, 0 {
		requested := &op.req.Topics[i]
		t, _ := op.findTopic(requested)
		for ; j < len(requested.Partitions) && n < prefetchWindow; j, n = j+1, n+1 {
			topics[n], indexes[n] = t, requested.Partitions[j].Index
		}
	}
	var partitions [prefetchWindow]*replication.Partition
	for k, t := range topics[:n] {
		if t != nil {
			partitions[k], _ = t.Lookup(indexes[k])
		}
	}
	for _, p := range partitions[:n] {
		if p != nil {
			p.Prefetch()
		}
	}
}
