package group

import (
	"fmt"

	"millrace/broker/api/coordinator"

	"github.com/twmb/franz-go/pkg/kbin"
)

// This file maps consumer, share and streams groups, the groups of the heartbeat protocols, to Kafka's records in
// __consumer_offsets. A group is stored in parts, with one record for each. A change marks the parts that it affects, and
// the next flush (changes.go) encodes and writes only those. The key of a record is
//
//	version int16 | group ID | member ID or regular expression (only if the part belongs to one)
//
// Despite its name, the version is a record type: it identifies the protocol and the part. Each protocol encodes its own
// values (heartbeatRules).

// recordPart is the part of a group that one record of a heartbeat protocol holds. Parts are bits, so that they can
// form a set.
type recordPart uint8

const (
	groupPart      recordPart = 1 << iota // the group epoch
	assignmentPart                        // the assignment epoch
	memberPart                            // a member and its subscription
	targetPart                            // the target assignment of a member
	currentPart                           // the epoch and the current assignment of a member
	regexPart                             // the topics that match a regular expression of a consumer group
	// extraPart depends on the protocol:
	//   - Share group: the partitions that have share state.
	//   - Streams group: the topology.
	//   - Consumer group: the topics, as Kafka 4.0 recorded them.
	extraPart

	// namedParts have a member ID or a regular expression in their key, after the group ID.
	namedParts = memberPart | targetPart | currentPart | regexPart
)

// heartbeatKeys is indexed by Kafka's key version, and gives the group type and the part that such a record holds. The
// entries of all other versions are zero.
var heartbeatKeys = [...]struct {
	groupType Type
	part      recordPart
}{
	3: {ConsumerType, groupPart}, 4: {ConsumerType, extraPart}, 5: {ConsumerType, memberPart},
	6: {ConsumerType, assignmentPart}, 7: {ConsumerType, targetPart}, 8: {ConsumerType, currentPart},
	16: {ConsumerType, regexPart},

	10: {ShareType, memberPart}, 11: {ShareType, groupPart}, 12: {ShareType, assignmentPart},
	13: {ShareType, targetPart}, 14: {ShareType, currentPart}, 15: {ShareType, extraPart},

	17: {StreamsType, groupPart}, 19: {StreamsType, memberPart}, 20: {StreamsType, assignmentPart},
	21: {StreamsType, targetPart}, 22: {StreamsType, currentPart}, 23: {StreamsType, extraPart},
}

// decodeHeartbeatKey decodes what follows the version of a key. For an unknown version it returns the zero recordKey and no
// error, and a load skips the record.
func decodeHeartbeatKey(version int16, b []byte) (recordKey, error) {
	if int(version) >= len(heartbeatKeys) || heartbeatKeys[version].part == 0 {
		return recordKey{}, nil
	}
	r := kbin.Reader{Src: b}
	k := recordKey{kind: heartbeatKind, groupType: heartbeatKeys[version].groupType, part: heartbeatKeys[version].part, group: r.String()}
	if k.part&namedParts != 0 {
		k.name = r.String()
	}
	if err := r.Complete(); err != nil {
		return recordKey{}, fmt.Errorf("decode key of version %d: %w", version, err)
	}
	return k, nil
}

// record returns a record of the group. name is the member ID or the regular expression of a named part. A nil value makes
// the record a tombstone. Any other value must begin with the version that newValue returns.
func (g *heartbeatGroup[M]) record(part recordPart, name string, value []byte) coordinator.Record {
	version := 0 // search heartbeatKeys for the key version of this type and part
	for heartbeatKeys[version].groupType != g.groupType || heartbeatKeys[version].part != part {
		version++
	}
	const fixedBytes = 6 // the version and the lengths of two strings
	key := make([]byte, 0, fixedBytes+len(g.id)+len(name))
	key = kbin.AppendInt16(key, int16(version))
	key = kbin.AppendString(key, g.id)
	if part&namedParts != 0 {
		key = kbin.AppendString(key, name)
	}
	return coordinator.Record{Key: key, Value: value}
}

