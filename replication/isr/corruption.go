package isr

import "time"

// Corruption says whether a log has records that it cannot read. Such a log still has the right end offset and epochs,
// so it can lead and follow. The caller has the controller take it out of the ISR, and repairs it.
type Corruption uint8

// The states of a repair.
const (
	Intact      Corruption = iota
	Patching               // the caller is replacing the corrupt records with those of other replicas
	Unpatchable            // the leader's batches do not fit, so a follower must discard its own and copy them again
)

// SetCorruption tells the replica the state of its log. A follower reports no progress unless it is Intact, so that its
// leader does not propose it for the ISR.
func (r *Replica) SetCorruption(dst []Action, now time.Duration, c Corruption) []Action {
	r.begin(dst, now)
	if r.corruption == Intact && c != Intact && r.role == Follower && r.follow.phase != unsubscribed {
		r.dropSubscription() // the next one makes the leader forget the progress of this one
	}
	r.corruption = c
	return r.finish()
}

// advanceRepair runs on a corrupt follower whose subscription was accepted.
//
// The leader knows of no progress by now, so it makes no new proposal to add this replica. The report with which
// DiscardCorrupt begins raises the partition epoch, which voids any older one. Only then may records be removed.
func (r *Replica) advanceRepair() {
	if r.corruption == Unpatchable && r.operation == noOperation {
		r.sendToLeader(Message{Kind: Unsubscribe})
		r.follow.phase, r.retry.due = unsubscribed, r.now
		r.startOperation(discardingCorrupt, Action{Kind: DiscardCorrupt})
	}
}
