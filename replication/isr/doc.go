// Package isr is the replication protocol of one replica of one partition: its role, the high watermark, the in-sync
// replica set (ISR) and truncation. Package election is the controller's half.
//
// A [Replica] is a state machine. It has no goroutine, clock, disk or socket. The caller reports events and carries out
// the [Action] values that each returns:
//
//	metadata has changed                       Update
//	the log has grown, or was flushed          LogAdvanced
//	a message has arrived                      Step
//	a connection has ended                     StreamLost
//	a log operation has finished               LogOperationDone
//	corruption was found, or is repaired       SetCorruption
//	the timer has fired                        Tick
//	the broker's lease has changed (Standing)  Tick
//	the log has failed, or is being closed     Stop
//	a copy has replaced the failed log         Resume
//
// Client requests use CheckLeader, CheckAppend, HighWatermark and LatestOffset. The caller keeps the queues of waiting
// appends and their time-outs. The file replica.go in package replicationtest is a complete caller.
//
// Inside the package, an event only records facts. It ends with Replica.finish, which derives the actions that are due
// from the whole state. Testing a deadline that has not passed yet also sets the timer for it.
//
// # The protocol
//
//	follower                                           leader
//	Subscribe(log end offset, epoch of last record) ->
//	                                                <- Diverged or OutOfRange: truncate and subscribe again
//	                                                <- Frame(batches, high watermark), Frame, ...
//	Progress(stored offset), Progress, ...          ->
//
// The leader sends batches as soon as they are appended, so its flush and those of the followers overlap. A replica's
// stored offset is the offset up to which it has stored the records; the topic's [Durability] says what counts as stored. The
// high watermark is the lowest stored offset in the maximal ISR, the leader's included. The maximal ISR is the ISR that the
// controller has committed, plus the followers that the leader has proposed to add.
//
// Only the controller changes the ISR. The leader has at most one AlterPartition request under way, and learns the
// outcome from the metadata alone: a reply could be lost, and a request that timed out could still succeed.
//
// A stream is the flow of frames for one subscription. It is lost when the connection ends or the follower unsubscribes.
//
// A follower joins the ISR when it has reached both the high watermark and the start of the leader's epoch, and is not
// lagging. How long a follower that is behind may stay in the ISR depends on the other members. Below, "enough members" means
// at least min.insync.replicas, and at least two. The follower leaves at the first of these times:
//
//   - at once, if its stream is lost and enough members keep up;
//   - at once, if it reports a slow disk and enough members without a slow disk keep up. It stays out while both are true;
//   - after Timeouts.SlowFollowerTimeout, if enough members keep up;
//   - after Timeouts.LastFollowerTimeout, if min.insync.replicas is 1;
//   - after Timeouts.MaxLag.
//
// The ELR are the eligible leader replicas (KIP-966): former members of the ISR that still have every committed record.
// A log is damaged if it may have lost records. It is corrupt if it has records that it cannot read (corruption.go).
//
// A partition that is idle and fully replicated sends nothing and has no timer, except on a slow or nearly full disk.
//
// # When a leader serves
//
// A leader serves clients only while it can prove that it has no successor. Each request checks the proof again.
// Coordinators are leaders too, and follow the same rule. There are two proofs:
//
//   - The broker holds its [Lease], which the controller's answers to heartbeats renew.
//   - Every follower that could succeed the leader is still subscribed and keeps up. This proof does not count just after
//     a pause of the process, because a follower may have taken over during the pause (see [Paused]).
//
// A leader without a proof is suspended: it fails its waiting appends and refuses requests.
//
// The lease lasts longer than the broker's session at the controller. A leader that has been replaced can therefore serve
// old records for a moment. It must not tell a consumer that an offset is beyond the log end then; see [Replica.CheckLogEnd].
//
// # What the transport must do
//
// Flow control, compression, throttling and the choice of connection belong to the transport. It must:
//
//   - deliver the messages between two brokers in order, or else call StreamLost on both of them. That includes a
//     connection that has gone silent. Reordered and repeated messages cost a new subscription, but are safe;
//   - between StartSending and StopSending, send a frame whenever the log end offset, the high watermark or the log
//     start offset has changed. A new high watermark may wait for the next frame with batches, because a follower's high
//     watermark is only a lower bound;
//   - hold back a partition's next frame until the Append of the previous one is done;
//   - drop messages for partitions that the broker does not have yet. The follower repeats its subscription.
//
// # Invariants
//
//   - Every member of the committed ISR and of the ELR has stored all records below the high watermark, unless it has
//     since crashed or lost its disk. The high watermark therefore stands still while the ISR is below the minimum.
//   - A leader epoch and an offset identify one record. A restarted broker therefore never leads in an old epoch.
//   - Only after the leader has accepted its log does a follower append, report progress, or adopt the leader's high
//     watermark and log start offset. It adopts those two offsets even if it cannot append.
//   - A follower joins the ISR with an empty log only if this leader has given it its first offset and its producer state.
//   - A follower gives up records below its high watermark only in these cases: there was an unclean election, its topic
//     allows unclean elections, or it copies a damaged or compacted log again.
//   - A leader's offsets never decrease. When a topic goes back to mirroring another cluster (a failback), its replica is
//     therefore truncated before it leads (PartitionState.CutTo).
//   - With tiered storage, a leader's log agrees with the remote store and reaches at least its end (tier.go).
//   - Appends that wait when a leadership ends are failed, before any truncation.
//
// # Differences from Kafka
//
// Kafka's Fetch request both names the next offset to send and acknowledges the earlier ones. Here those are separate messages
// (Subscribe and Progress), so a follower's flush does not stop the flow of data.
//
// A follower whose log ends exactly at the leader's log start offset discards its log, unless the leader knows the epoch
// of its last record. Keeping such a log would let records that were never committed be served after a later election.
//
// An empty log has no record that shows its history, so Kafka accepts it at any offset. After an unclean election it may then
// begin above records that the leader keeps, and delete them when it leads. Here it begins again at the leader's log start offset.
//
// A follower that has reached the high watermark does not join while it is lagging. Otherwise a stalled follower would
// rejoin at once whenever its removal had taken the ISR below the minimum.
//
// With the durability Async, acks=all requires min.insync.replicas but waits only for the leader's memory. The high watermark still
// waits for the ISR, so consumers do not see records that a failover removes.
//
// # Goroutines
//
// Nothing in this package is safe for concurrent use. The caller holds one lock per Replica, during an event and until
// its actions are started or queued. A Replica calls its Log and Cluster under that lock.
package isr
