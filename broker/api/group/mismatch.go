package group

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/net/server"
)

// queueRefusalMessage returns the error message for an ordinary consumer that tries to join the group of a queue. A queue is
// a topic together with a share group of the same name, so only share consumers may use that group ID.
func queueRefusalMessage(groupID string) string {
	return groupID + " is a queue, on which an ordinary consumer cannot work. " +
		"Use a share consumer, the HTTP API or `millrace queue work`; see docs/queues.md#workers."
}

// explainMismatch adds an explanation to the refusal of a client that has tried to join a group as the wrong type of member.
// That happens if the group has a type other than requestedType (classic, consumer, share or streams), or if its ID belongs
// to a queue. explainMismatch logs the explanation, and returns a refusal that has it as the message. A refusal with an
// unrelated error code is returned unchanged.
//
// A JoinGroup response has no field for a message, so for JoinGroup the explanation appears only in the log.
func (sh *shard) explainMismatch(client server.Client, groupID string, requestedType Type, r *refusal) *refusal {
	isMismatch := r.err == kerr.InconsistentGroupProtocol || r.err == kerr.GroupIDNotFound || r.err == kerr.InvalidGroupID
	if !isMismatch {
		return r
	}
	g := sh.groups[groupID]
	hasOtherType := g != nil && g.membership.kind() != requestedType
	var reason string
	switch {
	case requestedType != ShareType && sh.svc.isQueueGroup(groupID):
		reason = queueRefusalMessage(groupID)
	case r.message != nil:
		reason = *r.message
	case hasOtherType:
		reason = fmt.Sprintf("The group is a %s group. %s", g.membership.kind(), r.err.Description)
	default:
		reason = r.err.Description
	}
	if log := sh.svc.opts.LogRefusal; log != nil {
		log(client, groupID, reason)
	}
	return refuse(r.err, "%s", reason)
}
