// Package founding decides whether a controller without metadata founds a cluster, joins one or waits, when all it has
// is the addresses in controller.quorum.bootstrap.servers. It has no goroutine, clock or I/O; cluster.Candidacy runs it.
//
// # Protocol
//
// A [Candidate] asks every listed address, round after round. A member of a cluster answers as such, and the Candidate
// joins that cluster. Any other controller answers with a [Statement]. A random process ID in it tells the Candidate
// which addresses lead to itself, and which lead to one node under two names.
//
//  1. When all addresses have answered and nothing speaks against a new cluster, the Candidate states the voters that it
//     has found behind them.
//  2. When all those voters state the same node IDs, and their addresses for this node lead to this process, the
//     Candidate decides to found the cluster.
//  3. The caller stores the voters, and from then on acts as if they were in controller.quorum.voters, also after a crash.
//     It keeps stating them until the quorum exists, so that the slower nodes decide too.
//
// The quorum is then founded like one with a static list, which again needs every voter to be without one.
//
// # Formatted voters
//
// If Kafka's format step has written first voters to the log dirs, their addresses take the place of the list. The bootstrap
// servers are still asked, and a cluster among them is joined, but one that does not answer delays nothing. If one of them
// is about to found a cluster with other voters, the list decides after all.
//
// # Invariants
//
//   - A node is a founder only with nodes whose lists lead to the same set. Each node has one list, so two sets of
//     founders that differ have no node in common.
//   - A first voter that does not answer is never left out. A majority would not do: two wiped founders out of three
//     would found a second cluster.
//   - A node that has heard of a cluster states no voters until each member of which it has heard is known to be gone.
//     This holds back founders that were all wiped while other members live on.
//   - A node founds a cluster alone only under a name of its own. A load balancer could lead each node to itself.
package founding
