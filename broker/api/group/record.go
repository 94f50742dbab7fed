package group

import (
	"encoding/binary"
	"fmt"
	"math"

	"millrace/broker/api/coordinator"
	"millrace/net/wire"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file encodes and decodes the records of __consumer_offsets for committed offsets and classic groups, in Kafka's
// format. decodeKey also recognizes the keys of all other records.

// Versions of the keys and values of __consumer_offsets. Key versions 0 and 1 are offset commits, and version 2 is
// group metadata. Higher key versions belong to the heartbeat protocols (heartbeatrecord.go).
const (
	offsetKeyVersion = 1
	groupKeyVersion  = 2

	// The versions that are written.
	groupValueVersion         = 3
	offsetValueVersion        = 3 // without a topic id
	offsetValueTopicIDVersion = 4

	// The highest versions that can be read.
	maxOffsetValueVersion = 4
	maxGroupValueVersion  = 4
)

// maxString is the maximum length of a string in these records, in bytes. Flexible request versions can carry longer
// strings.
const maxString = math.MaxInt16

// offsetRecord returns the record for one committed offset. Millrace adds two tagged fields: a flag for an offset that a mirror
// has copied, and the lineage, which says to which leader's log the offset refers (truncation.go). Only the version with a
// topic ID has tagged fields, so the other versions drop them.
func offsetRecord(group, topic string, partition int32, o offset) coordinator.Record {
	v := kmsg.OffsetCommitValue{Version: offsetValueVersion}
	if o.topicID != ([16]byte{}) {
		v.Version = offsetValueTopicIDVersion
		v.TopicID = o.topicID
	}
	if o.copied {
		v.UnknownTags.Set(copyTag, []byte{1})
	}
	o.lineage.store(&v.UnknownTags)
	if o.expireMs >= 0 {
		v.Version = 1 // the only version with an expiry timestamp
		v.ExpireTimestamp = o.expireMs
	}
	v.Offset = o.offset
	v.LeaderEpoch = o.leaderEpoch
	v.Metadata = o.metadata
	v.CommitTimestamp = o.commitMs
	return coordinator.Record{Key: offsetKey(group, topic, partition), Value: v.AppendTo(nil)}
}

// offsetTombstone returns the record that deletes a committed offset.
func offsetTombstone(group, topic string, partition int32) coordinator.Record {
	return coordinator.Record{Key: offsetKey(group, topic, partition)}
}

func offsetKey(group, topic string, partition int32) []byte {
	k := kmsg.OffsetCommitKey{Version: offsetKeyVersion, Group: group, Topic: topic, Partition: partition}
	return k.AppendTo(nil)
}

// groupRecord returns the metadata record for the group's current state. If assignments is not nil, it replaces the
// members' assignments. While the group waits for the leader's assignments, the record has a null leader. That marks a
// rebalance in progress.
func (g *classicGroup) groupRecord(assignments map[string][]byte) coordinator.Record {
	v := kmsg.NewGroupMetadataValue()
	v.Version = groupValueVersion
	v.ProtocolType = g.protocolType
	v.Generation = g.generation
	v.CurrentStateTimestamp = g.stateSinceMs
	if g.protocol != "" {
		v.Protocol = &g.protocol
	}
	hasSettledLeader := g.leader != "" && g.state != CompletingRebalance
	endsRebalance := assignments != nil // assignments come from the leader's SyncGroup
	if hasSettledLeader || endsRebalance {
		v.Leader = &g.leader
	}
	for _, m := range g.membersInJoinOrder() {
		x := kmsg.NewGroupMetadataValueMember()
		x.MemberID, x.InstanceID = m.id, m.instance
		x.ClientID, x.ClientHost = m.clientID, m.clientHost
		x.SessionTimeoutMillis, x.RebalanceTimeoutMillis = m.sessionMs, m.rebalanceMs
		x.Subscription = m.metadata(g.protocol)
		x.Assignment = m.assignment
		if assignments != nil {
			x.Assignment = assignments[m.id]
		}
		if m.standby {
			x.Assignment = storedStandby // a placeholder by which a load recognizes a standby of an exclusive group
		}
		v.Members = append(v.Members, x)
	}
	return coordinator.Record{Key: groupKey(g.id), Value: v.AppendTo(nil)}
}

// groupTombstone returns the record that deletes a group.
func groupTombstone(group string) coordinator.Record {
	return coordinator.Record{Key: groupKey(group)}
}

func groupKey(group string) []byte {
	k := kmsg.GroupMetadataKey{Version: groupKeyVersion, Group: group}
	return k.AppendTo(nil)
}

// keyVersion returns the version with which a key begins. A value begins in the same way, so it is used for values too.
func keyVersion(key []byte) (int16, error) {
	if len(key) < 2 {
		return 0, fmt.Errorf("record key is too short: %d bytes", len(key))
	}
	return int16(binary.BigEndian.Uint16(key)), nil
}

// recordKind is the kind of a record in __consumer_offsets.
type recordKind int8

const (
	otherKind     recordKind = iota // a record that this version does not know
	offsetKind                      // an offset commit
	groupKind                       // metadata of a classic group
	heartbeatKind                   // a record of a heartbeat protocol
	ownerKind                       // the owner of a group
)

// recordKey is a decoded record key.
type recordKey struct {
	kind           recordKind
	group          string // not set for otherKind
	topicPartition        // set for offsetKind only

	// These fields are set for heartbeatKind only.
	groupType Type
	part      recordPart
	name      string // a member ID or a regular expression, if the part has one
}

// decodeKey decodes a record key of any version. An unknown version is not an error, and yields otherKind.
func decodeKey(key []byte) (recordKey, error) {
	version, err := keyVersion(key)
	if err != nil {
		return recordKey{}, err
	}
	switch {
	case version < 0:
		return recordKey{kind: otherKind}, nil
	case version == ownerKeyVersion:
		return decodeOwnerKey(key[2:])
	case version > groupKeyVersion:
		return decodeHeartbeatKey(version, key[2:])
	case version == groupKeyVersion:
		var k kmsg.GroupMetadataKey
		if err := k.ReadFrom(key); err != nil {
			return recordKey{}, fmt.Errorf("decode group metadata key: %w", err)
		}
		return recordKey{kind: groupKind, group: k.Group}, nil
	}
	var k kmsg.OffsetCommitKey
	if err := k.ReadFrom(key); err != nil {
		return recordKey{}, fmt.Errorf("decode offset commit key: %w", err)
	}
	return recordKey{kind: offsetKind, group: k.Group, topicPartition: topicPartition{k.Topic, k.Partition}}, nil
}

// decodeOffset decodes the value of an offset commit record of any version.
func decodeOffset(value []byte) (offset, error) {
	v := kmsg.OffsetCommitValue{LeaderEpoch: -1, ExpireTimestamp: -1} // for the versions that lack these fields
	ver, err := keyVersion(value)
	if err != nil || ver < 0 || ver > maxOffsetValueVersion {
		return offset{}, fmt.Errorf("decode offset commit value: unsupported version %d", ver)
	}
	if err := v.ReadFrom(value); err != nil {
		return offset{}, fmt.Errorf("decode offset commit value: %w", err)
	}
	return offset{offset: v.Offset, leaderEpoch: v.LeaderEpoch, lineage: lineageOf(&v.UnknownTags), metadata: v.Metadata,
		commitMs: v.CommitTimestamp, expireMs: v.ExpireTimestamp, topicID: v.TopicID,
		copied: wire.TaggedField(&v.UnknownTags, copyTag) != nil}, nil
}

// decodeGroup decodes the value of a group metadata record of any version.
func decodeGroup(value []byte) (*kmsg.GroupMetadataValue, error) {
	ver, err := keyVersion(value)
	if err != nil || ver < 0 || ver > maxGroupValueVersion {
		return nil, fmt.Errorf("decode group metadata value: unsupported version %d", ver)
	}
	v := kmsg.NewGroupMetadataValue()
	if err := v.ReadFrom(value); err != nil {
		return nil, fmt.Errorf("decode group metadata value: %w", err)
	}
	return &v, nil
}
