package group

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/coordinator"
	"millrace/net/fair"
)

// ownerKeyVersion marks a record of Millrace's own, which names the user whose share a group uses. Kafka and its tools
// skip records of unknown types. A tagged field would not do, because not all of a group's records can have one.
//
//	key:   version int16 | group string
//	value: see coordinator.EncodeUser
const ownerKeyVersion = 10_000

func ownerKey(group string) []byte {
	return kbin.AppendString(kbin.AppendInt16(nil, ownerKeyVersion), group)
}

func decodeOwnerKey(b []byte) (recordKey, error) {
	r := kbin.Reader{Src: b}
	k := recordKey{kind: ownerKind, group: r.String()}
	return k, r.Complete()
}

// storeOwner writes the group's owner if the log names a different one. A client without authentication is known only by its
// address. It is stored only once it holds more than 1/64 of a limit, so that an ordinary cluster without authentication writes
// exactly Kafka's records.
func (g *group) storeOwner() {
	s, owner := g.sh.svc, g.usage.bytes.User
	if owner == g.usage.storedOwner {
		return
	}
	if owner.Authenticated || s.bytes.Held(owner) > s.bytes.Size/64 || s.groups.Held(owner) > max(s.groups.Size/64, 1) {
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
			g.usage.storedOwner = previous // the next growth writes it again
		}
	})
}

func (sh *shard) replayOwner(group string, value []byte) {
	if value == nil {
		delete(sh.loadedOwners, group)
	} else {
		sh.loadedOwners[group] = coordinator.DecodeUser(value)
	}
}

// countLoaded charges the loaded groups to their owners, whatever the limits. A group without a record belongs to
// fair.Node until it grows. countLoaded deletes the records of groups that no longer exist.
func (sh *shard) countLoaded() {
	for id, g := range sh.groups {
		owner := sh.loadedOwners[id]
		delete(sh.loadedOwners, id)
		g.usage.storedOwner = owner
		sh.svc.groups.Set(&g.usage.count, fair.Holding{User: owner, Amount: 1})
		sh.svc.bytes.Set(&g.usage.bytes, fair.Holding{User: owner, Amount: g.size()})
	}
	var tombstones []coordinator.Record
	for id := range sh.loadedOwners {
		tombstones = append(tombstones, coordinator.Record{Key: ownerKey(id)})
	}
	if len(tombstones) > 0 {
		sh.Append(tombstones, func(*kerr.Error) {})
	}
	sh.loadedOwners = map[string]fair.User{}
}
