// Package consumed deletes records that all groups in their topic's retention.consumed.groups have acknowledged.
//
// Twice a second, the leader of such a partition asks each named group's coordinator for the group's position: the
// committed offset of a consumer or streams group, or the start offset of a share group. It then moves the log start
// offset to the lowest position, as DeleteRecords does. Followers and the deletion of segments follow from that. The
// package stores nothing, so a new leader continues by asking again. The limit queue.max.bytes is enforced by package
// segment.
//
// # Invariants
//
//   - Nothing is deleted from a partition while any named group has no position in it.
//   - A position counts only for the topic ID and the leader epoch for which it was requested.
//   - A position beyond the log end offset acknowledges nothing, even after the log has grown past it. See cursor.
//
// # Goroutines
//
// One goroutine owns all state. Requests to coordinators and deletions run on other goroutines and report to it, so
// an unreachable coordinator or a slow disk delays only its own partitions.
package consumed
