// Package meta owns the metadata log, and the cluster's state as an immutable image built from that log.
//
// # The image
//
// An Image never changes after it is published through an atomic pointer. A handler loads it once per request and reads
// it without a lock. Successive images share everything that did not change: their maps are split into copy-on-write
// shards, so the cost of a commit depends on the topics it changes and not on the total number of topics.
//
// # The log
//
// The metadata log is an ordinary log named __cluster_metadata-0. It uses Kafka's metadata record formats, so
// kafka-dump-log --cluster-metadata-decoder can read it. A record value is three unsigned varints and a message:
//
//	frame version (1) | API key | version | flexible message
//
// The log is the only source of truth about topics. A partition directory never makes a topic exist.
//
// The log is not compacted. Its offsets are contiguous from 0, or from a snapshot if Kafka has deleted the start.
// Replay checks the offsets, the CRC of each batch, and each record. Any mismatch is a CorruptionError with the file
// and position. A corrupt log prevents the node from starting; it never results in missing topics.
//
// # Commits
//
// Store.Commit runs one commit at a time, in these steps:
//
//  1. The caller's function builds changes from the current image.
//  2. The changes are validated by applying them to a draft of the next image.
//  3. They are appended to the log, and Commit waits until they are on disk.
//  4. The new image is published.
//  5. The subscribers are called, in order.
//
// A commit is normally one batch, which its CRC makes atomic. A larger commit is several batches between a
// BeginTransaction and an EndTransaction record. Replay ignores a transaction that did not end, and the next commit
// starts with an AbortTransaction record.
//
// If the log fails in step 3, the change may or may not be on disk. The Store then keeps the old image and rejects all
// later commits.
//
// # Goroutines
//
// Open, Commit and AllocateProducerIDs block on the disk and must not run on an event loop. Any goroutine may call the
// methods of Image.
package meta
