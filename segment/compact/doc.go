// Package compact implements log compaction (cleanup.policy=compact), which keeps only the newest record of each key.
//
// One Cleaner serves all log dirs of a process. Its scheduling goroutine chooses the log with the highest dirty ratio.
// Each pass over a log runs on its own goroutine. The number of passes depends on the load:
//
//   - While compaction keeps up with the producers, up to Config.Threads passes run, with a low priority (pacer.go).
//   - When compaction falls behind, more passes run, with the normal priority (debt.go).
//
// Nothing here runs on an event loop or a log dir's writer. Package segment provides the segments to read, and swaps in
// the rewritten ones atomically.
//
// # A pass
//
//	clean                      dirty                            not cleanable
//	[ seg | seg | seg | seg ]  [ seg | seg | seg | seg | seg ]  [ seg | active )
//	                           ^ FirstDirty        ^ end
//
// Clean segments have been compacted before, and dirty ones have not.
//
// A pass first reads the dirty segments into an offset map from the hash of each key to its last offset. If the map
// fills up, the pass ends at that record, even inside a batch, and the next pass continues from there. Every pass
// advances by at least one record. The pass then rewrites all segments below its end, in groups of at most
// segment.bytes, and replaces each group with one segment.
//
// # What is kept
//
// A pass follows Apache Kafka's rules. It keeps:
//
//   - every record at or after the end of the pass, except for aborted records and expired transaction markers.
//   - the newest record of each key before the end. Records without a key and records of aborted transactions are
//     removed.
//   - a tombstone until the delete horizon of its batch. The first pass that keeps the tombstone sets the horizon to
//     delete.retention.ms later (KIP-534). Unlike in Kafka, no horizon expires while a replica is out of sync: that
//     replica would miss the tombstone and keep the deleted record.
//   - a transaction marker while any batch of the transaction remains, and then until a delete horizon of its own.
//   - the last record that consumers can read, even if it is an expired tombstone or marker. Programs that load a topic
//     into a table wait for that record. In Kafka it stays in the active segment, because a log rolls only on a write.
//   - every batch.ResetMarker, the marker at which a log forgets all its producers.
//   - at least the header of each active producer's last batch, so that its sequence number can be recovered from the
//     log. Outside transactions a producer may retry any of its last five batches, so, unlike Kafka, a pass keeps all five
//     headers.
//
// Offsets never change, and a rewritten batch keeps its base and last offset, so a consumer's position reaches the end
// of the log.
//
// Unlike Kafka, a pass also keeps at least the header of the last batch in each group of segments. There are then offset
// gaps between batches but never between segments, so recovery detects a lost segment in a compacted log too. Consumers
// are not sent these empty batches; see segment.ForConsumer.
//
// # Highly compressed logs
//
// A pass decompresses one batch at a time, through a batch.Slot, which bounds the memory that the process uses for that.
// If the decompressed records are hundreds of times their stored size, the pass ends, and the log is compacted on one
// extra thread from then on (lane.go).
//
// # Failures
//
// If a pass fails, for example on a corrupt batch, the remaining segments stay unchanged and the log counts as
// uncleanable. It is retried after a minute, then with exponential backoff, and other logs are not affected. A full
// disk ends the pass but does not make the log uncleanable.
package compact
