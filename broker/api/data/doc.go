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
// If a Produce or Fetch request fails because the leader has changed, the response names the new leader (leaderhint.go). A
// fetch that waits for data is answered as soon as this broker's role changes in one of its partitions.
//
// # Fetch sessions
//
// A session owns a fetchSet, which has one entry for each partition (fetchset.go). An incremental fetch reads only the active
// entries. An entry becomes idle when the client has all its records and knows its offsets. It becomes active when a request
// names it, when its replication.Trigger reports a change of the partition, or when the fetchConditions change, as with new
// metadata. A fetch without a session has a fetchSet of its own, in which all entries stay active.
//
// The lock order is sessionCache.mu, session.mu, a partition's lock, fetchSet.mu.
//
// # Transactions
//
// Produce asks the transaction coordinator before a batch opens a transaction in a partition (producetxn.go). The
// coordinator ends it with a marker (writetxnmarkers.go). A read_committed Fetch or ListOffsets sees only the offsets
// below the last stable offset.
//
// # Hidden records
//
// Two kinds of topic hide records from consumers, by means of a [Filter]. A queue hides its delayed and expired messages. A
// view is a read-only topic that shows the records of a source topic, except those that the view's filter excludes.
//
// Fetch searches for the visible records off the event loop (fetchvisible.go). The same search leaves out empty batches. It also
// leaves out the markers that are written when a backup is restored, or when a mirror (a copy of another cluster's topic) is
// promoted. If only hidden records remain, the client gets a batch that moves its position past them (fetchempty.go).
//
// Fetch, ListOffsets and OffsetForLeaderEpoch answer for a view from the partitions of its source.
//
// # Dead letters
//
// A dead letter is a copy of a record that a share group has failed to process. The leader of the share partition writes it to
// the dead-letter topic with a Produce request between brokers (brokerproduce.go). Audit events take the same path.
//
// # Goroutines
//
// Produce and Fetch start on the connection's event loop and never block there. A Produce request that has to wait
// continues on the connection's goroutine, and is answered by whichever goroutine delivers its last acknowledgement. A
// Fetch that needs the disk continues on a goroutine of its own, which is called a cold read. A Fetch that waits for data is
// parked, and resumes on its event loop. All other handlers run on the connection's goroutine and may wait for the disk or for
// followers.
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
