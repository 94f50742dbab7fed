package history

import (
	"bytes"
	"encoding/binary"
	"sync"
	"time"
)

// Fate is what the broker has promised about a delayed message.
type Fate uint8

const (
	// Uncommitted is the fate of a message in a transaction whose producer has not asked for a commit. It must not be
	// delivered.
	Uncommitted Fate = iota
	// Unsettled is the fate of a message whose produce, commit or cancellation has no answer. It may be delivered once.
	Unsettled
	// Promised is the fate of a message that must be delivered once.
	Promised
	// Cancelled is the fate of a message whose cancellation was confirmed. It must never have been delivered.
	Cancelled
)

// notYet is an offset that is not known.
const notYet = -1

type delayed struct {
	partition           int32
	due                 time.Time
	fate                Fate
	stored, deliveredAt int64 // offsets
	// missed is set if retention may have deleted the released copy before the reader came to it.
	missed bool
	// outlived is set if the message has waited while the log started after its original.
	outlived bool
}

// Delays records the delayed messages of one topic, and their deliveries to one reader. A message's ID is its index. All
// times come from one clock, which is the brokers' too.
type Delays struct {
	retention time.Duration

	mu       sync.Mutex
	messages []delayed
	found    []findings // by partition
	// lastRelease is the timestamp of the last delivery of each partition, or the start of the run.
	lastRelease []time.Time
	deliveries  []int64
}

// NewDelays returns an empty history. retention is the topic's retention time; 0 if it deletes no unread record.
func NewDelays(partitions int32, retention time.Duration, now time.Time) *Delays {
	h := &Delays{retention: retention, deliveries: make([]int64, partitions)}
	for p := range partitions {
		h.found, h.lastRelease = append(h.found, findings{partition: p}), append(h.lastRelease, now)
	}
	return h
}

// Send records a message that is about to be sent, and returns its ID and its value.
func (h *Delays) Send(partition int32, due time.Time, fate Fate) (id int, value []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.messages = append(h.messages, delayed{partition: partition, due: due, fate: fate, stored: notYet, deliveredAt: notYet})
	return len(h.messages) - 1, delayedValue(len(h.messages) - 1)
}

func delayedValue(id int) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint32(nil, uint32(id)), 1+id%16)
}

// Stored records the offset that the broker has given to a message.
func (h *Delays) Stored(id int, offset int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.messages[id].stored = offset
}

// Settle changes the fate of messages.
func (h *Delays) Settle(fate Fate, ids ...int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, id := range ids {
		m := &h.messages[id]
		m.fate = fate
		if fate == Cancelled && m.deliveredAt != notYet {
			h.found[m.partition].add(NotCancelled, "message %d from offset %d was delivered at offset %d, and then cancelled", id, m.stored, m.deliveredAt)
		}
	}
}

// estimateError is how far a timestamp may be from the test's clock. A node whose clock is wrong estimates the cluster's time
// from its heartbeats, and both accepts and releases a message by that estimate. The due time of a relative delay can be early by as much.
const estimateError = 250 * time.Millisecond

// Deliver records that the reader has received a record. due is the broker's due time, from the record's header, and released
// is its timestamp.
func (h *Delays) Deliver(partition int32, r Record, due, released, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.deliveries[partition]++
	h.excuseMissed(partition, released, now)
	found, id := &h.found[partition], len(h.messages)
	if len(r.Value) >= 4 {
		id = int(binary.BigEndian.Uint32(r.Value))
	}
	if id >= len(h.messages) || h.messages[id].partition != partition || !bytes.Equal(r.Value, delayedValue(id)) {
		found.add(Phantom, "offset %d has the value %x", r.Offset, r.Value)
		return
	}
	m := &h.messages[id]
	// The estimate can also be ahead. That excuses a delivery only if the broker's own time had reached the due time.
	estimateIsAhead := !released.Before(due) && !now.Add(estimateError).Before(due)
	receivedEarly := now.Before(due) && !estimateIsAhead
	switch {
	case m.deliveredAt == r.Offset: // the client has gone back after a change of the leader
		return
	case m.deliveredAt != notYet:
		found.add(Duplicate, "message %d from offset %d is delivered at the offsets %d and %d", id, m.stored, m.deliveredAt, r.Offset)
	case m.fate == Uncommitted:
		found.add(AbortedRead, "message %d from offset %d is delivered at offset %d without a commit", id, m.stored, r.Offset)
	case m.fate == Cancelled:
		found.add(NotCancelled, "message %d from offset %d was cancelled, and is delivered at offset %d", id, m.stored, r.Offset)
	case due.Add(estimateError).Before(m.due) || released.Add(estimateError).Before(m.due) || receivedEarly:
		found.add(Early, "message %d is due at %d (%d for the broker), was released at %d and delivered at %d",
			id, m.due.UnixMilli(), due.UnixMilli(), released.UnixMilli(), now.UnixMilli())
	}
	m.deliveredAt = r.Offset
}

