package history

import "sync"

// NoOffset is the offset of an acknowledgement that carried no offset.
const NoOffset int64 = -1

// outcome is what is known of a record.
type outcome uint8

const (
	unknown outcome = iota
	acknowledged
	refused
)

// entry is one record of a lane.
type entry struct {
	outcome outcome
	offset  int64
}

type laneKey struct{ producer, partition int32 }

// History records the records that producers sent and the broker's responses.
type History struct {
	mu    sync.Mutex
	lanes map[laneKey]*lane
	ends  map[int32]int64 // partition: one past the highest acknowledged offset

	// trimmed is the number of records dropped by Trim.
	trimmed int64

	shown *shown
}

// lane is one producer's records in one partition.
type lane struct {
	base    int64 // number of the first entry; those before it were acknowledged and are forgotten
	entries []entry
}

func (l *lane) next() int64          { return l.base + int64(len(l.entries)) }
func (l *lane) at(seq int64) *entry  { return &l.entries[seq-l.base] }
func (l *lane) knows(seq int64) bool { return seq >= l.base && seq < l.next() }

// New returns an empty history.
func New() *History {
	return &History{lanes: map[laneKey]*lane{}, ends: map[int32]int64{}, shown: newShown()}
}

// Invoke assigns the next sequence number of a lane. Call it before passing each record to the client, in send order.
func (h *History) Invoke(producer, partition int32) Stamp {
	h.mu.Lock()
	defer h.mu.Unlock()
	k := laneKey{producer, partition}
	l := h.lanes[k]
	if l == nil {
		l = &lane{}
		h.lanes[k] = l
	}
	l.entries = append(l.entries, entry{offset: NoOffset})
	return Stamp{Producer: producer, Partition: partition, Seq: l.next() - 1}
}

// Acknowledge records that the broker has confirmed a record, at an offset or at NoOffset.
func (h *History) Acknowledge(s Stamp, offset int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	*h.lanes[laneKey{s.Producer, s.Partition}].at(s.Seq) = entry{acknowledged, offset}
	h.ends[s.Partition] = max(h.ends[s.Partition], offset+1)
}

// Refuse records that the broker rejected a record, so it must not be in the log. Do not call it for an ambiguous error
// such as a timeout or a broken connection: that record's outcome stays unknown.
func (h *History) Refuse(s Stamp) {
	h.mu.Lock()
	defer h.mu.Unlock()
	*h.lanes[laneKey{s.Producer, s.Partition}].at(s.Seq) = entry{refused, NoOffset}
}

// AcknowledgedEnd returns one past the highest acknowledged offset of a partition. No later log end offset may be
// lower.
func (h *History) AcknowledgedEnd(partition int32) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ends[partition]
}

// Trim drops each lane's leading records that were acknowledged below offset start. Check no longer requires them, but
// still reports them if they reappear.
func (h *History) Trim(partition int32, start int64) {
	h.forgetShown(partition, start)
	h.mu.Lock()
	defer h.mu.Unlock()
	for k, l := range h.lanes {
		if k.partition != partition {
			continue
		}
		n := 0
		for n < len(l.entries) && l.entries[n].outcome == acknowledged && l.entries[n].offset < start && l.entries[n].offset != NoOffset {
			n++
		}
		l.base += int64(n)
		l.entries = append([]entry(nil), l.entries[n:]...)
		h.trimmed += int64(n)
	}
}

// Counts returns the numbers of records sent, acknowledged and rejected.
func (h *History) Counts() (sent, acked, refusals int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	sent, acked = h.trimmed, h.trimmed
	for _, l := range h.lanes {
		sent += int64(len(l.entries))
		for _, e := range l.entries {
			switch e.outcome {
			case acknowledged:
				acked++
			case refused:
				refusals++
			}
		}
	}
	return sent, acked, refusals
}
