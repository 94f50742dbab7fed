// Package transport connects a node to the voters of the metadata quorum. It owns the controller listener, the control
// connections and the search for the cluster ID. It carries quorum frames and calls, and interprets neither.
//
// # Use
//
//  1. [Probe] checks the voters' addresses and [Listen] binds the controller listener, before any log dir is opened.
//  2. A node without a cluster ID calls [Transport.FindClusterID], and writes the result to its log dirs.
//  3. The node opens its quorum with the Transport. Frames are dropped for now.
//  4. [Transport.Start] connects to the voters, and [Transport.SetVoters] follows their changes.
//
// A node that is the only voter and has no controller listener opens no socket and starts no goroutine. A node
// without a controller listener is reached through its inter-broker listener: see [Transport.Borrow] for the time before
// the broker serves that listener, and [Transport.Accept] for the time after.
//
// [Inquire] asks one question on a connection of its own, and needs neither a node ID nor the cluster ID. Before
// Start, Options.BeforeStart answers it.
//
// # Connections
//
// Every node keeps a connection to each other voter. Either end may use a connection, so a learner is answered over the
// one that it has opened. Both ends send pings when they have nothing else to send, and close a connection on which nothing
// arrives for the silence timeout. The dialing end dials again at once,
// and tells the quorum when the port is closed.
//
// After the handshake of package peer, the two ends exchange random process IDs. A second process with the node ID of a
// connected one is refused. Among two processes that claim to be one voter, the one at the voter's address wins.
//
//	greeting  process ID(16)
//	verdict   process ID(16) accepted(1)
//	chunk     lane(1) kind(1) more(1) size(2) call ID(8) payload
//
// A message travels in chunks on one of four lanes, which take turns. A large request therefore delays a quorum frame
// or a heartbeat by one chunk, apart from the bytes that are already in the socket.
//
// # Invariants
//
//   - A generated cluster ID is told to nobody before Start, by when it is on disk.
//   - A quorum frame is delivered only if its sender is the node at the other end of the connection.
//   - A call that fails with ErrNotSent has not reached the handler and never will.
//   - Connections, queued frames, message sizes and the calls in progress on each lane are bounded.
//
// The peer.Acceptor and peer.Dialer in [Options] authenticate the nodes before anything else is read. The Acceptor
// also takes Kafka clients off the controller listener.
//
// # Goroutines
//
// Each connection has a reader and a writer, and each call that is being served has a goroutine. The reader never waits
// for a handler. Any goroutine may call a Transport, but only Send does not block.
package transport
