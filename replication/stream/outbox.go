package stream

import (
	"millrace/replication/election"
	"millrace/replication/isr"
)

// envelope is a message and its partition.
type envelope struct {
	partition election.PartitionID
	message   isr.Message
}

// outbox holds the unsent messages to one broker, apart from the frames that carry batches. Each such message makes the
// earlier ones of its partition obsolete, so the outbox keeps only the newest and is bounded by the number of partitions.
type outbox struct {
	queue    []envelope
	position map[election.PartitionID]int // the index in queue of each partition's message
}

// put queues a message. It takes the place of the partition's earlier message, if there is one.
func (o *outbox) put(id election.PartitionID, m isr.Message) {
	if i, ok := o.position[id]; ok {
		o.queue[i].message = m
		return
	}
	if o.position == nil {
		o.position = make(map[election.PartitionID]int)
	}
	o.position[id] = len(o.queue)
	o.queue = append(o.queue, envelope{id, m})
}

// take empties the outbox and returns its messages. The outbox reuses the memory of spare.
func (o *outbox) take(spare []envelope) []envelope {
	taken := o.queue
	for i := range taken {
		delete(o.position, taken[i].partition) // the builtin clear would take time in proportion to the map's peak size
	}
	o.queue = spare[:0]
	return taken
}
