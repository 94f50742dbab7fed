package group

import (
	"fmt"

	"millrace/broker/api/coordinator"

	"github.com/twmb/franz-go/pkg/kbin"
)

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
	// extraPart is the state partitions of a share group, the topology of a streams group, or the topics of a consumer
	// group as Kafka 4.0 recorded them.
	extraPart

	// namedParts have a member ID or a regular expression in their key, after the group ID.
	namedParts = memberPart | targetPart | currentPart | regexPart
)

// heartbeatKeys holds the meaning of each of Kafka's key versions.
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

// decodeHeartbeatKey decodes what follows the version of a key.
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

// record returns a record of the group. A nil value makes it a tombstone. Other values begin with newValue.
func (g *heartbeatGroup[M]) record(part recordPart, name string, value []byte) coordinator.Record {
	version := 0
	for heartbeatKeys[version].groupType != g.groupType || heartbeatKeys[version].part != part {
		version++
	}
	key := kbin.AppendString(kbin.AppendInt16(make([]byte, 0, 6+len(g.id)+len(name)), int16(version)), g.id)
	if part&namedParts != 0 {
		key = kbin.AppendString(key, name)
	}
	return coordinator.Record{Key: key, Value: value}
}

// mark notes that the groupPart or the assignmentPart has changed. The next flush encodes it.
func (g *heartbeatGroup[M]) mark(parts recordPart) {
	g.marked |= parts
	g.persisted = true
	if g.changes.encode == nil {
		g.changes.encode = g.encodeMarked
	}
}

// markMember is like mark for the parts of a member.
func (g *heartbeatGroup[M]) markMember(m M, parts recordPart) {
	if m.base().marked == 0 {
		g.markedMembers = append(g.markedMembers, m)
	}
	m.base().marked |= parts
	g.mark(0)
}

// encodeMarked returns the marked records. A large write may be cut short, so each record follows the records that it is
// derived from. For example, a member's target follows its subscription.
func (g *heartbeatGroup[M]) encodeMarked() (records []coordinator.Record) {
	members := func(part recordPart) {
		for _, m := range g.markedMembers {
			if b := m.base(); b.marked&part != 0 {
				b.marked &^= part
				records = append(records, g.record(part, b.id, g.rules.encode(newValue(), part, m)))
			}
		}
	}
	if g.marked&groupPart != 0 {
		var none M
		records = append(records, g.record(groupPart, "", g.rules.encode(newValue(), groupPart, none)))
	}
	members(memberPart)
	members(targetPart)
	if g.marked&assignmentPart != 0 {
		atMs := max(g.assignedAtMs, g.emptySinceMs) // an empty group has no other use for the timestamp; see resume
		records = append(records, g.record(assignmentPart, "", appendInt64Tag(kbin.AppendInt32(newValue(), g.assignmentEpoch), atMs)))
	}
	members(currentPart)
	g.marked, g.markedMembers = 0, nil
	return records
}

// memberTombstones appends the tombstones of a member, in the order that Kafka's loader requires.
func (g *heartbeatGroup[M]) memberTombstones(records []coordinator.Record, id string) []coordinator.Record {
	return append(records, g.record(currentPart, id, nil), g.record(targetPart, id, nil), g.record(memberPart, id, nil))
}

func (g *heartbeatGroup[M]) tombstones() (records []coordinator.Record) {
	for id := range g.members {
		records = g.memberTombstones(records, id)
	}
	return append(records, g.record(assignmentPart, "", nil), g.record(extraPart, "", nil), g.record(groupPart, "", nil))
}

// replay applies a record. A protocol overrides it for its regexPart or extraPart.
func (g *heartbeatGroup[M]) replay(k recordKey, value []byte) error {
	m, known := g.members[k.name]
	if value == nil {
		switch {
		case known && k.part == memberPart:
			g.forget(m)
		case known && k.part&(targetPart|currentPart) != 0:
			g.rules.decode(nil, k.part, m)
		}
		return nil
	}
	return readValue(value, func(r *kbin.Reader) {
		switch k.part {
		case groupPart:
			var none M
			g.rules.decode(r, k.part, none)
		case assignmentPart:
			g.assignmentEpoch = r.Int32()
			g.assignedAtMs = readTag(r).Int64()
		case memberPart, targetPart, currentPart:
			if !known {
				m = g.add(k.name)
			}
			g.rules.decode(r, k.part, m)
		}
	})
}
