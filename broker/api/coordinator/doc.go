// Package coordinator holds the code shared by the coordinators of groups, transactions and share groups: mapping a key
// to a partition of an internal topic, loading and unloading that partition as its leadership moves, writing records to
// it, and timers.
//
// A coordinator has no store other than its partition. Its state therefore moves with the partition's leadership, and
// Apache Kafka's tools can read it.
//
// A coordinator supplies a [StateMachine]. A [Runtime] keeps one machine and one [Shard] for each partition. A request
// handler locks the shard, checks Shard.Ready, and changes the machine's state with Shard.Append.
//
// Shard.LockFor makes users take turns at a shard.
//
// # States of a shard
//
//	any state      -> NotLeader       the leadership ends
//	any state      -> AwaitingCommit  a leadership begins
//	AwaitingCommit -> Loading         the high watermark has reached the log end offset
//	Loading        -> Active          all records are replayed
//	Active         -> AwaitingCommit  the outcome of a write is unknown
//	Loading        -> Failed          the partition cannot be read; also from AwaitingCommit
//	Failed         -> AwaitingCommit  the backoff has passed
//
// Clients get NOT_COORDINATOR in NotLeader and Failed, and COORDINATOR_LOAD_IN_PROGRESS in the other inactive states.
//
// # Invariants
//
//   - A key maps to the same partition as in Kafka (PartitionFor).
//   - A state change is committed before any client learns of it.
//   - An active machine has seen the whole log, and nothing above the high watermark is ever replayed. A new leader
//     therefore has every write that its predecessors acknowledged.
//   - A write is accepted only in the leader epoch in which the machine was loaded.
//   - The metadata of a new leader has every topic that the records name, unless that topic has been deleted.
//   - The machine never differs from the log for long: after a write that failed but may still be committed, nothing
//     more is written and the partition is loaded again.
//   - A leader that was replaced without knowing it can commit nothing. A read that must not be stale waits for
//     Shard.Confirm, which is a write.
//   - One Writer appends to a partition, with one round of batches in flight at a time. Records and markers that
//     arrive meanwhile form the next round (group commit). Callbacks run in log order.
//   - Load delivers committed records in the order in which they took effect. Transactional records take effect at
//     their commit marker, and aborted records are never delivered. A [TransactionalMachine] also gets the records of
//     the transactions that are still open.
//
// Records are written in uncompressed v2 batches. They are small, and a batch's size is then known exactly, so a batch
// never turns out to be too large for the log.
//
// # Goroutines
//
// A Runtime has one goroutine for timers, one for leadership changes and a few that load partitions. Any goroutine may
// lock a Shard or call a Writer, and nothing blocks under their locks. A Shard calls Topics and Partition.CheckLeader
// under its lock, so those must not call back; Runtime.LeadershipChanged is safe anywhere. Load blocks on the disk and
// must not run on an event loop.
package coordinator
