package defaults

import "strings"

// A Role is a kind of client.
type Role string

// The roles. Consumer includes the commits of the group's offsets.
const (
	Producer              Role = "producer"
	Consumer              Role = "consumer"
	TransactionalProducer Role = "transactional producer"
	ReadCommittedConsumer Role = "read_committed consumer"
)

// Roles lists all roles.
var Roles = []Role{Producer, Consumer, TransactionalProducer, ReadCommittedConsumer}

// RoleOf returns the role of the client that a counter of Progress belongs to.
func (w *Workload) RoleOf(counter string) Role {
	switch {
	case strings.HasPrefix(counter, w.names.events()):
		return Producer
	case strings.HasSuffix(counter, transactionsStandstill("")):
		return TransactionalProducer
	case strings.Contains(counter, w.names.transfers()):
		return ReadCommittedConsumer
	}
	return Consumer
}
