package group

// This file keeps a group's offsets in memory. Its methods apply records that are already in the log, either after a
// write or during a load. They announce their changes with two calls:
//
//   - group.scheduleMeasurement, if the group's size has changed. The memory limits need that (memory.go).
//   - group.noteMove, if its position in a topic has changed. If that topic is a queue, the leaders of its partitions need
//     that (moves.go).

// offset is one committed offset.
type offset struct {
	offset      int64
	leaderEpoch int32 // -1 if unknown
	// lineage says which leader's log the offset refers to. After an unclean election, the same offset may hold another
	// record, and a queue must detect that (truncation.go).
	lineage
	// copied is set if no member has committed the offset, but a mirror has copied it from another cluster. commitMs is then
	// the time at which the mirror asked that cluster.
	copied   bool
	metadata string
	commitMs int64    // wall-clock time of the commit
	expireMs int64    // expiry time requested by an old client, or -1
	topicID  [16]byte // ID of the topic at the time of the commit; zero if unknown
}

// offsetTable holds the committed offsets of a group, by topic and partition. The values are pointers to save
// memory: even the smallest Go map allocates room for eight values, and most groups have fewer partitions of each topic.
type offsetTable map[string]map[int32]*offset

// setOffset applies a commit that is in the log.
func (g *group) setOffset(topic string, partition int32, o offset) {
	g.persisted = true // the group has a record in the log, so it exists until it is deleted or expires
	t := g.offsets[topic]
	if t == nil {
		t = map[int32]*offset{}
		g.offsets[topic] = t
	}
	stored := t[partition]
	if stored == nil {
		stored = new(offset)
		t[partition] = stored
		g.scheduleMeasurement()
	} else if len(stored.metadata) != len(o.metadata) {
		g.scheduleMeasurement()
	}
	*stored = o
	g.noteMove(topic)
}

// addPendingOffset applies a transactional commit that is in the log. The offset is pending until its transaction ends. Its
// key is also listed under the producer in shard.transactions, so that the offset can be found when the marker arrives.
func (g *group) addPendingOffset(tp topicPartition, o pendingOffset) {
	g.persisted = true
	g.pendingOffsets.add(tp, o)
	if g.sh.transactions[o.producerID] == nil {
		g.sh.transactions[o.producerID] = map[groupPartition]struct{}{}
	}
	g.sh.transactions[o.producerID][groupPartition{g.id, tp}] = struct{}{}
	g.scheduleMeasurement()
}

// dropPendingOffsets discards the offsets that open transactions have committed for a partition.
func (g *group) dropPendingOffsets(tp topicPartition) {
	for _, o := range g.pendingOffsets[tp] {
		delete(g.sh.transactions[o.producerID], groupPartition{g.id, tp})
	}
	delete(g.pendingOffsets, tp)
}

// dropOffset applies a tombstone, which also deletes the partition's pending offsets.
func (g *group) dropOffset(topic string, partition int32) {
	g.dropPendingOffsets(topicPartition{topic, partition})
	g.scheduleMeasurement()
	g.noteMove(topic)
	t := g.offsets[topic]
	delete(t, partition)
	if len(t) == 0 {
		delete(g.offsets, topic)
	}
}

// storedPartitions yields once each partition that has a committed or a pending offset.
func (g *group) storedPartitions(yield func(topicPartition) bool) {
	for topic, partitions := range g.offsets {
		for p := range partitions {
			if !yield(topicPartition{topic, p}) {
				return
			}
		}
	}
	for tp := range g.pendingOffsets {
		if _, committed := g.offsets[tp.topic][tp.partition]; committed {
			continue // yielded above
		}
		if !yield(tp) {
			return
		}
	}
}

// offsetCount returns the number of partitions with a committed offset. g may be nil.
func (g *group) offsetCount() (n int) {
	if g == nil {
		return 0
	}
	for _, t := range g.offsets {
		n += len(t)
	}
	return n
}

// topicPartition names a partition.
type topicPartition struct {
	topic     string
	partition int32
}

// groupPartition is the key of an offset.
type groupPartition struct {
	group string
	topicPartition
}
