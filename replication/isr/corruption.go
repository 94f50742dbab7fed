package isr

import "time"

// Corruption says whether a log has records that it cannot read. Such a log still has the right end offset and epochs,
// so it can lead and follow. The caller has the controller take it out of the ISR, and repairs it.
type Corruption uint8

// The states of a repair.
const (
	Intact      Corruption = iota
	Patching               // the caller is replacing the corrupt records with those of other replicas
	Unpatchable            // the leader's batches cannot replace the corrupt ones, so a follower must discard its own and copy again
)

// SetCorruption tells the replica the state of its log. A follower reports no progress unless it is Intact, so that its
// leader does not propose it for the ISR.
func (r *Replica) SetCorruption(dst []Action, now time.Duration, c Corruption) []Action {
	r.begin(dst, now)
	becomesCorrupt := r.corruption == Intact && c != Intact
	if becomesCorrupt && r.role == Follower && r.follow.phase != unsubscribed {
		// The progress that was reported so far could still get the replica into the ISR. A new subscription makes the
		// leader forget it.
		r.dropSubscription()
	}
	r.corruption = c
	return r.finish()
}

// advanceRepair starts the action DiscardCorrupt if the log cannot be patched. It runs on a corrupt follower after the leader
// has accepted its subscription, which is the follower's request to be sent the log.
//
// The replica must not enter the ISR while it removes records, and two things ensure that. It has reported no progress
// in this subscription, so the leader makes no new proposal to add it. And DiscardCorrupt begins with a report to the
// controller, which raises the partition epoch and so invalidates any older proposal.
func (r *Replica) advanceRepair() {
	if r.corruption == Unpatchable && r.operation == noOperation {
		r.sendToLeader(Message{Kind: Unsubscribe})
		r.follow.phase = unsubscribed
		r.retry.due = r.now // subscribe again as soon as the operation is done
		r.startOperation(discardingCorrupt, Action{Kind: DiscardCorrupt})
	}
}
