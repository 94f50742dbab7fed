// Package data handles the requests that read and write partitions: Produce, Fetch, ListOffsets, DeleteRecords,
// OffsetForLeaderEpoch, DescribeProducers, AlterReplicaLogDirs and WriteTxnMarkers. The partitions themselves belong to
// package replica. errors.go is the only place where errors of the lower layers become protocol error codes. A feature adds
// its own rules for produced batches with an AppendCheck (appendcheck.go).
//
// # Roles
//
// Produce, DeleteRecords, ListOffsets and OffsetForLeaderEpoch need the leader. Fetch from version 11 on may also read
// the committed records of a follower (fetchfollower.go), and DescribeProducers asks any replica. Tools that compare
// replicas use the replica ID -2, with which Fetch and ListOffsets accept a follower in every version. A Fetch with the
// ID of a broker is refused, because followers use package replication/stream.
//
// A Produce or Fetch request that fails because the leader has changed is told the new one (leaderhint.go). A parked
// fetch is answered as soon as one of its partitions changes its role.
//
// # Fetch sessions
//
// A session owns its entries (fetchset.go), and an incremental fetch reads only the active ones. An entry becomes idle when the
// client has all its records and knows its offsets. It becomes active when a request names it, when its replication.Trigger
// fires, or when the fetchConditions change, as with new metadata. A fetch without a session has a set of its own, in which all
// entries stay active. The lock order is sessionCache.mu, session.mu, a partition's lock, fetchSet.mu.
//
// # Transactions
//
// Produce asks the transaction coordinator before a batch opens a transaction in a partition (producetxn.go). The
// coordinator ends it with a marker (writetxnmarkers.go). A read_committed Fetch or ListOffsets sees only the offsets
// below the last stable offset.
//
// # Hidden records
//
// The queue feature hides records with a [Filter]: delayed messages, expired ones, and those that a view's filter excludes.
// Fetch searches for the visible records in a cold read (fetchvisible.go). The same search leaves out empty batches, and the
// markers that the promotion of a mirror and the restore of a backup have written. If only hidden records remain, the client
// gets a batch that moves its position past them (fetchempty.go).
//
// Fetch, ListOffsets and OffsetForLeaderEpoch answer for a view from the partitions of its source.
//
// # Dead letters
//
// The leader of a share partition writes dead letters with a Produce request between brokers (brokerproduce.go).
// Audit events take the same path.
//
// # Goroutines
//
// Produce and Fetch start on the connection's event loop and never block there. A Produce request that has to wait
// continues on the connection's goroutine, and is answered by whichever goroutine delivers its last acknowledgement. A
// Fetch that needs the disk continues on a goroutine of its own, and a Fetch that waits for data is parked and resumes
// on its event loop. All other handlers run on the connection's goroutine and may wait for the disk or for followers.
//
// A request in progress is a pooled produceOp or fetchOp, which belongs to that request until the response is sent.
//
// # Hung disks
//
// Requests for one log dir must not be able to use up what requests for another dir need. A Produce request times out
// after its timeout_ms, or earlier if its log dir is stalled and request memory is short (producetimeout.go). A Fetch
// skips partitions that would need a stalled disk, and cold reads are limited for each log dir (fetchcold.go). The
// other handlers return REQUEST_TIMED_OUT instead of touching a stalled disk.
package data
