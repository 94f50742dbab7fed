package group

// This file encodes the values of a consumer group's records. A recordPart says which part of the group's state a record
// holds. Each part has one of Kafka's schemas, whose order the fields follow:
//
//	groupPart    ConsumerGroupMetadata
//	memberPart   ConsumerGroupMemberMetadata
//	targetPart   ConsumerGroupTargetAssignmentMember
//	currentPart  ConsumerGroupCurrentMemberAssignment
//
// Every struct in a value ends with its tagged fields. noTags stands for none, and the helpers appendTagZero, appendInt64Tag
// and readTagZero handle the tagged field 0 (recordvalue.go).

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/replication/election"
)

// encode appends the value of one record, without its version. m is nil for the groupPart.
func (g *consumerGroup) encode(b []byte, part recordPart, m *consumerMember) []byte {
	switch part {
	case groupPart:
		return appendInt64Tag(kbin.AppendInt32(b, g.epoch), g.metadataHash)
	case memberPart:
		return m.appendMetadata(b)
	case targetPart:
		return append(appendAssignment(b, m.target), noTags)
	}
	// The remaining part is the currentPart.
	b = kbin.AppendInt32(b, m.epoch)
	b = kbin.AppendInt32(b, m.previousEpoch)
	b = kbin.AppendInt8(b, int8(m.state))
	b = appendHoldings(b, m.assigned)
	b = appendHoldings(b, m.revoking)
	return append(b, noTags)
}

// decode applies the value of one record during a load. r is nil for the tombstone of a targetPart or a currentPart.
func (g *consumerGroup) decode(r *kbin.Reader, part recordPart, m *consumerMember) {
	switch {
	case part == groupPart:
		g.epoch = r.Int32()
		g.metadataHash = readTagZero(r).Int64()
	case part == memberPart:
		g.readMetadata(r, m)
	case part == targetPart && r == nil:
		m.target = nil
	case part == targetPart:
		m.target = readAssignment(r)
	case r == nil: // the tombstone of the currentPart
		g.setHoldings(m, nil /* assigned */, nil /* revoking */)
	default: // the currentPart, which ends with the assigned and the revoking partitions
		m.epoch, m.previousEpoch = r.Int32(), r.Int32()
		m.state = memberState(r.Int8())
		assigned := readHoldings(r, m.epoch)
		revoking := readHoldings(r, m.epoch)
		g.setHoldings(m, assigned, revoking)
	}
}

// replay applies one record during a load. Only consumer groups have records for regular expressions.
func (g *consumerGroup) replay(k recordKey, value []byte) error {
	if k.part == regexPart {
		return g.replayRegex(k.name, value)
	}
	return g.heartbeatGroup.replay(k, value)
}

// appendMetadata appends the value of the memberPart. It has up to two tagged fields:
//
//   - Field 0 is a nullable struct with the session timeout and the protocols of a member that uses the classic protocol.
//     Its first byte is 0 for null, and otherwise 1.
//   - Field rankTag has the member's rank, which is its place in the order of joining. Only an exclusive group
//     (exclusive.go) uses ranks.
func (m *consumerMember) appendMetadata(b []byte) []byte {
	b = kbin.AppendCompactNullableString(b, m.instance)
	b = kbin.AppendCompactNullableString(b, m.rack)
	b = kbin.AppendCompactString(b, m.clientID)
	b = kbin.AppendCompactString(b, m.clientHost)
	b = appendArray(b, m.topics, kbin.AppendCompactString)
	b = kbin.AppendCompactString(b, m.regex)
	b = kbin.AppendInt32(b, m.rebalanceMs)
	b = kbin.AppendCompactNullableString(b, m.assignor)
	if len(m.protocols) == 0 {
		// This is not a classic member, so field 0 is null. It cannot be omitted, because Kafka reads a missing field as an
		// empty struct.
		return appendMemberTags(b, []byte{0}, m.rank)
	}
	classic := kbin.AppendInt32([]byte{1}, int32(m.classicSessionTimeout.Milliseconds()))
	classic = appendArray(classic, m.protocols, func(b []byte, p protocol) []byte {
		b = kbin.AppendCompactString(b, p.name)
		b = kbin.AppendCompactBytes(b, p.metadata)
		return append(b, noTags)
	})
	return appendMemberTags(b, append(classic, noTags), m.rank)
}

// readMetadata applies a value that appendMetadata has written.
func (g *consumerGroup) readMetadata(r *kbin.Reader, m *consumerMember) {
	const classicTag = 0
	var s subscription
	g.setInstance(m, r.CompactNullableString())
	m.rack = r.CompactNullableString()
	m.clientID, m.clientHost = r.CompactString(), r.CompactString()
	s.topics = sortedSet(readArray(r, (*kbin.Reader).CompactString))
	s.regex = orEmpty(r.CompactNullableString())
	m.rebalanceMs = r.Int32()
	s.assignor = r.CompactNullableString()
	m.classicSessionTimeout = 0
	tags := kmsg.ReadTags(r)
	m.rank = tagReader(tags, rankTag).Int64()
	if classic := tagReader(tags, classicTag); classic.Int8() > 0 { // the struct of a classic member is not null
		m.classicSessionTimeout = ms(classic.Int32())
		s.protocols = readArray(classic, func(r *kbin.Reader) protocol {
			p := protocol{r.CompactString(), bytes.Clone(r.CompactBytes())}
			kmsg.SkipTags(r)
			return p
		})
	}
	g.setSubscription(m, s)
}

// appendHoldings appends the partitions that a member holds. The encoding is an array with one struct for each topic: the
// topic ID, the partitions and, in the tagged field 0, the epoch in which the member got each partition.
func appendHoldings(b []byte, hs holdings) []byte {
	appendIndex := func(b []byte, h holding) []byte { return kbin.AppendInt32(b, h.Index) }
	appendEpoch := func(b []byte, h holding) []byte { return kbin.AppendInt32(b, h.epoch) }
	return appendArray(b, hs.byTopic(), func(b []byte, ofTopic holdings) []byte {
		b = kbin.AppendUuid(b, ofTopic[0].Topic)
		b = appendArray(b, ofTopic, appendIndex)
		return appendTagZero(b, appendArray(nil, ofTopic, appendEpoch))
	})
}

// readHoldings reads what appendHoldings has written. Older versions of Kafka wrote no epochs. Each partition then gets
// memberEpoch, or 0 if memberEpoch is negative, as it is for a static member that has left for a restart.
func readHoldings(r *kbin.Reader, memberEpoch int32) (hs holdings) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		topic := r.Uuid()
		partitions := readArray(r, (*kbin.Reader).Int32)
		epochs := readArray(readTagZero(r), (*kbin.Reader).Int32)
		for i, p := range partitions {
			h := holding{PartitionID: election.PartitionID{Topic: topic, Index: p}, epoch: max(memberEpoch, 0)}
			if len(epochs) == len(partitions) {
				h.epoch = epochs[i]
			}
			hs = append(hs, h)
		}
	}
	return hs.sorted()
}
