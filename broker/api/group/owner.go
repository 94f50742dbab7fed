package group

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/coordinator"
	"millrace/net/fair"
)

// Each group is charged to one user, its owner, and each user gets a share of the limits on the number and the memory of
// groups. This file stores the owners in __consumer_offsets, so that the shares still hold after a failover. fair.Node,
// the zero User, stands for a group without a stored owner.

// ownerKeyVersion marks a record of Millrace's own, which names the owner of a group. Kafka and its tools
// skip records of unknown types. A tagged field would not do, because not all of a group's records can have one.
//
//	key:   version int16 | group string
//	value: see coordinator.EncodeUser
const ownerKeyVersion = 10_000

func ownerKey(group string) []byte {
	return kbin.AppendString(kbin.AppendInt16(nil, ownerKeyVersion), group)
}

// decodeOwnerKey decodes what follows the version in the key of an owner record.
func decodeOwnerKey(b []byte) (recordKey, error) {
	r := kbin.Reader{Src: b}
	k := recordKey{kind: ownerKind, group: r.String()}
	return k, r.Complete()
}

// storeOwner writes the group's owner if __consumer_offsets has a different one or none, and one of these conditions holds:
//
//   - The owner is authenticated.
//   - The owner holds more than 1/64 of the limit on memory.
//   - The owner holds more than 1/64 of the limit on groups, and more than one group.
//
// An ordinary cluster without authentication meets none of them, and so writes exactly Kafka's records.
func (g *group) storeOwner() {
	s := g.sh.svc
	owner := g.usage.bytes.User // the user to whom the group's memory is charged now
	if owner == g.usage.storedOwner {
		return
	}
	holdsMuchMemory := func() bool { return s.memoryLedger.Held(owner) > s.memoryLedger.Size/64 }
	holdsManyGroups := func() bool { return s.groupLedger.Held(owner) > max(s.groupLedger.Size/64, 1) }
	if owner.Authenticated || holdsMuchMemory() || holdsManyGroups() {
		g.writeOwner(owner)
	}
}

// writeOwner appends the owner's record, which is a tombstone for fair.Node.
func (g *group) writeOwner(owner fair.User) {
	record := coordinator.Record{Key: ownerKey(g.id)}
	previous := g.usage.storedOwner
	if owner != fair.Node {
		record.Value = coordinator.EncodeUser(owner)
	}
	g.usage.storedOwner = owner
	g.sh.Append([]coordinator.Record{record}, func(err *kerr.Error) {
		if err != nil {
			g.usage.storedOwner = previous // so that storeOwner tries again when the group next grows
		}
	})
}

// replayOwner applies an owner record while the shard loads its partition of __consumer_offsets. The group's own records may
// come later, so the owner is kept in loadedOwners until chargeLoadedGroups runs. A nil value is a tombstone.
func (sh *shard) replayOwner(group string, value []byte) {
	if value == nil {
		delete(sh.loadedOwners, group)
	} else {
		sh.loadedOwners[group] = coordinator.DecodeUser(value)
	}
}

// chargeLoadedGroups runs at the end of a load. It charges the groups to their owners, even beyond the limits. A group
// without an owner record belongs to fair.Node until it grows.
func (sh *shard) chargeLoadedGroups() {
	for id, g := range sh.groups {
		owner := sh.loadedOwners[id]
		delete(sh.loadedOwners, id)
		g.usage.storedOwner = owner
		sh.svc.groupLedger.Set(&g.usage.groupCount, fair.Holding{User: owner, Amount: 1})
		sh.svc.memoryLedger.Set(&g.usage.bytes, fair.Holding{User: owner, Amount: g.size()})
	}
	// The owner records that are left belong to groups that no longer exist. If the write of their tombstones fails, the
	// next load tries again.
	var tombstones []coordinator.Record
	for id := range sh.loadedOwners {
		tombstones = append(tombstones, coordinator.Record{Key: ownerKey(id)})
	}
	if len(tombstones) > 0 {
		sh.Append(tombstones, func(*kerr.Error) {})
	}
	sh.loadedOwners = map[string]fair.User{}
}
