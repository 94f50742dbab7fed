package replication

import (
	"slices"
	"sort"

	"millrace/net/wait"
)

// pendingAck is an append that waits for its acknowledgement.
type pendingAck struct {
	endOffset int64 // the offset after the batch
	ack       Acker // receives the outcome
	token     int   // chosen by the appender, and passed back to ack
	stored    bool  // the leader's log has stored the batch, and reportStored has handled that
}

// ackQueue holds waiting appends in ascending order of their end offsets. Partition.mu guards it.
type ackQueue struct{ acks wait.Queue[pendingAck] }

func (q *ackQueue) push(a pendingAck) {
	q.acks.Push(a)
	waiting := q.acks.Items()
	// Move the new append towards the front until the order holds. Only a duplicate from an idempotent producer has to move,
	// because it has the offsets of its original.
	for i := len(waiting) - 1; i > 0 && waiting[i-1].endOffset > a.endOffset; i-- {
		waiting[i], waiting[i-1] = waiting[i-1], waiting[i]
	}
}

// pop removes and returns the first append, if it ends at or below offset.
func (q *ackQueue) pop(offset int64) (pendingAck, bool) {
	if q.acks.Len() == 0 || q.acks.Items()[0].endOffset > offset {
		return pendingAck{}, false
	}
	return q.acks.Pop(), true
}

// reportStored is called when the leader's own log has stored the records below offset. It tells each waiting append that
// ends at or below offset, once, if its Acker is a StoreObserver. The appends stay in the queue.
func (q *ackQueue) reportStored(offset int64) {
	waiting := q.acks.Items()
	n := sort.Search(len(waiting), func(i int) bool { return waiting[i].endOffset > offset })
	// The first n appends are stored. Walk back from the newest of them, and stop at one that an earlier call has reported.
	for i := n - 1; i >= 0 && !waiting[i].stored; i-- {
		waiting[i].stored = true
		if o, ok := waiting[i].ack.(StoreObserver); ok {
			o.Stored(waiting[i].token)
		}
	}
}

// remove takes an append out of the queue, and reports whether it was there. It is cheap for the oldest appends, which
// time out first.
func (q *ackQueue) remove(ack Acker, token int) bool {
	waiting := q.acks.Items()
	i := slices.IndexFunc(waiting, func(a pendingAck) bool { return a.token == token && a.ack == ack })
	if i < 0 {
		return false
	}
	// Shift the older appends over the removed one, and drop the first element, which is then unused.
	copy(waiting[1:], waiting[:i])
	q.acks.Pop()
	return true
}
