// Package grouplag measures the lag of the groups that this broker coordinates, for metrics.
//
// A group's coordinator knows its positions, but the offsets of a partition are known only to its leader, and the positions
// of a share group only to the share coordinators. A [Monitor] therefore measures in rounds. Each round takes the positions
// first, then asks each leader for the offsets of all partitions that the groups read, and publishes the result. A broker
// that coordinates no group sends no request. Nothing is written to disk.
//
// The lag in a partition is the number of offsets from the group's position up to the high watermark. Offsets below the log
// start offset do not count, nor do those that a share group has finished. Without a position, all of the partition counts.
// "millrace group describe" uses the same definition.
//
// # Invariants
//
//   - A round uses nothing from earlier rounds. A lag is [Unknown] if any part of it was not answered in time.
//   - A broker stops reporting a group as soon as its metadata names another coordinator.
//
// # Goroutines
//
// One goroutine runs the rounds. Results are immutable, and any goroutine may read them without a lock.
package grouplag
