// Package replication runs the replicas of one broker. It connects the protocol of package isr, which has no I/O, to
// the logs of package segment, to the connections of package stream, to the controller, and to client requests.
//
// A [Node] holds what the replicas of a broker share: the clock, the timers, the transport and the workers. A
// [Partition] is one replica. It owns the segment.Log under it; nothing else appends to that log or truncates it. A
// partition with a single replica takes the same path as any other, and needs no connection, timer or goroutine.
//
// # Terms
//
//   - The broker's lease lets its leaders assume that they still lead. The controller's answers to heartbeats renew it.
//   - A leader is suspended while it cannot prove that it still leads. It refuses clients, but serves its followers.
//   - A log is corrupt if a range of its records cannot be read. It still knows where it ends.
//   - A log is damaged if recovery has found that it may have lost records.
//   - The ELR (eligible leader replicas, KIP-966) are the replicas outside the ISR that may still be elected.
//   - A stream is the pair of connections over which one follower copies its partitions from one leader.
//   - The scrubber rereads segments in the background to find corruption.
//
// # Events
//
// Everything that happens to a partition is an event for its isr.Replica:
//
//	Update                        the metadata has changed
//	AppendAsLeader, AppendInEpoch a producer or coordinator appends
//	AppendCopies                  a mirror appends the batches of another cluster
//	the log's OnDurable           records have reached the disk
//	the log's OnFailed, Stop      the replica ends
//	the transport                 a message has arrived, or a stream was lost
//	Node.StandingChanged          the broker has lost or regained its lease
//	the node's timers             a time that the replica asked for has come
//
// The goroutine that brings the event locks the partition, calls the replica and carries out the actions (event.go).
// For an append, it holds the lock while it checks the role, appends and queues the acknowledgement, so the role cannot
// change in between. Actions that wait for the disk run without the lock: a follower's append on the transport's
// goroutine, and a truncation on the node's workers. The completion of such an action is another event.
//
// # Waiting appends
//
// The outcome of an append goes to the caller's [Acker]. Until then the append waits in one of two queues:
//
//   - The committed queue waits for the high watermark. It has the producers' appends with acks=all, unless the topic has
//     durability=async. Transaction markers and the brokers' own batches wait here with every durability.
//   - The local queue waits for the leader's own log. It has all other appends.
//
// The appends in both queues fail when the leadership ends or is suspended. Those in the committed queue also fail when the
// ISR falls below min.insync.replicas. An append that has failed may still be committed.
//
// # Repair
//
// Corruption is found by a read or by the scrubber. A follower that receives a corrupt batch refuses it, and so makes its
// leader scrub. A corrupt replica is repaired in two steps:
//
//  1. The broker reports the replica. The controller takes it out of the ISR and the ELR, unless it is the last one in sync.
//  2. A goroutine (repair.go) reads the range from any other replica (copies.go), and overwrites the bad bytes.
//
// The second step is called a patch. It works in any role and discards nothing. Replicas that are corrupt at different
// offsets therefore repair each other, and a crash at any point is harmless.
//
// A patch does not help a follower whose log is damaged, or whose leader's batches do not fit the range. That follower
// discards the end of its log and copies it from the leader again (discard.go). The follower may have the last good copy of
// those records, so it first has the leader read and verify them. If the leader finds its own copy corrupt, the follower
// waits until the leader is repaired, possibly from this follower.
//
// # State that batches do not carry
//
// A follower derives its producer state and its leader epochs from the batches that it appends. Deleted and compacted
// batches never reach it, so it asks the leader instead (copies.go):
//
//   - for the producer state, when it restarts its log. To restart is to discard all records and begin at a new offset.
//   - for the leader epochs, when compaction may have removed the first records of a new epoch.
//
// # Tiered storage
//
// With tiered storage (isr.Tier), the oldest records may exist only in the remote store, so the local log may begin
// above the partition's log start offset. The methods of Partition cover both places (tier.go), while those of its Log
// cover only the local log. Replication copies only local logs. A replica never needs the remote store to follow. If its
// log lacks tiered records that must be local, it restores them from the store before it leads (restore.go).
//
// # Moving a log
//
// A [Swap] replaces the log of a leader or a follower with a copy in another log dir. The replica keeps its state.
//
// # Invariants
//
//	LogStartOffset <= LastStableOffset <= HighWatermark <= LogEndOffset
//
// The order holds within the result of one call to Offsets, but not across separate calls to the four getters. The
// offsets of a leader never decrease. Those of a follower decrease when its log is truncated. The last stable offset
// is the first offset of the earliest transaction without a marker below the high watermark, in either role. It advances
// only with the high watermark or the log start offset.
//
// # Goroutines and locks
//
// All methods may be called from any goroutine. These may wait for the disk, another broker or the remote store, so event
// loops must not call them:
//
//   - Open, Delete, BeginSwap and Swap.Finish
//   - AppendCopies, DeleteRecords, AdvanceLogStart and Purge
//   - Batches, Aborted, EndOffsetForEpoch, ReusedFrom, the searches of a TimeSearch, and ReadFor with Block
//   - the methods whose names begin with Await
//
// Event loops may call all other methods. An append or a read that would have to wait returns segment.ErrWouldBlock.
//
// A [Trigger] and a [Watcher] both report changes of a partition. The target of a Trigger is called under the partition's
// lock, so it must do no more than record the change.
//
// Watchers, Ackers, NodeOptions.OnLeadership and NodeOptions.Propose are called without the partition's lock, so these
// callbacks may call the partition. They must not block, because they run on a goroutine that brought an event, such as the
// log dir's writer or an event loop. The callbacks that a partition's events cause run one at a time. The exception is
// TimeOutAck, which is not an event and may call an Acker while another callback is running.
//
// The lock order is logChanges.startMu, logChanges.endMu, Partition.mu, and then the locks of the log, the transport,
// the timers, the workers and the clock. The first two are held across disk I/O, so event loops never take them.
// No other lock is taken while Node.mu is held.
package replication
