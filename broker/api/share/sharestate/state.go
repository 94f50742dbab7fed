package sharestate

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"millrace/broker/api/share/outcome"
)

// DeliveryState is the stored state of a record. The values are Kafka's. An acquired record is never stored as such: a
// new leader finds it available.
type DeliveryState int8

// The delivery states.
const (
	Available    DeliveryState = 0
	Acknowledged DeliveryState = 2
	Archiving    DeliveryState = 3 // on its way to the dead letter topic
	Archived     DeliveryState = 4
	// ArchivingExpired is Millrace's own: Archiving because the record's TTL has passed.
	ArchivingExpired DeliveryState = 100
)

// Finished reports whether nothing more will happen to a record in this state.
func (s DeliveryState) Finished() bool { return s == Acknowledged || s == Archived }

// progress orders the states as a record passes through them.
func (s DeliveryState) progress() int {
	switch {
	case s.Finished():
		return 2
	case s == Archiving || s == ArchivingExpired:
		return 1
	}
	return 0
}

// Batch is a range of offsets, including both ends, whose records have the same state.
type Batch struct {
	FirstOffset, LastOffset int64
	State                   DeliveryState
	DeliveryCount           int16
}

func (b Batch) valid() bool {
	return 0 <= b.FirstOffset && b.FirstOffset <= b.LastOffset && b.LastOffset < math.MaxInt64
}

// supersedes reports whether b describes a later stage of a record's life than old.
func (b Batch) supersedes(old Batch) bool {
	return cmp.Or(cmp.Compare(b.State.progress(), old.State.progress()), cmp.Compare(b.DeliveryCount, old.DeliveryCount)) > 0
}

// NoOffset is the start offset of a share partition whose leader has not chosen one yet. In a write it leaves the start
// offset as it is.
const NoOffset = -1

// State is the state of a share partition, or a change to it.
type State struct {
	StateEpoch  int32 // raised by the group coordinator when it sets the start offset
	LeaderEpoch int32 // of the topic partition
	StartOffset int64 // all records below it are finished
	// DeliveryCompleteCount is the number of finished offsets from StartOffset on, or -1 without a start offset. The
	// coordinator derives it from the batches. Of the Client's methods, only Summary returns it.
	DeliveryCompleteCount int32
	// Batches is sorted and free of overlaps when it comes from the coordinator. An offset that no batch covers is
	// available and was never delivered.
	Batches []Batch
	// Levels is empty, or has a start offset and batches for each priority level. They apply to the records of that level,
	// in addition to the fields above.
	Levels []State
	// Outcomes says how the latest records that were not accepted have been finished. It may be nil.
	Outcomes *outcome.History
	// Abridged means that the coordinator has left Batches and Levels out of its answer, as it always does for Summary and Peek.
	Abridged bool
}

// apply merges a write into s. Each field and each offset only moves forward, so writes may be repeated and reordered.
func (s *State) apply(w State) {
	s.LeaderEpoch = max(s.LeaderEpoch, w.LeaderEpoch)
	s.StartOffset = max(s.StartOffset, w.StartOffset)
	for _, b := range w.Batches {
		s.overlay(b)
	}
	s.Batches = slices.Delete(s.Batches, 0, s.firstReaching(s.StartOffset))
	if len(s.Batches) > 0 {
		s.Batches[0].FirstOffset = max(s.Batches[0].FirstOffset, s.StartOffset)
	}
	s.applyLevels(w.Levels)
	s.Outcomes = s.Outcomes.Merge(w.Outcomes)
}

// firstReaching returns the index of the first batch that ends at or after offset.
func (s *State) firstReaching(offset int64) int {
	return sort.Search(len(s.Batches), func(i int) bool { return s.Batches[i].LastOffset >= offset })
}

// overlay gives b's state to each of its offsets that is not further along already. It rebuilds only the batches that
// overlap or touch b.
func (s *State) overlay(b Batch) {
	var buf [8]Batch
	merged := buf[:0]
	from := s.firstReaching(b.FirstOffset - 1)
	to, next := from, b.FirstOffset // next is the first offset of b that merged does not cover yet
	for ; to < len(s.Batches) && s.Batches[to].FirstOffset-1 <= b.LastOffset; to++ {
		old := s.Batches[to]
		winner := old
		if b.supersedes(old) {
			winner = b
		}
		merged = appendRange(merged, old, old.FirstOffset, b.FirstOffset-1)
		merged = appendRange(merged, b, next, old.FirstOffset-1)
		merged = appendRange(merged, winner, max(old.FirstOffset, b.FirstOffset), min(old.LastOffset, b.LastOffset))
		merged = appendRange(merged, old, b.LastOffset+1, old.LastOffset)
		next = old.LastOffset + 1
	}
	merged = appendRange(merged, b, next, b.LastOffset)
	s.Batches = slices.Replace(s.Batches, from, to, merged...)
}

// appendRange appends the offsets from first to last, if there are any, in the state of b.
//
// Adjacent finished batches are joined even if their states or delivery counts differ, because neither matters any more.
// The number of batches is therefore bounded by the number of unfinished records, however far these lie apart.
func appendRange(batches []Batch, b Batch, first, last int64) []Batch {
	if first > last {
		return batches
	}
	if n := len(batches); n > 0 && batches[n-1].LastOffset+1 == first {
		prev := &batches[n-1]
		if prev.State.Finished() && b.State.Finished() || prev.State == b.State && prev.DeliveryCount == b.DeliveryCount {
			prev.LastOffset, prev.State, prev.DeliveryCount = last, max(prev.State, b.State), max(prev.DeliveryCount, b.DeliveryCount)
			return batches
		}
	}
	return append(batches, Batch{first, last, b.State, b.DeliveryCount})
}

// completeCount returns the value for DeliveryCompleteCount.
func (s *State) completeCount() int32 {
	if s.StartOffset == NoOffset {
		return -1
	}
	var n int64
	for _, b := range s.Batches {
		if b.State.Finished() {
			n += b.LastOffset - b.FirstOffset + 1
		}
	}
	return int32(min(max(n, s.finishedInAllLevels()), math.MaxInt32))
}
