// Package quorum replicates the metadata log with Raft (go.etcd.io/raft/v3). It owns __cluster_metadata-0, its
// snapshots, the election of its leader and the set of its members. It does not interpret the records.
//
// # Use
//
// A broker calls [Open] with a log dir, a [StateMachine] and a [Transport], and passes the frames that arrive to
// [Node.Receive]. Every node applies the committed batches to its StateMachine. When LeaderChanged reports an active
// [Leadership], that node may build batches from its state and commit them with [Node.Propose]. A single node is a
// quorum of one and needs no Transport. Its clock stops while it has nothing to do.
//
// After a restart the StateMachine is given the snapshot and the batches that are known to be committed. It gets the rest
// once there is a leader. Until then, its state can be older than it was before the restart.
//
// A [Node] is a thin runner around a [Core], which has all the logic and no goroutine, clock or I/O. A simulation steps
// Cores and uses a [Stored] as each disk. Election time-outs and raft IDs come from crypto/rand, so a simulation must
// call testing/cryptotest.SetGlobalRandom, which rules out parallel tests.
//
// A Core counts time in ticks of 20 ms. A Node normally wakes for every tick, and a leader sends ten heartbeats a second.
// The quorum is steady while it has a leader and no change is under way. A Node then wakes only four times a second, runs
// the due ticks at once, and sends fewer frames; see clock.go.
//
// # Entries and files
//
// One Raft entry is one batch, and its term is the batch's leader epoch. The Raft index is the snapshot's index plus a
// count of batches; callers see only offsets. The empty entry of a new leader is stored as a NoOpRecord, and a
// membership change as a NoOpRecord with a tagged field. Besides the segments, the log's directory holds:
//
//	millrace-quorum-state    raft ID, term, vote, commit index, and the snapshot's index, members and checksum
//	millrace-quorum-marks    on a voter, the other voters' marks (see Wiped and restored nodes); may be missing or old
//	OFFSET-EPOCH.checkpoint  the bytes of StateMachine.Snapshot, unchanged, under Kafka's name for a snapshot
//
// The snapshot's index and members are in the state file so that Kafka's tools can read a snapshot in Kafka's format.
// The latest snapshot and the entries since the one before it are also kept in memory.
//
// A log without the state file, such as one that Apache Kafka has written, is adopted: it becomes the first snapshot of a
// quorum of one, with its last epoch as the term. Open replays the log into the StateMachine, calls StateMachine.Adopt and asks
// for a snapshot. Whatever that snapshot leaves out is lost. The replay may include Kafka's own snapshot and control batches.
//
// The log of a quorum of one is adopted again if it ends in an epoch above the stored term, because Apache Kafka has then
// led it in between.
//
// The log and the state file may use the log dir's space reserve. If a write still finds no space, there are three cases:
//
//   - A snapshot that the node has taken itself is not written, and the log that it would replace is kept.
//   - A node without other members may hold the write in memory and go on; see [Options.OnHeld].
//   - Any other write is repeated until it succeeds, and [Node.NoSpace] reports it.
//
// # Membership
//
// Every node sends a hello frame to the voters five times a second. A new quorum is founded by the configured voter with
// the lowest node ID, once all voters have told it that they belong to no quorum. The first start therefore needs every
// voter; later a majority is enough. The leader adds each node that says hello as a learner, and promotes a learner that is
// listed as a voter once it has caught up. It makes one change at a time. Nodes of another quorum, and new nodes with a
// node ID that is in use, are refused, and both sides log the reason.
//
// At first the list of voters is Config.Voters, and a new node with another list is refused. The configuration is ignored
// once the leader has recorded the list in the log. The leader does that:
//
//   - when a node without configured voters joins;
//   - if [Config.RecordVoters] is set;
//   - with each [Node.AddVoter] or [Node.RemoveVoter].
//
// The recorded list has the address and directory that each voter announces in its hello, and [Node.Members] tells the
// Transport where to connect. The list and Raft's voters change in one entry. They differ only while a listed node waits
// for its promotion, as after its disk was wiped.
//
// A node that knows no current voter is told of them with [Node.Suggest]. A node with empty storage that is configured as
// the only voter founds a quorum at once. [Recover] makes a new quorum from the log of one stopped node.
//
// # Wiped and restored nodes
//
// A raft ID consists of the node ID and a random number, and is stored on the node's disk. A node whose disk was wiped therefore
// has a new raft ID, and ignores messages for the old one. The leader removes the old ID when that ID has been silent for a
// second, and the node joins like any other. A removed ID is never added again.
//
// A node cannot tell by itself that its directory was restored from an old copy, but its peers can. A mark describes a node's
// durable term, vote and acknowledged entries. Every frame carries the sender's mark, and the highest marks that the sender has
// seen of the receiver. If such a mark is ahead of the receiver's storage, the receiver has lost state. It then takes a new
// raft ID before it handles the frame, and joins again.
//
// An idle leader appends an empty entry every ten seconds, so that an older copy has a lower mark.
//
// Voters store each other's marks within about a second. Still, a restored voter may meet only peers that never saw its latest
// mark. It then goes unnoticed, and could help to elect a leader that lacks committed entries. So after any start, a voter
// supports only a candidate that meets two conditions:
//
//   - The candidate's log is as recent as those of the other voters. If some voters are absent, this condition is
//     dropped after [Config.RestartWait].
//   - The candidate has every entry that another node has reported as committed, in a [History]. This condition has no time
//     limit.
//
// If a leader that lacks committed entries is elected nevertheless, a node that has those entries refuses the leader and stops
// with [ErrCommitsLost].
//
// Two kinds of node could commit beside the real quorum: a node restored from a copy in which it is the only voter, and
// the voters of a quorum that [Recover] has replaced. Such a node stops for good at the first frame or [History] that
// reveals the real quorum.
//
// # Invariants
//
//   - Storage gets the term and vote, then the entries. Responses and vote requests are sent only after that. The Raft
//     library would send vote requests at once. A node could then win a term, forget the term in a crash, and win it again.
//   - The commit index is stored before a membership change is applied. At a start, every membership change in the log
//     but the last counts as committed. Otherwise a node could count votes by a list that is two changes old.
//   - A batch is applied only when it is committed, and is durable on this node or held in memory for lack of disk space. All
//     nodes apply the same bytes.
//   - A node that has other members stores the commit index before it applies any batch, unless its disk is full. So it
//     never drops a batch on which it has acted, even if a voter is rolled back.
//   - A leader is active only after it has applied an entry of its own epoch.
//   - A leader whose storage has failed, or has stalled for two seconds, hands over the leadership. It cannot win an election
//     until its writes complete. A full disk counts as stalled.
//
// Frames are validated but not authenticated. The Transport must admit only nodes of the cluster.
//
// # Goroutines
//
// A Node has three goroutines: the loop, which owns the Core and calls the Transport; one that writes to storage; and one
// that calls the StateMachine. Any goroutine may call a Node, except that Transport.Send must not call it at all, and the
// StateMachine must not call Close or a method that waits for a commit.
package quorum
