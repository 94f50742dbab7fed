// Package election makes the controller's decisions about brokers, leaders and in-sync replica sets (ISRs). Package isr
// is the replicas' half of the protocol.
//
// A [Controller] is a state machine. It has no goroutine, clock, disk or socket. Each event takes the metadata as a
// [State] and returns a [Decision], whose records correspond one to one to KRaft records. The caller commits them, and
// passes a State that includes them to the next event. If the outcome of a commit is unknown, the caller must discard
// the Controller. replicationtest.Image shows what the records mean.
//
// An event builds its Decision in a draft (controller.go). The draft shows the State as if the event's own changes to
// brokers were already applied. The event starts an edit (edit.go) for each partition that may be affected.
//
// The comments use these words:
//
//   - A replica is available if its broker is active and its log dir has not failed.
//   - To review a partition is to complete its edit: unavailable replicas leave the ISR, a missing leader is elected, and a
//     record is added if anything has changed.
//   - A term is the time for which one node is the active controller. Each term has a new Controller.
//
// The caller creates partitions itself. A new partition's ISR must consist of active brokers, and include its leader.
//
// # Brokers
//
//	Register -> Fenced <-> Active -> Stopping -> Stopped
//
// Each process registers anew and gets a higher broker epoch. It begins as fenced, unless it is a single node that
// restarts. Heartbeats make it active. A broker that is not active is in no ISR. A broker is fenced again:
//
//   - when it has been silent for the session timeout;
//   - when it refuses connections, without waiting for that timeout;
//   - when its copy of the metadata stops advancing while that of the other brokers advances.
//
// Fencing a healthy broker costs an election, but no data. Brokers that fail together are fenced together (session.go).
//
// # Elections
//
// While the ISR is below min.insync.replicas the high watermark cannot advance. A replica that leaves the ISR during that
// time therefore keeps every committed record. Such replicas are the eligible leader replicas (ELR, KIP-966). A partition
// without a leader gets:
//
//  1. the fittest member of the ISR (see Fitness below);
//  2. else a replica that is proven to have every committed record (evidence.go). The controller asks all running
//     replicas for a report on their logs. It waits up to Timeouts.CandidateWait for the reports, and for the members of
//     the ELR;
//  3. else, on request or with unclean.leader.election.enable, the longest log among all replicas.
//
// A replica leaves the ELR when it is known that it may have lost records: its log dir has failed or was replaced, its
// log is damaged, or its broker has crashed.
//
// The exception is a topic whose durability setting is "flush", so that records are on disk before they are acknowledged.
// A crash then loses no committed records, and the replica stays in the ELR. But a disk that was rolled back looks the same
// as one that lost power. A member of the ELR whose broker has crashed is therefore marked as unverified.
//
// Step 2 needs one of these sets of reports from the members of the ELR:
//
//   - the report of one member that is not unverified;
//   - the reports of max(2, min.insync.replicas) members;
//   - the reports of all members.
//
// The longest of those logs is taken to have every committed record, and is called the reference. A log cannot be the
// reference if another replica's high watermark is beyond its end. Without a reference, the partition waits for a leader.
//
// A replica outside the ELR can win step 2 only if it has stored all committed records of the reference. A higher last
// epoch is not enough, because a leader commits records of earlier epochs without writing any in its own (Figure 8 of
// the Raft paper).
//
// A running broker reports a single replica that is unusable or damaged with a [ReplicaFault].
//
// # Fitness
//
// Each heartbeat has the broker's [Condition]: its unwritable log dirs, and the brokers that it cannot reach. From
// those the controller ranks the replicas of a partition (fitness.go). Elections take the fittest, and
// [Controller.MoveLeaders] replaces a leader by a fitter one. No election, not even that of the preferred leader, moves
// a leadership to a less fit replica, so a leadership does not move back while the fault lasts.
//
// # Reassignment
//
// A reassignment adds replicas, waits for them to catch up, and then removes the old ones (KIP-455). One record adds the
// new replicas and marks those to be removed. The record that takes the last new replica into the ISR also drops the
// marked ones, and names a new leader if the old one is among them. Until then the replication factor, which limits
// min.insync.replicas, is the original one.
//
// The reassignment waits until every new replica is in the ISR. It then completes if all target replicas are in sync. If
// some are not, it completes only if the remaining ISR has at least min.insync.replicas members, and at least as many
// members as there are original replicas in sync.
//
// Cancelling is a reassignment to the original replicas. It is refused unless it can complete at once.
//
// # Cost
//
// Only the start of a term reviews every partition. A change to a broker reviews those with a replica on it, which the
// State finds with a [Filter]. A tick reviews a bounded number of pending elections, and a heartbeat none.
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
// watermark still cannot advance, and clearing the ELR could leave an offline partition without any candidate.
//
// Kafka cancels a reassignment even if that takes the ISR below the minimum. It also loses track of the original replicas
// when one reassignment replaces another.
//
// Kafka moves a member of the ELR that has crashed to LastKnownELR, and never elects it cleanly. Here an unverified member
// is in both the ELR and LastKnownELR.
//
// A partition with one replica is always led by it when it is available, because there is no other copy to wait for.
//
// A refused AlterPartition raises the partition epoch, and a broker's registration names the registration that it replaces.
// Both rules keep a delayed request from taking effect.
//
// # Limits
//
// A crash just after a topic's durability has changed to "flush" is taken to be harmless, although
// the records from before the change may not have been flushed yet.
//
// A replica that leaves an ISR which stays large enough is not eligible, even if nothing is committed afterwards. If the
// remaining members then crash, an election needs the reports of at least two of them.
//
// A replica whose broker has not crashed is trusted unless another replica's high watermark contradicts it.
//
// A new process proves that its predecessor is dead by holding the lock on one of the predecessor's log dirs. If the
// predecessor's registration lists no log dirs, the new process waits for the session timeout, unless the caller sets
// Registration.PredecessorExited.
//
// # Goroutines
//
// Nothing in this package is safe for concurrent use. One goroutine makes all decisions.
package election
