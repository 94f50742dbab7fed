package grouplag

import (
	"millrace/broker/base/extension/lagtime"
)

// This file has the results of a round, which is one measurement of all groups, and the arithmetic of the lag. In one partition:
//
//	lag in offsets = high watermark - max(log start offset, Position.Offset + Position.Finished)
//	lag in records = lag in offsets - hidden offsets
//
// An offset is hidden if it holds nothing to deliver to the group, such as a transaction marker. The round asks the partition's
// leader to count the records to deliver, and the rest of the lag in offsets is hidden. Without a count, nothing is hidden.
//
// A share group finishes records out of order, so it has no committed offset. Its Offset stays 0 if the leader counts, and
// all that it has finished is then hidden. Without a count, the round asks the share coordinator for Offset and Finished.
//
// For example, a partition has the offsets 0 to 99, of which 95 is a marker. One group has committed offset 90. A share group
// has finished the offsets below 90, and also 92 and 93:
//
//	                              Offset  Finished  hidden  lag in records
//	committing group, counted         90         0       1               9
//	committing group, no count        90         0       0              10
//	share group, counted               0         0      93               7
//	share group, no count             90         2       0               8

// Unknown stands for a lag or an offset that could not be determined.
const Unknown = -1

// Position is how far a group has consumed one partition.
type Position struct {
	Partition int32
	// Offset is the committed offset. For a share group it is 0 or, without a count, the start offset from the share
	// coordinator. It is Unknown if that coordinator has not answered.
	Offset         int64
	Finished       int64 // only for a share group without a count: the number of offsets from Offset on that it has finished
	hidden         hidden
	hasStoredState bool  // the group has an offset or share state in the partition
	commitMs       int64 // the time of the commit; 0 in a share group, and for an offset that was mirrored from another cluster
}

// hidden is the result of a leader's count for one position. It is the zero value if the leader has not counted.
type hidden struct {
	offsets int64 // the number of hidden offsets: the lag in offsets minus the records that the leader has counted
	head    *head
}

// counted reports whether the leader has counted the records.
func (h hidden) counted() bool { return h.head != nil }

// head describes the first unfinished record of a group in a partition. The leader sends it with its count, and the lag in
// time is derived from it.
type head struct {
	offset          int64   // math.MaxInt64 if there is no such record
	ageMs           int64   // the age according to the record's timestamp
	acceptRate      float64 // the records per second that a share group accepts in the partition
	ageIsLowerBound bool    // ageMs is only a lower bound
	inTransaction   bool    // the record is at or above the last stable offset
	hasReadyRecords bool    // some record of the partition could be delivered at once
}

// Group is the lag of one group, in records.
type Group struct {
	Name   string
	Lag    int64 // the sum over Topics, or Unknown
	Topics []Topic
	// Partitions is the number of partitions of Topics.
	Partitions int

	isShareGroup bool
}

// Topic is the lag of one group in one topic, in records.
type Topic struct {
	Name string
	Lag  int64 // the sum over all partitions, or Unknown

	// The lag of each partition is not stored, because a small subscription can cover a huge number of partitions.
	offsets   *topicOffsets
	positions []Position // at most one for each partition

	subscribed bool // a member subscribes to the topic now

	// The lag in time, which timeLagMeter.measure sets (timing.go). It leaves these fields empty for the largest groups if all
	// groups together have more than maxTimedPartitions partitions.
	timing   lagtime.Timing      // the sum over timed
	timed    []lagtime.Partition // the partitions whose lag is 0, or was counted by the leader
	allTimed bool                // timed has all partitions
}

// allPositions returns a position for each partition, indexed by partition. Where the group has none, it is noPosition.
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

// partitionOffsets is what a round knows about a partition, whichever groups read it.
type partitionOffsets struct {
	start, end         int64  // the log start offset and the high watermark; either may be Unknown
	groupsWithPosition int    // the number of groups that have a position in the partition
	hidden             hidden // the leader's count for the groups without a position
}

// noPosition returns the position that stands for a group without one. Its offset is 0, so all of the partition counts.
func (o partitionOffsets) noPosition() Position { return Position{hidden: o.hidden} }

// lag returns the lag in records of a group at position p, or Unknown.
func (o partitionOffsets) lag(p Position) int64 {
	if o.start == Unknown || o.end == Unknown || p.Offset == Unknown {
		return Unknown
	}
	lagInOffsets := o.end - max(o.start, p.Offset+p.Finished)
	return max(lagInOffsets-p.hidden.offsets, 0)
}

// topicOffsets is what a round knows about a topic. It is shared by all groups that read the topic.
type topicOffsets struct {
	partitions          []partitionOffsets
	source              *topicOffsets // nil unless the topic is a view, which shows the records of another topic: its source
	groupCount          int           // the number of groups that read the topic
	lagWithoutPositions int64         // the lag of a group without positions, which has all retained records to read
}

// sumLagWithoutPositions sets lagWithoutPositions, the total lag of a group that has no position in any partition.
func (t *topicOffsets) sumLagWithoutPositions() {
	for _, o := range t.partitions {
		t.lagWithoutPositions = add(t.lagWithoutPositions, o.lag(o.noPosition()))
	}
}

// lag returns the lag of a group with the given positions. It starts from the lag without any position and corrects that
// for each position, so it does not visit the other partitions. sumLagWithoutPositions must have been called.
func (t *topicOffsets) lag(positions []Position) int64 {
	total := t.lagWithoutPositions
	for _, p := range positions {
		o := t.partitions[p.Partition]
		if total == Unknown || p.Offset == Unknown {
			return Unknown
		}
		total += o.lag(p) - o.lag(o.noPosition())
	}
	return total
}

// add returns the sum of two lags, which is Unknown if either is.
func add(a, b int64) int64 {
	if a == Unknown || b == Unknown {
		return Unknown
	}
	return a + b
}
