package replication

import "slices"

// pendingAck is an append that waits for its acknowledgement.
type pendingAck struct {
	end   int64 // the offset after the batch
	ack   Acker
	token int
}

// ackQueue holds waiting appends in ascending order of their end.
type ackQueue struct {
	acks []pendingAck // acks[head:] are waiting
	head int
}

func (q *ackQueue) push(a pendingAck) {
	q.acks = append(q.acks, a)
	// Only a duplicate from an idempotent producer does not belong at the end.
	for i := len(q.acks) - 1; i > q.head && q.acks[i-1].end > a.end; i-- {
		q.acks[i], q.acks[i-1] = q.acks[i-1], q.acks[i]
	}
}

// pop removes and returns the first append, if it ends at or below offset.
func (q *ackQueue) pop(offset int64) (pendingAck, bool) {
	if q.head == len(q.acks) || q.acks[q.head].end > offset {
		return pendingAck{}, false
	}
	a := q.acks[q.head]
	q.dropFirst()
	return a, true
}

// remove reports whether the append was waiting. It is cheap for the oldest ones, which time out first.
func (q *ackQueue) remove(ack Acker, token int) bool {
	waiting := q.acks[q.head:]
	i := slices.IndexFunc(waiting, func(a pendingAck) bool { return a.token == token && a.ack == ack })
	if i < 0 {
		return false
	}
	copy(waiting[1:], waiting[:i])
	q.dropFirst()
	return true
}

// dropFirst also reclaims the unused entries of acks once they make up more than half of it.
func (q *ackQueue) dropFirst() {
	q.acks[q.head] = pendingAck{}
	switch q.head++; {
	case q.head == len(q.acks):
		q.acks, q.head = q.acks[:0], 0
	case q.head > 64 && q.head > len(q.acks)/2:
		n := copy(q.acks, q.acks[q.head:])
		clear(q.acks[n:])
		q.acks, q.head = q.acks[:n], 0
	}
}
