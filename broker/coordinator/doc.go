// Package coordinator holds the code shared by the coordinators of groups, transactions and share groups: mapping a key
// to a partition of an internal topic, loading that partition, and writing records to it.
//
// A coordinator has no store other than its partition. Its state therefore moves with the partition's leadership, and
// Apache Kafka's tools can read it.
//
// # Invariants
//
//   - A key maps to the same partition as in Kafka (PartitionFor).
//   - A state change is written before any client learns of it.
//   - One Writer appends to a partition, with one batch in flight at a time. Records that arrive meanwhile form the
//     next batch (group commit). Callbacks run in log order.
//   - Load delivers committed records in the order in which they took effect. Transactional records take effect at
//     their commit marker, and aborted records are never delivered.
//
// Records are written in uncompressed v2 batches. They are small, and a batch's size is then known exactly, so a batch
// never turns out to be too large for the log.
//
// # Goroutines
//
// Any goroutine may call a Writer, which never blocks. Load blocks on the disk and must not run on an event loop.
package coordinator
