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
// group metadata. Higher key versions belong to the heartbeat protocols, which are those of consumer, share and streams
// groups (heartbeatrecord.go). The exception is ownerKeyVersion, which is Millrace's own.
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

// maxStringBytes is the maximum length of a string in these records. Flexible request versions can carry longer strings,
// so the handlers must check the length.
const maxStringBytes = math.MaxInt16

// offsetRecord returns the record for one committed offset. Millrace adds two tagged fields to Kafka's format:
//
//   - A flag for an offset that a mirror has copied from another cluster.
//   - The lineage, which says to which leader's log the offset refers (truncation.go).
//
// Only the value version with a topic ID has tagged fields, so the other versions drop both.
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
// members' assignments. While the group waits for the leader's assignments, the record has a null leader, which marks a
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
		stored := kmsg.NewGroupMetadataValueMember()
		stored.MemberID, stored.InstanceID = m.id, m.instance
		stored.ClientID, stored.ClientHost = m.clientID, m.clientHost
		stored.SessionTimeoutMillis, stored.RebalanceTimeoutMillis = m.sessionTimeoutMs, m.rebalanceTimeoutMs
		stored.Subscription = m.metadata(g.protocol)
		stored.Assignment = m.assignment
		if assignments != nil {
			stored.Assignment = assignments[m.id]
		}
		if m.standby {
			// In an exclusive group, one member gets every partition and the others are standbys. This placeholder tells the
			// next coordinator which members are the standbys.
			stored.Assignment = storedStandby
		}
		v.Members = append(v.Members, stored)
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

// leadingVersion returns the version with which the key or the value of a record begins.
func leadingVersion(keyOrValue []byte) (int16, error) {
	if len(keyOrValue) < 2 {
		return 0, fmt.Errorf("record key is too short: %d bytes", len(keyOrValue))
	}
	return int16(binary.BigEndian.Uint16(keyOrValue)), nil
}

// recordKind is the kind of a record in __consumer_offsets.
type recordKind int8

const (
	otherKind     recordKind = iota // a record that this version of Millrace does not know
	offsetKind                      // an offset commit
	groupKind                       // metadata of a classic group
	heartbeatKind                   // a record of a heartbeat protocol
	ownerKind                       // the user against whose limits a group counts (owner.go)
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
	version, err := leadingVersion(key)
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
	version, err := leadingVersion(value)
	if err != nil || version < 0 || version > maxOffsetValueVersion {
		return offset{}, fmt.Errorf("decode offset commit value: unsupported version %d", version)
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
	version, err := leadingVersion(value)
	if err != nil || version < 0 || version > maxGroupValueVersion {
		return nil, fmt.Errorf("decode group metadata value: unsupported version %d", version)
	}
	v := kmsg.NewGroupMetadataValue()
	if err := v.ReadFrom(value); err != nil {
		return nil, fmt.Errorf("decode group metadata value: %w", err)
	}
	return &v, nil
}
