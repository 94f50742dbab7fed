package hostile

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/group"
)

// nodeRequestAttacks returns the attacks that send the requests of a queue's leader. From a node, those create groups outside
// any user's share, move the offsets of groups that have members, and list the moves of all groups.
func nodeRequestAttacks(d *tenantData) (attacks []attack) {
	add := func(name string, req kmsg.Request) {
		req.SetVersion(d.versions[req.Key()])
		attacks = append(attacks, sending("requests of nodes: "+name, inTurn, func() []byte { return frameOf(req, 0) }))
	}
	add("start new share groups", group.NewStartRequest(tenant+"-"+fresh, managedQueue, true))
	add("raise an offset", group.NewRaiseRequest(classicGroup, d.ids[jobsTopic], 0, math.MaxInt64, -1))
	add("ask which groups have moved", group.MoveCursor{}.Request())
	return attacks
}
