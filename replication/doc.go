// Package replication runs the replicas of one broker. It connects the protocol of package isr, which has no I/O, to
// the logs of package segment, to the connections of package stream, to the controller, and to client requests.
//
// A [Node] holds what the replicas of a broker share: the clock, the timers, the transport and the workers. A
// [Partition] is one replica. It owns the segment.Log under it; nothing else appends to that log or truncates it. A
// partition with a single replica takes the same path as any other, and needs no connection, timer or goroutine.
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
// An append, the check of the role before it and the start of its wait are one such step, so no change of the role
// can come between them. Actions that wait for the disk run without the lock: a follower's append on the transport's
// goroutine, and a truncation on the node's workers. Their end is another event.
//
// # Waiting appends
//
// Appends wait in two queues. Those with acks=all wait for the high watermark. All others, and all appends of producers
// to a topic with durability=async, wait for the leader's own log. Both queues fail when the leadership ends or is
// suspended, and the first also fails when the ISR falls below min.insync.replicas. An append that has failed may still be committed.
//
// # Repair
//
// A log becomes corrupt when a read or the scrubber finds a bad range. A follower that refuses a corrupt batch makes its
// leader scrub. The broker reports the replica, and the controller takes it out of the ISR and the ELR unless it is the
// last one in sync. A goroutine (repair.go) then reads the range from any other replica (copies.go) and overwrites the
// bad bytes. That works in any role and discards nothing, so replicas that are corrupt at different offsets repair each
// other, and a crash at any point is harmless.
//
// A follower discards the end of its log instead, and copies it from the leader again, in two cases: recovery has found
// the log damaged, or the leader's batches do not fit the range. It does so only after the leader has read and verified
// its own copy of those offsets (discard.go). If that fails, the leader has found its own corruption, and repairs it
// first, possibly from this follower.
//
// # State that batches do not carry
//
// A follower derives its producer state and its leader epochs from the batches that it appends. Deleted and compacted
// batches never reach it, so it asks the leader instead (copies.go). It asks for the producer state when it restarts
// its log, which means that it discards all records and begins at a new offset. It asks for the leader epochs when
// compaction may have removed the first records of a new epoch.
//
// # Tiered storage
//
// With tiered storage (isr.Tier), the oldest records may exist only in the remote store, so the local log may begin
// above the partition's log start offset. The methods of Partition cover both places (tier.go), while those of its Log
// cover only the local log. Replication copies only local logs. A replica never needs the remote store to follow. It
// needs the store to lead only if its log lacks tiered records that must be local (restore.go).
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
// All methods may be called from any goroutine. Open, Delete, DeleteRecords, AppendCopies, Batches, Aborted, a TimeSearch,
// a Swap, the methods named Await, and ReadFor with Block wait for the disk or for other brokers. No other method does, so event
// loops may call them. They return segment.ErrWouldBlock where they would have to wait.
//
// The target of a Trigger is called under the partition's lock, and only records the change.
// Ackers, Watchers, NodeOptions.OnLeadership and NodeOptions.Propose are called without the partition's lock, and one
// at a time for each partition, except for an Acker that TimeOutAck calls. They run on a goroutine that brought an
// event, such as the log dir's writer or an event loop, so they must not block. They may call the partition.
//
// The lock order is logChanges.startMu, logChanges.endMu, Partition.mu, and then the locks of the log, the transport,
// the timers, the workers and the clock. The first two are held across disk I/O, so event loops never take them.
// Node.mu is a leaf.
package replication