// excuseMissed handles a reader that was held up for longer than the retention time. Only a record that is older than that
// time can have been deleted, and a message is not released before it is due.
func (h *Delays) excuseMissed(partition int32, released, now time.Time) {
	deletable := now.Add(-h.retention)
	if h.retention > 0 && h.lastRelease[partition].Before(deletable) {
		for i := h.firstRecent(h.lastRelease[partition]); i < len(h.messages); i++ {
			if m := &h.messages[i]; m.partition == partition && m.due.Before(deletable) && m.due.Before(released) {
				m.missed = true
			}
		}
	}
	h.lastRelease[partition] = released
}

// longestWait exceeds every delay plus the longest outage of a test.
const longestWait = 5 * time.Minute

// firstRecent returns an ID below which no message can still have been waiting at a time. That bounds the work in a long run, and
// keeps a stall from excusing the losses of all the time before. mu is held.
func (h *Delays) firstRecent(at time.Time) int {
	id, horizon := len(h.messages), at.Add(-longestWait)
	for id > 0 && h.messages[id-1].due.After(horizon) {
		id--
	}
	return id
}

// LogStartsAt records a partition's log start offset.
func (h *Delays) LogStartsAt(partition int32, start int64, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range h.messages {
		if m := &h.messages[i]; m.partition == partition && m.stored != notYet && m.stored < start && m.due.After(now) {
			m.outlived = true
		}
	}
}

// Pending is a stored message that may still be delivered.
type Pending struct {
	ID     int
	Offset int64
	Due    time.Time
	Fate   Fate
}

// Pending returns the undelivered messages of a partition that are due after a time.
func (h *Delays) Pending(partition int32, after time.Time) (pending []Pending) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for id := h.firstRecent(after); id < len(h.messages); id++ {
		m := &h.messages[id]
		if m.partition == partition && m.deliveredAt == notYet && m.stored != notYet && (m.fate == Promised || m.fate == Unsettled) && m.due.After(after) {
			pending = append(pending, Pending{id, m.stored, m.due, m.fate})
		}
	}
	return pending
}

// Deliveries returns the number of records that the reader has received from a partition.
func (h *Delays) Deliveries(partition int32) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.deliveries[partition]
}

// Found returns the violations so far.
func (h *Delays) Found() (all []Violation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for p := range h.found {
		all = append(all, h.found[p].list()...)
	}
	return all
}

// Lost returns a violation for each promised message that has not been delivered.
func (h *Delays) Lost() (all []Violation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	lost := make([]findings, len(h.found))
	for id, m := range h.messages {
		if m.fate == Promised && m.deliveredAt == notYet && !m.missed {
			lost[m.partition].partition = m.partition
			lost[m.partition].add(Lost, "message %d from offset %d, due at %s, is not delivered", id, m.stored, m.due.Format("15:04:05.000"))
		}
	}
	for p := range lost {
		all = append(all, lost[p].list()...)
	}
	return all
}

// DelayCounts says what became of the messages.
type DelayCounts struct {
	Delivered, Aborted, Cancelled int
	// Outlived counts the delivered messages whose original was deleted while they waited.
	Outlived int
	// Unchecked counts the undelivered messages that are in doubt, or that the reader may have missed.
	Unchecked int
}

// AddCounts adds the topic's messages to n.
func (h *Delays) AddCounts(n *DelayCounts) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range h.messages {
		switch {
		case m.deliveredAt != notYet:
			n.Delivered++
			if m.outlived {
				n.Outlived++
			}
		case m.fate == Uncommitted:
			n.Aborted++
		case m.fate == Cancelled:
			n.Cancelled++
		case m.fate == Unsettled || m.missed:
			n.Unchecked++
		}
	}
}
