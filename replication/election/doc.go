// Package election makes the controller's decisions about brokers, leaders and in-sync replica sets (ISRs). Package isr
// is the replicas' half of the protocol.
//
// A [Controller] is a state machine. It has no goroutine, clock, disk or socket. Each event takes the metadata as a
// [State] and returns a [Decision], whose records correspond one to one to KRaft records. The caller commits them, and
// passes a State that includes them to the next event. If the outcome of a commit is unknown, the caller must discard
// the Controller. [Image] shows what the records mean.
//
// The caller creates partitions itself. A new partition's ISR must consist of active brokers, and include its leader.
//
// # Brokers
//
//	Register -> Fenced <-> Active -> Stopping -> Stopped
//
// Each process registers anew and gets a higher broker epoch. Heartbeats make it active. It is fenced when it has been
// silent for the session timeout, or at once when its port is closed. A wrong guess costs an election, but no data.
// A broker that is not active is in no ISR. A single node that restarts is registered as active at once.
//
// # Elections
//
// While the ISR is below min.insync.replicas the high watermark stands still, so a replica that leaves then keeps every
// committed record. Such replicas are the eligible leader replicas (ELR, KIP-966). A partition without a leader gets:
//
//  1. the first replica that is in the ISR, passing over brokers that avoid leadership if there is another;
//  2. else the member of the ELR with the highest last epoch and end offset. The controller asks the members for those,
//     and waits up to Timeouts.CandidateWait for the ones that are down;
//  3. else, on request or with unclean.leader.election.enable, the best log among all replicas, chosen the same way.
//
// Only ELR members compete in step 2. Another replica may have a higher last epoch and still lack committed records,
// because a leader commits records of earlier epochs without writing any in its own (Figure 8 of the Raft paper).
//
// A replica leaves the ELR when it may have lost records: its log dir has failed or was replaced, its log is damaged,
// or its broker crashed and the durability is not flush. With flush, a cluster that loses power everywhere therefore
// recovers by itself. With the other policies, a partition whose ISR and ELR all crash needs an unclean election.
// A running broker reports a single replica that is unusable or damaged with a [ReplicaFault].
//
// # Reassignment
//
// A reassignment grows, catches up, then shrinks (KIP-455). One record adds the new replicas and marks those to be
// removed. The record that takes the last new replica into the ISR also drops the marked ones, and names a new leader if
// the old one is among them. Until then the replication factor, which limits min.insync.replicas, is the original one.
//
// The reassignment waits if the remaining ISR would be below the minimum, or if a target replica is out of sync and the
// ISR would be smaller than it is without the new replicas. Cancelling is a reassignment to the original replicas that
// is refused unless it can complete at once.
//
// # Invariants
//
//   - The leader is in the ISR, and the ISR and ELR are disjoint.
//   - The ELR is empty if the ISR has min.insync.replicas members.
//   - No record is lost if at most min.insync.replicas-1 replicas lose records before they are back in the ISR.
//
// # Differences from Kafka
//
// A change of min.insync.replicas clears the ELR only if the ISR is then large enough. In all other cases the high
// watermark still stands still, and clearing the ELR could leave an offline partition without any candidate.
//
// Kafka cancels a reassignment even if that takes the ISR below the minimum, and loses track of the original replicas when
// one is replaced.
//
// LastKnownELR is not used. All ELR members are compared, whether they crashed or not, so no crash has to be remembered.
//
// A partition with one replica is always led by it when it is available, because there is no other copy to wait for.
//
// A refused AlterPartition raises the partition epoch, and a registration names the one that it replaces. Both keep a
// delayed request from taking effect.
//
// # Limits
//
// A crash just after a topic's durability has changed to flush is taken to be harmless, although
// the records from before the change may not have been flushed yet.
//
// A replica that leaves an ISR which stays large enough is not eligible, even if nothing is committed afterwards. So
// after a power loss on all nodes, the first broker that registers may have to wait for a second one.
//
// A registration that lists no log dirs cannot be shown to be dead. Its successor waits for the session timeout,
// unless the caller sets Registration.PredecessorExited.
//
// # Goroutines
//
// Nothing in this package is safe for concurrent use. One goroutine makes all decisions.
package election