// mark notes that the groupPart or the assignmentPart has changed. The next flush encodes it.
func (g *heartbeatGroup[M]) mark(parts recordPart) {
	g.markedParts |= parts
	g.persisted = true                 // the group will have records, so it stays even without members
	if g.changes.encodeMarked == nil { // a flush calls this function and then clears it
		g.changes.encodeMarked = g.encodeMarked
	}
}

// markMember is like mark for the parts of a member.
func (g *heartbeatGroup[M]) markMember(m M, parts recordPart) {
	if m.base().markedParts == 0 {
		g.markedMembers = append(g.markedMembers, m)
	}
	m.base().markedParts |= parts
	g.mark(0) // marks no part of the group itself, but makes the next flush call encodeMarked
}

// encodeMarked returns the marked records and clears the marks. A large write may be cut short, so each record follows the
// records that it is derived from. For example, a member's target follows its subscription.
func (g *heartbeatGroup[M]) encodeMarked() (records []coordinator.Record) {
	appendMembers := func(part recordPart) {
		for _, m := range g.markedMembers {
			if b := m.base(); b.markedParts&part != 0 {
				b.markedParts &^= part
				records = append(records, g.record(part, b.id, g.rules.encode(newValue(), part, m)))
			}
		}
	}
	if g.markedParts&groupPart != 0 {
		var noMember M
		records = append(records, g.record(groupPart, "", g.rules.encode(newValue(), groupPart, noMember)))
	}
	appendMembers(memberPart)
	appendMembers(targetPart)
	if g.markedParts&assignmentPart != 0 {
		// The record has one timestamp, which serves two purposes. The time that does not apply is 0 or -1, so max picks
		// the other:
		//   - A group with members stores the time of the assignment. Its emptySinceMs is -1.
		//   - An empty group stores the time at which it became empty, for resume to restore. Its assignedAtMs is 0.
		atMs := max(g.assignedAtMs, g.emptySinceMs)
		value := appendInt64Tag(kbin.AppendInt32(newValue(), g.assignmentEpoch), atMs)
		records = append(records, g.record(assignmentPart, "", value))
	}
	appendMembers(currentPart)
	g.markedParts, g.markedMembers = 0, nil
	return records
}

// memberTombstones appends the tombstones of a member, in the order that Kafka's loader requires.
func (g *heartbeatGroup[M]) memberTombstones(records []coordinator.Record, id string) []coordinator.Record {
	return append(records, g.record(currentPart, id, nil), g.record(targetPart, id, nil), g.record(memberPart, id, nil))
}

// tombstones returns the records that delete the members and then the group from the log.
func (g *heartbeatGroup[M]) tombstones() (records []coordinator.Record) {
	for id := range g.members {
		records = g.memberTombstones(records, id)
	}
	return append(records, g.record(assignmentPart, "", nil), g.record(extraPart, "", nil), g.record(groupPart, "", nil))
}

// replay applies a record while the shard is loaded from __consumer_offsets. A nil value is a tombstone. replay ignores the
// regexPart and the extraPart. The types that embed heartbeatGroup handle those in their own replay methods.
func (g *heartbeatGroup[M]) replay(k recordKey, value []byte) error {
	m, known := g.members[k.name]
	// Only the tombstones of a known member's parts change anything here.
	if value == nil {
		switch {
		case known && k.part == memberPart:
			g.forget(m)
		case known && k.part&(targetPart|currentPart) != 0:
			g.rules.decode(nil, k.part, m) // a nil reader tells decode that the part was deleted
		}
		return nil
	}
	return readValue(value, func(r *kbin.Reader) {
		switch k.part {
		case groupPart:
			var noMember M
			g.rules.decode(r, k.part, noMember)
		case assignmentPart:
			g.assignmentEpoch = r.Int32()
			g.assignedAtMs = readTagZero(r).Int64() // 0 if the tagged field is absent
		case memberPart, targetPart, currentPart:
			if !known { // any of a member's records may come first, because compaction removes earlier ones
				m = g.add(k.name)
			}
			g.rules.decode(r, k.part, m)
		}
	})
}
