// Package replication holds the state of one partition on one broker: its role, its leader epoch, its high watermark,
// and the requests that wait for the high watermark to advance.
//
// A Partition owns the segment.Log under it; nothing else appends to that log. The log can be replaced by a copy in
// another log dir (Swap). Appends wait meanwhile, and reads continue.
//
// Only the leader role with a single replica is implemented. There are no followers and no ISR, so the high watermark
// is the offset that the log reports as durable. It never decreases and is not checkpointed. All acks settings wait
// for it. No transaction can be open, so the last stable offset equals the high watermark.
//
// # Invariant
//
//	LogStartOffset <= LastStableOffset <= HighWatermark <= LogEndOffset
//
// The order holds within the result of one call to Offsets, but not across separate calls to the four getters. Builds
// with the invariants tag assert it in Offsets and whenever the log reports progress.
//
// # Goroutines
//
// All methods may be called from any goroutine. AppendAsLeader, and Read and Aborted with block set to false, run on
// event loops and never wait for the disk; they return segment.ErrWouldBlock instead. Ackers and Watchers are called
// by whichever goroutine advances the high watermark. That is usually the log dir's writer, and with durability=async
// it is the appending goroutine, so they must not block.
//
// Lock order: Partition.startMu, appendMu, roleMu, then the log's locks. waiters.mu is a leaf. startMu and the write
// side of appendMu may be held across disk I/O, so event loops never wait for them.
package replication
