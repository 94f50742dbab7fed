// Package meta owns the records of the metadata log, and the cluster's state as an immutable image built from them.
// Package quorum stores and replicates the log.
//
// # The image
//
// An Image never changes after it is published through an atomic pointer. A handler loads it once per request and reads
// it without a lock. Successive images share everything that did not change: their maps are split into copy-on-write
// shards, so the cost of a commit depends on the size of the topics it changes and not on the total number of topics.
//
// All nodes build the same image from the same records, except for the resolved configs. Those also depend on a node's
// properties file. A committed config that does not fit that file is left out on that node, with a warning.
//
// The image also holds the ACLs, with the index that the authorizer reads, and the SCRAM credentials, delegation tokens
// and client quotas. A role membership is an ACL of a special form.
//
// # The log
//
// The metadata log is named __cluster_metadata-0. It uses Kafka's metadata record formats, so kafka-dump-log
// --cluster-metadata-decoder can read it. A record value is three unsigned varints and a message:
//
//	frame version (1) | API key | version | flexible message
//
// The log is the only source of truth about topics. A partition directory never makes a topic exist.
//
// Replay checks the offsets, the CRC of each batch, and each record. Any mismatch is a CorruptionError with the file
// and position. A corrupt log stops the node's member of the quorum; it never results in missing topics.
//
// # Snapshots
//
// A snapshot has Kafka's format (KIP-630): a header, the records that build the image from nothing, and a footer. It
// also holds the last 10,000 deleted topics, each as a creation and a deletion; the records that Millrace does not
// use, unchanged and in order; and a transaction that has not ended. It leaves out a partition's leader recovery
// state, which Millrace does not use.
//
// A log that Apache Kafka has written is adopted as the first snapshot of a quorum of one. In that
// snapshot the other nodes are unregistered and this node is fenced. A log with replicas on other nodes is refused.
//
// # Commits
//
// Only the active controller commits. Store.Commit takes these steps:
//
//  1. The caller's function builds changes from the current image.
//  2. Image.With validates them. Commits that are waiting are built from the result, and join the same proposal.
//  3. The quorum replicates the proposal.
//  4. Every node, including this one, decodes the committed batches and makes the next image current.
//  5. Commit returns. The subscribers are called independently of that.
//
// A proposal is normally one batch, which its CRC makes atomic. A larger one is several batches between a
// BeginTransaction and an EndTransaction record. The image and its Version stand still until the transaction ends. The
// leader aborts a transaction that was left open before it builds another commit.
//
// If step 3 takes too long or lacks disk space, Commit returns ErrUncertain. The proposal remains under way, and later
// commits fail at once until it has ended.
//
// # Goroutines
//
// The quorum's goroutine applies batches. A Store has two more: the committer calls the build functions, and the
// publisher calls the subscribers. Open, Close, Commit and the Await methods block, and must not run on an event loop.
// Any goroutine may call the other methods of Store, and all methods of Image.
package meta
