package group

import (
	"fmt"

	"millrace/broker/api/coordinator"
)

// This file rebuilds a shard's groups from its partition of __consumer_offsets. During a load, package coordinator calls
// Replay for each record in the order in which the records took effect, and then ReplayOpen. It holds the shard's lock
// for both. A nil value is a tombstone.

// Replay applies one record. It skips records of unknown kinds. It logs and skips a record that cannot be
// decoded, because failing the load would leave all groups of the partition without a coordinator for good.
func (sh *shard) Replay(key, value []byte) error {
	if err := sh.replay(key, value); err != nil {
		sh.skipUnreadable(key, err)
	}
	return nil
}

// ReplayOpen applies the records of the transactions that are still open. Their offsets become pending offsets, which take
// effect only if the transaction commits.
func (sh *shard) ReplayOpen(records []coordinator.OpenRecord) {
	for _, r := range records {
		if err := sh.replayPending(r); err != nil {
			sh.skipUnreadable(r.Key, err)
		}
	}
}

// maxUnreadableLogged bounds how many unreadable records of one partition are logged.
const maxUnreadableLogged = 10

// skipUnreadable counts a record that could not be applied, and logs it if it is among the first maxUnreadableLogged.
func (sh *shard) skipUnreadable(key []byte, err error) {
	sh.unreadableRecords++
	if sh.unreadableRecords <= maxUnreadableLogged {
		sh.svc.log.Error("skipping unreadable record in "+OffsetsTopic, "partition", sh.Index,
			"key", string(key[:min(len(key), 100)]), "err", err)
	}
}

// skipMisplaced warns, once for each load, of a record whose group ID now hashes to another partition. That happens when
// partitions are added to the offsets topic. The group's requests go to the other partition, so the record is not used.
func (sh *shard) skipMisplaced(group string) {
	sh.misplacedRecords++
	if sh.misplacedRecords == 1 {
		sh.svc.log.Warn("ignoring groups that were stored before partitions were added to "+OffsetsTopic+"; their old offsets are not used",
			"partition", sh.Index, "first_group", group)
	}
}

// replay applies one record according to the kind of its key.
func (sh *shard) replay(key, value []byte) error {
	k, err := decodeKey(key)
	if err != nil {
		return err
	}
	// A no-op record changes nothing. A coordinator writes it to confirm that it still leads (coordinator.Options.NoOp).
	isNoOp := k.kind == offsetKind && k.group == "" && k.topic == "" && value == nil
	switch {
	case k.kind == otherKind, isNoOp:
		return nil
	case k.kind == ownerKind: // names the user whose limits the group counts against
		sh.replayOwner(k.group, value)
		return nil
	case coordinator.PartitionFor(k.group, sh.Partitions) != sh.Index:
		sh.skipMisplaced(k.group)
		return nil
	case k.kind == heartbeatKind:
		return sh.replayHeartbeat(k, value)
	case k.kind == groupKind:
		return sh.replayClassic(k.group, value)
	}
	return sh.replayOffset(k, value)
}

// replayOffset applies a committed offset or its tombstone.
func (sh *shard) replayOffset(k recordKey, value []byte) error {
	if value == nil {
		if g := sh.groups[k.group]; g != nil {
			g.dropOffset(k.topic, k.partition)
			g.removeIfUnused()
		}
		return nil
	}
	o, err := decodeOffset(value)
	if err != nil {
		return err
	}
	sh.ensureGroup(k.group).setOffset(k.topic, k.partition, o)
	return nil
}

// replayPending restores one pending offset. Only offsets are written in transactions, so it ignores other records.
func (sh *shard) replayPending(r coordinator.OpenRecord) error {
	k, err := decodeKey(r.Key)
	if err != nil || k.kind != offsetKind {
		return err
	}
	if expected := coordinator.PartitionFor(k.group, sh.Partitions); expected != sh.Index {
		return fmt.Errorf("offset of an open transaction belongs in partition %d and cannot be moved", expected)
	}
	o, err := decodeOffset(r.Value)
	if err != nil {
		return err
	}
	sh.ensureGroup(k.group).addPendingOffset(k.topicPartition, pendingOffset{offset: o, producerID: r.ProducerID, superseded: r.Superseded})
	return nil
}

// replayClassic applies the metadata record of a classic group, which replaces the whole membership.
func (sh *shard) replayClassic(id string, value []byte) error {
	if value == nil {
		// If the group has since been converted to another type, the tombstone only removes the outdated classic record, and
		// the group stays.
		if g := sh.groups[id]; g != nil && g.membership.kind() == ClassicType {
			g.replayDeletion()
		}
		return nil
	}
	v, err := decodeGroup(value)
	if err != nil {
		return err
	}
	g := sh.ensureGroup(id)
	classic := newClassicGroup(g)
	classic.install(v)
	g.membership = classic
	return nil
}

// replayHeartbeat applies a record of a group that does not use the classic protocol, such as a consumer group of KIP-848.
// Such a group is stored in many records. The latest one that is not a tombstone decides the type of the group. Compaction
// can remove any earlier record, so every record must be able to create its group and its member.
func (sh *shard) replayHeartbeat(k recordKey, value []byte) error {
	g := sh.groups[k.group]
	if g == nil || g.membership.kind() != k.groupType {
		if value == nil {
			return nil // the tombstone is for a membership that the group does not have
		}
		g = sh.ensureGroup(k.group)
		g.membership = newMembership(g, k.groupType)
		g.persisted = true
	}
	if k.part == groupPart && value == nil { // the tombstone of the group's own record, not of a member's
		g.replayDeletion()
		return nil
	}
	return g.membership.(heartbeatMembership).replay(k, value)
}

// replayDeletion applies the tombstone of a group's own record. The offsets have separate tombstones.
func (g *group) replayDeletion() {
	g.membership = offsetsOnly{g}
	g.persisted = false // lets removeIfUnused remove the group, now or at the tombstone of its last offset
	g.removeIfUnused()
}
