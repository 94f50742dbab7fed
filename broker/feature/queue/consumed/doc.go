// Package consumed frees the space of queues. It deletes the records that all groups in their topic's
// retention.consumed.groups have finished or can no longer receive, and measures what counts towards queue.max.bytes.
//
// # Checks
//
// In a check (check.go), the leader of a partition asks each named group's coordinator for the group's position: the
// committed offset of a consumer or streams group, or the start offset of a share group. It then moves the log start
// offset to the lowest position, as DeleteRecords does. Followers and the deletion of segments follow from that. The
// package stores nothing, so a new leader continues by asking again.
//
// If the records at a position can no longer be received (head.go), the leader moves the group past them first. It raises
// a committed offset, and has package share sweep a share group, which also writes the dead letters. A group without a
// position counts as being at the log start offset.
//
// Package segment enforces queue.max.bytes. Near the limit, a check tells the log how many bytes count (size.go).
// That is all that a check does in a topic without named groups.
//
// # Scheduling
//
// A partition is checked at most every checkInterval, and only if something has woken it: new records, a change of its
// configs, a write of a share partition, the end of a hold, the expiry of its first record, or a commit. Commits are found
// by asking each coordinating broker once per interval which groups have moved. A check relies on none of this, so a
// missed event only delays it, and a few idle partitions are woken in turn in case an event was missed.
//
// # Invariants
//
//   - A record is deleted only if each named group has finished it, or cannot receive it.
//   - A record is not deleted ahead of a share group's start offset, stored or loaded, nor before a dead letter that the group wants.
//   - A position counts only for the topic ID and the leader epoch for which it was requested, and only in its own check.
//   - A position beyond the log end offset acknowledges nothing, even after the log has grown past it. The coordinator marks such a
//     commit. The leader moves a group without that mark to the log start offset, because the next leader could not recognize it.
//   - A position from before an unclean election acknowledges no record from after it. The leader moves such a group back.
//     Consumers that keep running cannot be moved, so the same holds for their later commits; see package group's truncation.go.
//   - The measured size may be too high. It only decides whether producers wait, and never causes a deletion.
//
// # Goroutines
//
// One goroutine finds the partitions and starts their checks. A partition has one check at a time, which owns its term and
// runs on a goroutine of its own. So an unreachable coordinator or a slow disk delays only its own partitions.
package consumed
