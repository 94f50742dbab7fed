package group

// This file encodes the values of Kafka's ConsumerGroupMetadata, ConsumerGroupMemberMetadata,
// ConsumerGroupTargetAssignmentMember and ConsumerGroupCurrentMemberAssignment records.

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/replication/election"
)

func (g *consumerGroup) encode(b []byte, part recordPart, m *consumerMember) []byte {
	switch part {
	case groupPart:
		return appendInt64Tag(kbin.AppendInt32(b, g.epoch), g.metadataHash)
	case memberPart:
		return m.appendMetadata(b)
	case targetPart:
		return append(appendAssignment(b, m.target), noTags)
	}
	b = kbin.AppendInt8(kbin.AppendInt32(kbin.AppendInt32(b, m.epoch), m.previousEpoch), int8(m.state))
	return append(appendHoldings(appendHoldings(b, m.assigned), m.revoking), noTags)
}

func (g *consumerGroup) decode(r *kbin.Reader, part recordPart, m *consumerMember) {
	switch {
	case part == groupPart:
		g.epoch = r.Int32()
		g.metadataHash = readTag(r).Int64()
	case part == memberPart:
		g.readMetadata(r, m)
	case part == targetPart && r == nil:
		m.target = nil
	case part == targetPart:
		m.target = readAssignment(r)
	case r == nil:
		g.hold(m, nil, nil)
	default:
		m.epoch, m.previousEpoch = r.Int32(), r.Int32()
		m.state = memberState(r.Int8())
		g.hold(m, readHoldings(r, m.epoch), readHoldings(r, m.epoch))
	}
}

func (g *consumerGroup) replay(k recordKey, value []byte) error {
	if k.part == regexPart {
		return g.replayRegex(k.name, value)
	}
	return g.heartbeatGroup.replay(k, value)
}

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
		return appendMemberTags(b, []byte{0}, m.rank) // null; Kafka reads a missing tag as an empty struct
	}
	classic := kbin.AppendInt32([]byte{1}, int32(m.classicSession.Milliseconds()))
	classic = appendArray(classic, m.protocols, func(b []byte, p protocol) []byte {
		return append(kbin.AppendCompactBytes(kbin.AppendCompactString(b, p.name), p.metadata), noTags)
	})
	return appendMemberTags(b, append(classic, noTags), m.rank)
}

func (g *consumerGroup) readMetadata(r *kbin.Reader, m *consumerMember) {
	var s subscription
	g.setInstance(m, r.CompactNullableString())
	m.rack = r.CompactNullableString()
	m.clientID, m.clientHost = r.CompactString(), r.CompactString()
	s.topics = sortedSet(readArray(r, (*kbin.Reader).CompactString))
	s.regex = orEmpty(r.CompactNullableString())
	m.rebalanceMs = r.Int32()
	s.assignor = r.CompactNullableString()
	m.classicSession = 0
	tags := kmsg.ReadTags(r)
	m.rank = tagReader(tags, rankTag).Int64()
	if classic := tagReader(tags, 0); classic.Int8() > 0 {
		m.classicSession = ms(classic.Int32())
		s.protocols = readArray(classic, func(r *kbin.Reader) protocol {
			p := protocol{r.CompactString(), bytes.Clone(r.CompactBytes())}
			kmsg.SkipTags(r)
			return p
		})
	}
	g.setSubscription(m, s)
}

func appendHoldings(b []byte, hs holdings) []byte {
	return appendArray(b, hs.byTopic(), func(b []byte, run holdings) []byte {
		b = appendArray(kbin.AppendUuid(b, run[0].Topic), run, func(b []byte, h holding) []byte { return kbin.AppendInt32(b, h.Index) })
		return appendTag(b, appendArray(nil, run, func(b []byte, h holding) []byte { return kbin.AppendInt32(b, h.epoch) }))
	})
}

// readHoldings reads partitions. Older versions of Kafka wrote them without epochs, and they then get the member's.
func readHoldings(r *kbin.Reader, memberEpoch int32) (hs holdings) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		topic, partitions := r.Uuid(), readArray(r, (*kbin.Reader).Int32)
		epochs := readArray(readTag(r), (*kbin.Reader).Int32)
		for i, p := range partitions {
			h := holding{election.PartitionID{Topic: topic, Index: p}, max(memberEpoch, 0)}
			if len(epochs) == len(partitions) {
				h.epoch = epochs[i]
			}
			hs = append(hs, h)
		}
	}
	return hs.sorted()
}
