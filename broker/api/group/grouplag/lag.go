package grouplag

import (
	"millrace/broker/base/extension/lagtime"
)

// Unknown stands for a lag or an offset that could not be determined.
const Unknown = -1

// Position is how far a group has consumed one partition.
type Position struct {
	Partition int32
	Offset    int64 // the committed offset, the start offset of a share group (0 if it was not needed), or Unknown
	Finished  int64 // the number of offsets from Offset on that a share group has finished
	hidden    hidden
	stored    bool  // the group has an offset or share state in the partition
	commitMs  int64 // or 0
}

// hidden is the difference between the lag in offsets and the lag that the leader has counted.
type hidden struct {
	offsets int64
	head    *head // nil unless the leader has counted
}

// head is what a leader has told about the first unfinished record; see counts.Count.
type head struct {
	offset, ageMs             int64
	acceptRate                float64
	ageAtLeast, inTransaction bool
	ready                     bool // some record could be delivered at once
}

// Group is the lag of one group, in records.
type Group struct {
	Name   string
	Lag    int64 // the sum over Topics, or Unknown
	Topics []Topic
	// Partitions is the number of partitions of Topics.
	Partitions int

	share bool
}

// Topic is the lag of one group in one topic, in records.
type Topic struct {
	Name string
	Lag  int64 // the sum over all partitions, or Unknown

	// The lag of each partition is not stored, because a small subscription can cover a huge number of partitions.
	offsets   *topicOffsets
	positions []Position // at most one for each partition

	subscribed bool                // by a member
	timing     lagtime.Timing      // the sum over timed
	timed      []lagtime.Partition // those whose lag was counted; nil beyond maxTimedPartitions
	complete   bool                // timed has all partitions
}

// allPositions returns a position for each partition.
func (t Topic) allPositions() []Position {
	positions := make([]Position, len(t.offsets.partitions))
	for i, o := range t.offsets.partitions {
		positions[i] = o.noPosition()
	}
	for _, p := range t.positions {
		positions[p.Partition] = p
	}
	return positions
}

// Partitions yields each partition whose lag is known, with that lag.
func (t Topic) Partitions(yield func(partition int32, lag int64) bool) {
	for i, p := range t.allPositions() {
		if lag := t.offsets.partitions[i].lag(p); lag != Unknown && !yield(int32(i), lag) {
			return
		}
	}
}

type partitionOffsets struct {
	start, end int64  // the log start offset and the high watermark; either may be Unknown
	positions  int    // the number of groups that have a position in the partition
	hidden     hidden // for the groups without a position
}

func (o partitionOffsets) noPosition() Position { return Position{hidden: o.hidden} }

func (o partitionOffsets) lag(p Position) int64 {
	if o.start == Unknown || o.end == Unknown || p.Offset == Unknown {
		return Unknown
	}
	return max(o.end-max(o.start, p.Offset+p.Finished)-p.hidden.offsets, 0)
}

// topicOffsets is shared by all groups that read the topic.
type topicOffsets struct {
	partitions []partitionOffsets
	source     *topicOffsets // of a view
	groups     int
	retained   int64 // the lag of a group without positions
}

// sum sets retained.
func (t *topicOffsets) sum() {
	for _, o := range t.partitions {
		t.retained = add(t.retained, o.lag(o.noPosition()))
	}
}

// lag returns the lag of a group with the given positions.
func (t *topicOffsets) lag(positions []Position) int64 {
	total := t.retained
	for _, p := range positions {
		o := t.partitions[p.Partition]
		if total == Unknown || p.Offset == Unknown {
			return Unknown
		}
		total += o.lag(p) - o.lag(o.noPosition())
	}
	return total
}

func add(a, b int64) int64 {
	if a == Unknown || b == Unknown {
		return Unknown
	}
	return a + b
}
