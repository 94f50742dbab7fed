// Package sharestate stores how far each share group has consumed each partition (KIP-932).
//
// The [Service] is Kafka's share coordinator. It runs on package coordinator and keeps its state in
// __share_group_state, where the hash of a [Key] selects the partition. Other components reach it through the [Client]:
//
//	the group coordinator     Initialize, Delete, Positions
//	the partition's leader    Read, Write
//
// # Records
//
// The records are Kafka's. A ShareSnapshot holds the whole state of a share partition, and a ShareUpdate holds one
// write. A snapshot follows after share.coordinator.snapshot.update.records.per.snapshot updates.
//
// The topic is not compacted, because an update does not replace the earlier records of its key. Instead the coordinator
// prunes it: it notes the high watermark, writes a snapshot of every share partition, and deletes the records below the
// noted offset.
//
// # Priority levels
//
// A group that consumes by priority has a start offset and batches for each level, in a tagged field (levels.go). The
// start offset of the share partition is the lowest of those. So a reader that ignores the field delivers records again,
// and loses none. The levels are dropped when the start offset has passed everything that they say.
//
// # Outcomes
//
// Another tagged field says how records were finished if they were not accepted (outcomes.go). No delivery depends on it.
// Initialize discards it, and ranges for which the owner's share of the memory has no room are not kept.
//
// # Dead letters
//
// While a share partition has archiving records, the coordinator reminds its leader every two seconds (remind.go). So their
// dead letters are written after a failover even if the group has no member.
//
// # Workers without a session
//
// They are not members, so a group's offsets can be altered or deleted while a leader has its share partition loaded. The
// coordinator therefore tells the leader before it confirms such a change (Client.Invalidate).
//
// # Memory
//
// A share partition uses the share of the user who owned its group when it was initialized (memory.go). A write that adds
// no batches, or leaves only a few, needs none of it. A write that exceeds the share fails, so its acknowledgements are not
// confirmed and their records are delivered again. Its start offset and the first offsets from there are stored all the
// same, so the group advances even if it repeats that write.
//
// # Invariants
//
//   - Writes commute. The start offset only rises, and a record only moves from available to archiving to finished, or
//     to a higher delivery count. A write that is repeated or arrives late therefore loses nothing. It can put the stored
//     state ahead of a leader that has read it again in the same epoch.
//   - Only Initialize and a [Truncation] move the state back. The state epoch or the leader epoch then fences all earlier readers.
//   - The state describes the log of its leader epoch. So the first Read after an unclean election must carry a Truncation.
//   - Once a Read has succeeded, no write of an earlier leader epoch does.
//   - A change is applied in memory when its record is queued, so that many can be in flight. A response reports only
//     state that is committed.
//   - A share partition has at most two batches for each unfinished record, plus one for each level.
//
// # Goroutines
//
// The lock of a shard guards its share partitions. Handlers do not block, and reply after the lock is released. Pruning
// deletes records on a goroutine of its own.
package sharestate
