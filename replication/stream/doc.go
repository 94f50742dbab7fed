// Package stream carries replication messages and record batches between brokers. It is the transport that package isr
// describes, and knows replicas only through the interfaces [Broker] and [Replica].
//
// Followers do not fetch, as they do in Kafka. A follower subscribes to a partition from an offset on. The leader either
// refuses the subscription (Diverged or OutOfRange), or pushes frames until the subscription ends. A frame is a message with
// the leader's offsets and zero or more record batches. The follower answers with progress reports, which say what it
// has stored.
//
// # Streams
//
// A stream joins one follower to one leader, and carries all partitions that this follower copies from it. The two
// directions between a pair of brokers are separate streams. The follower dials when it has a subscription to send.
//
// A stream has two connections, and ends as a whole when either fails:
//
//	tail      the follower's messages, the leader's refusals, and frames from memory for partitions that are up to date
//	catch-up  frames that come from segment files, or for partitions that are far behind
//
// The leader chooses the connection for each subscription. A subscription changes connections only after the follower
// has processed all of its frames, so they arrive in order.
//
// # Writes
//
// A system call and the wake-up of its reader cost far more than a frame. So one write carries the frames of all partitions that
// have new batches. The follower appends those that arrive together before it wakes the log dir's writer, and one write carries
// the reports for all partitions that were flushed together.
//
// Every frame carries the high watermark. If there are no new batches to send, a new high watermark gets an empty frame
// within 50 ms, or at once if consumers read from the partition's followers. A new log start offset is sent at once,
// because DeleteRecords waits for the followers.
//
// # Flow control
//
// A lane is the group of subscriptions whose replicas are in one log dir of the follower. The follower assigns each
// subscription to its lane. A replica that moves to another log dir keeps its lane until it subscribes again.
//
// On each connection every lane has a window of credit in bytes, and a goroutine that appends its frames. Sending a frame uses
// credit, and the follower returns that credit after the append. The follower can therefore keep reading from the socket, and
// a hung disk stops only its own lane.
//
// The leader starts a frame whenever the lane has any credit left, so a batch that is larger than the window gets
// through. Lanes take turns, and so do the partitions in a lane. The leader holds slabs, the buffers in which a log
// keeps its recent batches, only while it writes them.
//
// A [Memory] bounds the frames that wait for one log dir. The follower divides that bound among its leaders, so more leaders
// mean smaller windows. The bound can still be reached, because a frame may exceed its window and more leaders may join later.
// The connection's reader then waits for memory. Only in that case does one lane hold up the others of its connection.
//
// # Throttles
//
// Before each catch-up frame the leader asks the replica for a [Throttle]. A subscription that must wait gives up its
// turn and holds no credit, so it delays no other one. Frames on the tail connection are never throttled.
//
// # Format
//
// A connection carries records. Each is a type byte, a length byte and that many bytes of fields, mostly varints. The
// batches of a frame follow its record. The file record.go lists the types. These records are not Kafka's records, which
// this package sees only as whole batches.
//
// # Failure detection
//
// An idle connection carries a keep-alive of two bytes every 500 ms. A stream ends after 2 s of silence, or when a
// write has made no progress for 5 s. Both limits are counted in ticks of a timer instead of being read from the clock, so
// a pause of this process does not count.
//
// # Compression
//
// A frame is compressed as a whole, unless the producer has compressed most of it. With the codec "auto", the leader compresses
// while the network is the bottleneck; see autocodec.go.
//
// # Goroutines and locks
//
// A stream has one goroutine that supervises it, and a reader and a writer for each connection. The leader reads each
// catch-up frame on a goroutine of its own, and the credit bounds their number.
//
// The follower's reader appends a small frame itself, if the lane is idle. It never waits for the log: if the append
// would block, another goroutine finishes it.
//
// Transport.Send, Transport.StartSending and the methods of Sender may be called on event loops under a replica's lock.
// The locks that they take are never held during I/O or during a call of a Broker or Replica.
package stream
