package group

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/net/server"
)

// queueNeedsWorkers returns the message for an ordinary consumer that tries to join the share group of a queue.
func queueNeedsWorkers(id string) string {
	return id + " is a queue, on which an ordinary consumer cannot work. " +
		"Use a share consumer, the HTTP API or `millrace queue work`; see docs/queues.md#workers."
}

// explainMismatch explains why c was refused as a member of the type t, if the cause is the kind of the group: the group
// uses another protocol, or a queue reserves its ID. It logs the reason, and returns r with the reason as its message. It
// returns any other refusal unchanged. A JoinGroup response has no message, so for JoinGroup the log is the only
// explanation.
func (sh *shard) explainMismatch(c server.Client, id string, t Type, r *refusal) *refusal {
	isMismatch := r.err == kerr.InconsistentGroupProtocol || r.err == kerr.GroupIDNotFound || r.err == kerr.InvalidGroupID
	if !isMismatch {
		return r
	}
	reason := *cmp.Or(r.message, &r.err.Description)
	if g := sh.groups[id]; g != nil && g.membership.kind() != t && r.message == nil {
		reason = fmt.Sprintf("The group is a %s group. %s", g.membership.kind(), reason)
	}
	if t != ShareType && sh.svc.isQueueGroup(id) {
		reason = queueNeedsWorkers(id)
	}
	if log := sh.svc.opts.LogRefusal; log != nil {
		log(c, id, reason)
	}
	return refuse(r.err, "%s", reason)
}
