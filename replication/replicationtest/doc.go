// Package replicationtest simulates clusters that run the real state machines of packages isr and election. A run uses
// one goroutine and simulated time, and depends only on its seed.
//
//	make test SUITE=simulate                             10,000 seeds
//	make test SUITE=simulate ARGS="-seed 42 -seeds 1"    one seed, with a trace
//	make test SUITE=explore                              every state of some small scopes
//
// The seed selects the number of brokers and replicas, min.insync.replicas, the durability and the kinds of fault. For
// ten seconds, producers write to every broker that believes it is the leader, while messages are lost, delayed and
// repeated, links are cut, brokers crash, pause and shut down, all nodes lose power, and disks stall, fill up, fail, or are
// wiped or rolled back (faults.go). Reassignments start, are replaced and are cancelled (reassign.go). Records become
// corrupt, on any number of replicas (corruption.go). In the liveness phase, some brokers and links then fail for good
// while the other faults end (liveness.go). Finally all faults end. Faults that destroy records stay within what the
// protocol promises to survive, except in half of the runs with unclean elections. Those skip the first five of these properties.
// In the others, an unclean election withdraws only the promises that were made before it.
//
//   - No record that was acknowledged at the high watermark is lost.
//   - No record that a consumer has read, from any replica, vanishes or changes.
//   - Every replica that can lead recognizes the retry of a committed record, also of a deleted one.
//   - The latest offset does not go back, in the same or a later leader epoch.
//   - Every member of the ISR and ELR has the newest committed record.
//   - A reassignment takes away no leader, and ends with the minimum ISR.
//   - Despite lasting faults, a partition with enough healthy and connected replicas commits records under one leader.
//   - A replaced leader neither accepts clients nor keeps them waiting.
//   - After the faults, the cluster commits records again without help, reassignments end, and the ISRs become full.
//   - The replicas end intact, with the same records, keys and epochs, and removed ones are deleted.
//   - An idle cluster causes no actions and no metadata records.
//
// In a quarter of the runs the leaders upload to a remote store, and delete only what that has (tier.go). A leader's log must then
// continue the store, even after an unclean election. In another quarter they delete each record once it is committed, as a queue
// does, and in a third quarter every replica compacts its log.
//
// The logs are in memory, with one record per batch and no tombstones. The metadata quorum is not simulated: a decision
// is committed at once, and reaches each broker late. There is no flow control.
//
// The exhaustive check (explore_test.go) runs the same cluster with the same checks, but tries every step instead of drawing one.
// exhaustive_test.go lists its scopes.
//
// The transcripts in testdata run the same cluster without randomness. Run the tests with -update to rewrite their output.
//
// Different runs share nothing, and may use different goroutines.
package replicationtest
