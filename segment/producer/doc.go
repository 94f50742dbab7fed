// Package producer tracks the producers that write to one log: their sequence numbers, so that a retried batch is not
// appended twice, and their open transactions. It corresponds to Kafka's ProducerStateManager.
//
// A State has no lock of its own; the mutex of its log guards it. Replaying the log's batches rebuilds the same state,
// except that expiry depends on the clock.
//
// The rules for batches with a producer ID are:
//
//   - The last 5 batches of each producer are remembered. A batch with the same epoch and the same first and last
//     sequence as one of them is a duplicate.
//   - Any other batch must continue the sequence (0 follows 2^31-1). Gaps, partial overlaps and retries of older
//     batches are out of order.
//   - An unknown producer may start at any sequence, because its state may have expired. There are two exceptions: a
//     log that has never held a record requires sequence 0 (CheckFirst), and a batch that was refused for a transient
//     reason must be retried first (Expect).
//   - A higher epoch must start at sequence 0. A lower epoch is refused.
//   - A batch.ResetMarker makes every producer unknown. The broker appends that control batch after batches that were
//     mirrored or restored from tiered storage, because their producer IDs may come from another cluster.
//
// verification.go has the additional rules for transactions and for their markers, the control batches that commit or abort
// them. A Budget bounds the producers of all logs together.
//
// # Snapshot
//
// A snapshot is Kafka's version 1 file, big-endian, followed by a Millrace section that Kafka ignores. The CRC-32C
// covers everything after itself, including that section, just as Kafka computes it. Kafka and kafka-dump-log can
// therefore read Millrace's snapshots, and Millrace can read Kafka's. In the layout, "n x" means that the
// indented fields repeat n times.
//
//	version int16 (1) | crc uint32 | count int32 | count x
//	    producerID int64 | epoch int16 | lastSequence int32 | lastOffset int64 |
//	    offsetDelta int32 | timestamp int64 | coordinatorEpoch int32 | txnFirstOffset int64
//	"MRPS" | version int16 (1) | for each producer, in the same order
//	    lastAppendMs int64 | olderBatches int8 (0 to 4) | olderBatches x, oldest first
//	        lastSequence int32 | lastOffset int64 | offsetDelta int32 | timestamp int64
//	for each ended transaction whose marker was at or above the high watermark
//	    firstOffset int64 | markerOffset int64
//	abortsEnd int64, if the log has had transactions; see State.AbortsEnd
//
// Kafka keeps only the newest batch of each producer across a restart, and then refuses the retry of an older batch
// with OUT_OF_ORDER_SEQUENCE_NUMBER. The Millrace section keeps all five. It also stores the broker's time of the last
// append, which decides expiry. Expiry cannot use record timestamps: a producer that writes old data would expire at once.
package producer
