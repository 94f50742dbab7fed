// Package grouplag measures the lag of the groups that this broker coordinates, in records and in time.
//
// A group's coordinator knows its positions, but the offsets of a partition are known only to its leader, and the positions
// of a share group only to the share coordinators. A [Monitor] therefore measures in rounds. Each round takes the committed
// offsets, and asks each leader for the offsets of all partitions that the groups read. Where those leave a lag, it asks the
// leader to count the records. It asks the share coordinators only if that fails. A broker that coordinates no group sends no
// request. Nothing is written to disk.
//
// The lag in a partition is the number of records from the group's position on that could be delivered now and that a share
// group has not finished; see package backlog. If the leader does not count them, every offset up to the high watermark counts.
// Without a position, all of the partition counts. "millrace group describe" uses the same definition.
//
// # Time
//
// The lag in time is the age of the first of those records. Producers choose timestamps, so the age is kept within what the
// rounds have seen of the high watermark (arrivals.go). A track (track.go) follows each group in each partition, for its rate, its
// trend and whether it is stuck. Progress is a new position, not a new commit. Both are only in memory: a new coordinator
// believes timestamps, and finds a stuck partition again after lagtime.StuckAfter.
//
// # Invariants
//
//   - The lag in records uses nothing from earlier rounds. A lag is [Unknown] if an offset or a position was not answered in time.
//   - A broker stops reporting a group as soon as its metadata names another coordinator.
//
// # Goroutines
//
// One goroutine runs the rounds. Results are immutable, and any goroutine may read them without a lock.
package grouplag
