// Package segment stores the log of each partition on disk. It appends, reads, rolls, recovers, truncates and applies
// retention. It knows nothing about clients or other brokers, but has the operations that replication needs.
//
// A [Dir] is one log dir, usually one disk. A [Log] is one partition in it, and consists of segments.
//
// # Reading order
//
// Five files explain the write path:
//
//  1. log.go: the offsets of a log, and its parts.
//  2. log_append.go: how a batch gets its offsets and is copied to memory.
//  3. commit/doc.go: the commit pipeline, in which many logs share one write.
//  4. log_commit_steps.go: the positions of a segment, and the choice between a direct write and the journal.
//  5. checkpoint.go: flushing a log, so that its recovery point advances and the journal can be reused.
//
// # Structure
//
// The types fall into three groups: those that work without a Log, the parts of a Log, and those that exist for the length of
// one operation. Each states its invariants where it is declared.
//
//	without a Log   logFiles     the partition directory, and the entries in checkpoint files (log_files.go)
//	                segmentList  searches of the segments (segment_list.go)
//	                logRecovery  turns files into a recoveredLog, from which a Log is opened (recovery.go)
//	parts of a Log  committer    what is queued, in flight and durable; it implements commit.Log (log_commit.go)
//	                roller       new segments, and preallocation (log_roll.go)
//	                epochFile    leader-epoch-checkpoint (log_epochs.go)
//	                abortIndex   the aborted transactions (log_txn.go)
//	                retention    the holds, which keep records from being deleted; retentionRules plans a deletion,
//	                             and Log.deleteOldest carries it out (log_retention.go)
//	                integrity    what is lost or corrupt (log_damage.go)
//	                Compaction   the operations of package compact (compaction_checkpoint.go)
//	one operation   reader (log_read.go), checkpoint, truncation (log_truncate.go), deletion (log_delete.go),
//	                segmentScrub (scrub_segment.go), patch (log_repair.go), swap (compaction_swap.go)
//
// The parts share Log.mu, because an append changes most of them and should take only one lock. Most operations take
// Log.mu too, so that they can change several parts in one step. segmentScrub and patch take it only through other types.
//
// # Files
//
// Each partition has a directory TOPIC-N with Apache Kafka's files in Kafka's formats: segments (BASE.log), their
// indexes (BASE.index, BASE.timeindex, BASE.txnindex), producer snapshots (OFFSET.snapshot), leader-epoch-checkpoint and
// partition.metadata. BASE.txnsum is Millrace's checksum of a transaction index. The log dir has Kafka's meta.properties,
// checkpoint files and clean-shutdown marker, and some files that only Millrace uses:
//
//	.journal/              the commit journal, a write-ahead log that all partitions of the log dir share
//	.reserve               disk space that is released when the disk is full, so that metadata can still be written
//	.reserve-emergency     disk space that is released in small steps if another program has taken the reserve
//	.millrace_stopped      the state of all logs at the last clean shutdown, which lets a start skip recovery
//	.millrace_join         written by package broker on a node that has joined a cluster: its ID and some addresses
//	.millrace_members      likewise on a node that others have joined; see package broker/node/membership
//	.millrace_starts       a start counter; a log dir restored from an old backup has a lower one than the node
//	.millrace_clock        the node's time, to detect a jump across a restart; see package broker/base/clock
//	.millrace_kerberos     recent Kerberos logins, to refuse their replay; see package broker/security/replays
//	.millrace_replayed     how far the journal had acknowledged each log; exists only while recovering a corrupt one
//	.millrace_ends         how far each log is on disk, which shows after a crash that its end was lost (dir_ends.go)
//	.millrace_damaged      the first damaged offset of each log that may have lost records
//	.millrace_after_kafka  Kafka has used this log dir, so gaps between compacted segments are not lost files
//
// Packages broker/node/membership and broker/node/logdirs describe some rarer files.
//
// The active segment is preallocated, and its data ends where zeros begin. After a roll the old segment is sealed: it is
// truncated to its size and synced with its indexes, and is never written again.
//
// # The write path
//
//  1. Append checks the producer's sequence, assigns offsets and copies the batch into a slab, a buffer from the log
//     dir's memory pool. It then queues the log for the writer.
//  2. The writer makes the new bytes durable with group commit. A log with many new bytes gets a synchronous write to
//     its own segment. Logs with few new bytes share one synchronous write to the journal.
//  3. When that write completes, the log's durable offset advances and OnDurable is called.
//  4. Bytes that went to the journal are later copied to their segment in large writes. This is called write-back.
//  5. A checkpoint flushes the segments, advances their recovery points and frees the journal files for reuse.
//
// A segment's file therefore has these regions. The names are those of the byte positions in type segment:
//
//	0           flushed       written       durablePos       size        allocated
//	| on disk   | in the file | in the      | appended, not  | zeros     |
//	|           |             | journal     | yet durable    |           |
//
// Bytes stay in their slab until they are in the segment's file, so a read never waits for write-back.
//
// The writer is the goroutine of package commit. Under overload it delays commit groups, which slows producers down.
//
// With direct I/O, writes start and end at multiples of 4 KiB. The last, partial block is padded with zeros and written
// again by the next write. Its acknowledged bytes do not change, so a torn write cannot lose them.
//
// # The read path
//
// [Log.Read] returns references instead of copies. Recent data is returned as memory, from slabs that the pool has not
// reused yet or from the cache behind the pool (package slab). Older data is returned as ranges of segment files, which
// the caller sends with sendfile. If the log has other replicas, Read first checks the batches in those ranges. A range is
// not checked again while it stays in the page cache (log_verify.go).
//
// [ReadOptions] says what kind of reader a read serves. [Log.Batches] is for a reader that needs the bytes themselves: it copies
// the ranges and checks each batch.
//
// # Hooks
//
// The log does not import the features that are built on it. One of them is the queue, a topic that deletes its records once
// they are consumed, and that may delay messages. The features use these hooks:
//
//   - [Log.RaiseHold]: queues with delays keep retention from deleting messages that still wait.
//   - [Log.TookHidden]: queues with delays learn whether the log has got records that consumers must not see.
//   - [Log.SideFiles]: queues keep their delay index and their key indexes in the partition directory.
//   - [AppendLimit]: a queue refuses appends at queue.max.bytes.
//   - [Log.LimitRetention]: tiered storage keeps retention from deleting segments that are not uploaded yet.
//   - [Refusal]: read-only topics and mirrored topics, which are copies from another cluster, refuse producers.
//
// # Durability
//
// A record can be acknowledged once it counts as written. Transaction markers, the broker's own batches and dead letters
// count as written only when they are on disk ([Log.NeedsFlush]). For other records, the topic config "durability"
// selects a [Durability]:
//
//   - With Flush, the default, a record counts as written when it is on disk.
//   - With Async, it counts as written when it has been appended (earlyAcks).
//   - With Replicated, package replication decides whether to acknowledge it before it is on disk.
//
// All logs are written in the same way, and DurableOffset always means on disk.
//
// # Replication
//
// A leader reads whole batches in the mode ForReplica, and a follower stores them unchanged with AppendAsFollower. Replicas
// therefore have the same batches, but their own segment boundaries, and each compacts by itself (see log_padding.go).
//
// AssignLeaderEpoch changes only memory, because recovery finds the epochs in the batches above the recovery point.
// leader-epoch-checkpoint is written when a checkpoint or a seal is about to move the recovery point past a record of a new
// epoch. An epoch without records costs no I/O, and may be lost.
//
// In a compacted log the batches may not show where an epoch began. A copy of such a log therefore takes the epochs from its
// source, and writes them before the batches (AppendWithEpochs).
//
// Truncate removes the end of a log. Restart removes all of it, and begins the log again at a given offset. Both first wait for
// a checkpoint that empties the journal of the log's data. Concurrent calls share that checkpoint. The file OFFSET.restart
// makes a Restart atomic.
//
// The owner of a log, usually package replication, sets its high watermark, which bounds retention and compaction. The log dir
// writes the high watermarks to replication-offset-checkpoint every few seconds, but never above what is on disk.
//
// # Transactions
//
// The log tracks the first offset that is not stable yet (log_stable.go), and the aborted transactions (log_txn.go).
// A Read with ReadOptions.Committed returns the aborted transactions that overlap its batches. A transaction marker may use
// the disk space reserve and exceed the memory budget.
//
// # Recovery
//
// OpenDir replays the journal into the segments. OpenLog then checks every batch after the log's recovery point, and
// truncates an incomplete write at the end. It never truncates a corrupt range in the middle of a log, nor a last batch
// with a flipped bit. Such a range is logged, and reads of it return ErrCorrupt.
//
// Two terms describe a log that is not intact:
//
//   - A log is Damaged if recovery finds that it may have lost records. That normally lasts until the damaged part is
//     truncated or deleted.
//   - A log is Corrupt while it has a corrupt range, whether recovery, a read or the scrubber has found it. Patch overwrites
//     the range with another replica's batches. A sealed segment whose file cannot be opened is one such range
//     (segment_unopenable.go).
//
// # Goroutines and locks
//
// Any goroutine may call Log and Dir. The broker's network event loops each serve many connections, so they may call
// only methods that do not block: TryAppend, Read without Block, AssignLeaderEpoch,
// SetHighWatermark, AdvanceStartOffsetAsFollower and the getters. Those take Log.mu, so no goroutine calls the file
// system while it holds Log.mu of a log that is in use (see log_fileop.go).
//
// Each Dir runs these goroutines:
//
//	writer                submits and completes writes to segments and the journal
//	checkpointer          takes checkpoints
//	end recorder          stores the durable offsets in .millrace_ends
//	journal preallocator  creates journal files before they are needed
//	file worker           creates, names, extends and seals segment files
//	locator               finds the position of the log start offset in logs that have an AppendLimit
//	housekeeping          starts periodic work: time-based rolls, retention, closing idle logs, offset checkpoints
//	deleter               removes deleted files gradually
//	scrubber              rereads sealed segments to find corruption
//	stall detector        reports a disk that completes no operations
//
// The lock order is abortIndex.loadMu, segment.openMu, epochFile.mu, Log.mu, and then the locks of the writer, journal,
// slab pool and file worker. OnDurable is called with no lock held. The states of a log and of a segment are in
// log_state.go.
//
// # Many partitions
//
// A log that was never appended to has no directory. A log that has been idle for a minute holds no file descriptor,
// memory map or preallocated space, and its slabs belong to the pool. Files of older segments are opened on demand, within a limit.
//
// # Invariants
//
//   - LogStartOffset <= LogEndOffset, and DurableOffset <= LogEndOffset.
//   - Offsets rise, and a batch never spans segments. Each segment ends at the offset where the next one begins, even
//     after compaction, so a gap between two segments means that a file was lost.
//   - An offset is durable only when its batch and all earlier ones are on disk, in the segment or in the journal.
//   - A journal file is reused only after all of its data is on disk in the segments.
//   - Everything below a recovery point is on disk in the segments, and its leader epochs in leader-epoch-checkpoint.
//   - Retention deletes no record at or above the high watermark.
//   - After a failed write or flush the log dir is offline, and nothing more is acknowledged until a restart.
package segment
