// Package group is the group coordinator. It implements the classic group protocol (JoinGroup, SyncGroup, Heartbeat,
// LeaveGroup) and the three heartbeat protocols: consumer (KIP-848), share (KIP-932) and streams (KIP-1071). It also
// stores committed offsets, and answers the admin requests about groups and offsets.
//
// # State
//
// The hash of a group's ID selects one partition of __consumer_offsets, by the same rule as in Kafka, and the leader of
// that partition is the group's coordinator. A shard holds the groups of one partition under one mutex. Package
// coordinator loads and unloads the shard as the leadership moves, and provides its timers and the writer of its records.
// Nothing blocks under the shard's mutex. Replies are sent after the mutex is released, and the callbacks of writes take it
// again. The lock order is one shard, then the writer or the timers.
//
// A group is an ID, its offsets and a membership, which is the part that depends on the protocol:
//
//	offsetsOnly    no members
//	classicGroup   the leader among the members computes the assignment
//	consumerGroup  consumer*.go; during a migration it also serves classic members
//	shareGroup     share*.go
//	streamsGroup   streams*.go
//
// Converting a group to another protocol replaces the membership and keeps the offsets.
//
// # The heartbeat protocols
//
// consumerGroup, shareGroup and streamsGroup embed heartbeatGroup, which has the members and their timers, the group
// epoch, the timing of target assignments, and the code that writes the group's records.
//
// A heartbeat admits the member, applies its subscription, refreshes the group epoch and the target assignment, and
// moves the member one step towards its target. It changes memory first and marks the records that are out of date.
// Its response waits until they are written (changes.go).
//
// # The classic protocol
//
// A classic group has these state transitions:
//
//	Empty               -> PreparingRebalance   a member joins
//	PreparingRebalance  -> CompletingRebalance  all members have joined, or the rebalance timeout has passed
//	PreparingRebalance  -> Empty                the last member is gone
//	CompletingRebalance -> Stable               the leader's assignment is written
//	CompletingRebalance -> PreparingRebalance   a member joins, leaves or times out
//	Stable              -> PreparingRebalance   a member joins, leaves or times out
//	Empty               -> Dead                 the group is deleted or expires
//
// # Records
//
// The records are Kafka's: offset commits and the metadata of classic groups (record.go), and several kinds for each
// heartbeat protocol (heartbeatrecord.go).
//
// The metadata of a classic group is written when its assignment is known, when a static member gets a new ID, and when the
// group becomes empty. Unlike in Kafka, it is also written when a generation begins. Every generation that a member has seen
// is therefore on disk, and a restart cannot give one generation number to two sets of members. The record that begins a
// generation has a null leader, which marks a rebalance in progress. Loading such a record restarts the rebalance.
//
// # Share groups
//
// A share group keeps its positions with the share coordinators (package sharestate). A record of the group lists the
// partitions that have such share state, and the group assigns only those partitions.
//
// Three operations change share state: creation, reset and deletion (sharestate.go). A group runs one operation at a time. Each
// operation writes the list, calls the share coordinators, and writes the list again. If a failover interrupts a creation,
// the next heartbeat repeats it. The client repeats an interrupted reset or deletion. If a share coordinator has lost the
// state of a listed partition, the partition's leader has the state created again (NewRecreateRequest).
//
// # Queues
//
// Millrace can delete a topic's records as soon as certain groups have consumed them. The topic config
// retention.consumed.groups names those groups, so the comments call them named groups. Queues are topics that use this.
//
// The leader of each partition of such a topic asks the coordinators which named groups have changed their position
// (moves.go). It also advances a group's position past records that nobody can receive (queueleader.go). For both, the leader
// sends Kafka's requests with an extra tagged field. The field is ignored unless the sender is a node of the cluster.
//
// A position that is too high would delete unread records, so the coordinator checks the commits of named groups
// (queueguard.go, logend.go, truncation.go).
//
// # Mirrors
//
// A mirror copies topics, and the positions of their groups, from a source cluster. In identifiers the mirror is the
// "copier", and a mirrored topic is a "copy". config.Topic.CopiedBy has the mirror's name.
//
// The mirror lists the local positions in its topics with a [Listing], and changes them with a [Copy]. Both are Kafka's
// requests with an extra tagged field. The coordinator decides whether the source's position replaces the stored one, and
// therefore remembers which positions came from the mirror. A committed offset has a tagged field for that, and a share
// group stores the start offsets that were copied (copyshare.go).
//
// # Exclusive groups
//
// With the group config exclusive, the oldest member of a classic, consumer or share group gets every partition. The
// others are standbys, whose commits are refused (exclusive.go, exclusiveclassic.go). The order of the members is in the
// records, so a failover keeps it. Heartbeats notice a change of the config.
//
// # Transactions
//
// TxnOffsetCommit first has the transaction coordinator confirm that the group's partition is part of the transaction
// (verification.go), and then writes the offsets in a transactional batch. They are pending (pendingoffsets.go) until
// WriteMarker has written the transaction's marker. A tombstone deletes the pending offsets of its key too, so deleting
// an offset, a group or a topic needs no marker.
//
// # Limits
//
// The coordinator limits the number of groups and their memory, and each user gets a portion of both limits (memory.go,
// size.go). A group is charged to its owner, the user who last made it grow. A record of Millrace's own names the owner
// (owner.go), so the charges survive a failover. These limits never refuse a request that adds nothing. Loading a shard
// keeps every group, even beyond the limits.
//
// # Invariants
//
//   - A transactional batch is written only if no marker that can end its transaction was queued since the verification
//     began. Every pending offset therefore gets a marker.
//   - Of two commits for one partition, the later record in the log wins, whether or not they are transactional.
//   - A generation number is never used twice in the life of a group.
//   - A commit is answered, and visible to OffsetFetch, only once its record is written. Offsets change in log order.
//   - An OffsetFetch is answered after the commits that preceded it.
//   - An OffsetFetch never returns an offset older than one that any coordinator had acknowledged when the request arrived.
//     If the partition has other replicas, the broker must first prove with a write that it is still the coordinator
//     (coordinator.Shard.Confirm). OffsetFetch is therefore unavailable below min.insync.replicas, unlike in Kafka.
//   - A failover causes no rebalance: the members of a loaded group get a full session timeout.
//   - A member of a consumer group gets a partition only after its previous owner has given it up or been removed.
//   - A classic group sends a member ID to a client, or accepts it from one, only while it is that of a member or a
//     pending member. Pending members are limited in number and last for one session timeout.
//   - A group is served only from its own partition.
//   - Every request gets exactly one reply.
//
// # Goroutines
//
// Any goroutine may call the request handlers. Handlers that wait for a write take a reply function. A client's request
// about a queue can block, without a lock, while the partition's leader is asked.
//
// One goroutine expires offsets, and the coordinator.Runtime has goroutines of its own. A consumer group starts a goroutine
// to match its regular expressions against the topics. Close stops them all.
package group
