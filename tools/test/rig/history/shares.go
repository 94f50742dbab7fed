package history

import (
	"fmt"
	"sync"
)

// Moment orders the events of one history. An event at a lower Moment was known before one at a higher Moment.
type Moment int64

// Delivery is one record that a member of a share group has acquired.
type Delivery struct {
	Record
	Partition int32
	Count     int16
	// LeaderEpoch is the epoch in which the serving node believed that it led the partition.
	LeaderEpoch int32
}

// Verdict is an acknowledgement that finishes a record.
type Verdict uint8

// The verdicts.
const (
	Accept Verdict = iota
	Reject
	// Late is either of them, confirmed when its lock may have expired. Like Kafka, a broker confirms and ignores a verdict
	// for an offset below the start offset, so it shows only that the record is finished.
	Late
)

func (v Verdict) String() string { return [...]string{"accept", "reject", "late verdict"}[v] }

// ShareCounts says what a history of a share group has covered.
type ShareCounts struct {
	Deliveries, Accepted, Rejected, DeadLetters int
	// ByDeposedLeader counts the finished records that were delivered by a leader older than the one that finished them.
	ByDeposedLeader int
}

// Shares is the history of one share group on one topic. The topic has a single idempotent producer, so the sequence
// number of a stamp is also its offset.
type Shares struct {
	deliveryLimit int16

	mu         sync.Mutex
	now        Moment
	partitions []sharePartition
	counts     ShareCounts
}

type sharePartition struct {
	findings
	records  map[int64]*sharedRecord
	accepted int64
}

type sharedRecord struct {
	deliveries int
	// accepts counts the accepts that were sent and not refused.
	accepts      int
	deadLettered bool
	// finished is when the verdict was confirmed, or 0. leaderEpoch is that of the leader that confirmed it.
	finished    Moment
	verdict     Verdict
	leaderEpoch int32
}

// NewShares returns an empty history.
func NewShares(partitions int32, deliveryLimit int16) *Shares {
	h := &Shares{deliveryLimit: deliveryLimit}
	for p := range partitions {
		h.partitions = append(h.partitions, sharePartition{findings: findings{partition: p}, records: map[int64]*sharedRecord{}})
	}
	return h
}

// of returns the state of a record; mu is held.
func (h *Shares) of(partition int32, offset int64) (*sharePartition, *sharedRecord) {
	p := &h.partitions[partition]
	if p.records[offset] == nil {
		p.records[offset] = &sharedRecord{}
	}
	return p, p.records[offset]
}

func (p *sharePartition) checkValue(what string, r Record) {
	s, err := Decode(r.Value)
	if err == nil && (s.Partition != p.partition || s.Seq != r.Offset) {
		err = fmt.Errorf("it has the value of offset %d of partition %d", s.Seq, s.Partition)
	}
	if err != nil {
		p.add(Corrupt, "%s of offset %d: %v", what, r.Offset, err)
	}
}

// Now returns the current moment. Call it before sending a fetch.
func (h *Shares) Now() Moment {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.now
}

// Deliver records a delivery by a fetch that was sent at asked. A response can be slow, so a verdict that was confirmed
// later than asked says nothing about the delivery.
func (h *Shares) Deliver(d Delivery, asked Moment) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p, r := h.of(d.Partition, d.Offset)
	r.deliveries++
	h.counts.Deliveries++
	p.checkValue("delivery", d.Record)
	if d.Count < 1 || d.Count > h.deliveryLimit {
		p.add(OverLimit, "offset %d has delivery count %d, and the limit is %d", d.Offset, d.Count, h.deliveryLimit)
	}
	switch {
	case r.finished == 0 || r.finished > asked:
	case d.LeaderEpoch < r.leaderEpoch:
		h.counts.ByDeposedLeader++
	default:
		p.add(Redelivered, "offset %d was delivered in leader epoch %d (count %d) after its %v was confirmed in epoch %d",
			d.Offset, d.LeaderEpoch, d.Count, r.verdict, r.leaderEpoch)
	}
}

// Send records a verdict that is about to be sent. Its outcome is unknown until Confirm or Refuse.
func (h *Shares) Send(d Delivery, v Verdict) { h.countAccepts(d, v, 1) }

// Refuse records that the broker has certainly not applied a verdict.
func (h *Shares) Refuse(d Delivery, v Verdict) { h.countAccepts(d, v, -1) }

func (h *Shares) countAccepts(d Delivery, v Verdict, n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, r := h.of(d.Partition, d.Offset)
	if v == Accept {
		r.accepts += n
	}
}

// Confirm records that the broker has confirmed a verdict.
func (h *Shares) Confirm(d Delivery, v Verdict) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p, r := h.of(d.Partition, d.Offset)
	switch {
	case r.finished == 0:
		h.now++
		r.finished, r.leaderEpoch = h.now, d.LeaderEpoch
	case v == Late:
		return
	case r.verdict != Late:
		p.add(Duplicate, "offset %d: %v confirmed in leader epoch %d, and %v in epoch %d", d.Offset, r.verdict, r.leaderEpoch, v, d.LeaderEpoch)
		return
	}
	switch r.verdict = v; v {
	case Accept:
		p.accepted++
		h.counts.Accepted++
	case Reject:
		h.counts.Rejected++
	}
}

// DeadLetter records a dead letter, with the partition and offset of its original. It may be written more than once.
func (h *Shares) DeadLetter(partition int32, letter Record) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p, r := h.of(partition, letter.Offset)
	p.checkValue("dead letter", letter)
	if !r.deadLettered {
		r.deadLettered = true
		h.counts.DeadLetters++
	}
}

// Accepted returns the number of confirmed accepts in a partition.
func (h *Shares) Accepted(partition int32) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.partitions[partition].accepted
}

// Counts returns what the history has covered.
func (h *Shares) Counts() ShareCounts {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.counts
}

// Found returns the violations that have shown so far.
func (h *Shares) Found() (found []Violation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range h.partitions {
		found = append(found, p.list()...)
	}
	return found
}

// Check returns the violations in the final state of a partition that ends at end. The group must report that it has
// finished every record, and all dead letters must have been recorded.
func (h *Shares) Check(partition int32, end int64) []Violation {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := findings{partition: partition}
	for offset := range end {
		_, r := h.of(partition, offset)
		switch confirmed := r.finished != 0; {
		case confirmed && r.verdict == Accept && r.deadLettered:
			f.add(Phantom, "offset %d has a dead letter although its accept was confirmed", offset)
		case confirmed && r.verdict == Reject && !r.deadLettered:
			f.add(Lost, "offset %d has no dead letter although its reject was confirmed", offset)
		case r.accepts == 0 && !r.deadLettered:
			f.add(Lost, "offset %d was neither accepted nor dead-lettered, after %d deliveries", offset, r.deliveries)
		}
	}
	return f.list()
}
