// Package grouplag measures the lag of the groups that this broker coordinates, in records and in time.
//
// A group's coordinator cannot compute the lag alone. Only a partition's leader knows its offsets, and only the share
// coordinators know the positions of a share group. A [Monitor] therefore measures in rounds. Each round does this:
//
//  1. It takes the committed offsets of the groups.
//  2. It asks the leaders for the log start offset and the high watermark of each partition that a group reads.
//  3. Where a group may be behind, it asks the leader to count the records.
//  4. If the leader has returned no count for a share group, it asks the share coordinator for the group's position.
//
// A broker that coordinates no group sends no request. Nothing is written to disk.
//
// # Lag in records
//
// The lag in a partition is the number of records from the group's position on that could be delivered now; see package
// backlog. Records that a share group has finished do not count. A group without a position is at the start of the
// partition. "millrace group describe" uses the same definition.
//
// If the leader does not count the records, the round counts the offsets up to the high watermark instead.
//
// # Lag in time
//
// The lag in time is the age of the first record that counts towards the lag. The age comes from the record's timestamp,
// which the producer chooses and which may be wrong. The rounds therefore note when the high watermark rises, and limit
// the age to what that history of arrivals allows (arrivals.go).
//
// A track (track.go) follows one group in one partition, to find its rate, its trend and whether it is stuck. Committing
// the same position again is not progress.
//
// The history and the tracks are only in memory. A new coordinator therefore has to trust the timestamps of older records,
// and must watch a stuck partition for the duration lagtime.StuckAfter before it reports it as stuck again.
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
