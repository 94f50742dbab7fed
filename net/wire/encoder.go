package wire

import (
	"encoding/binary"
	"slices"
)

func appendInt16(b []byte, v int16) []byte { return binary.BigEndian.AppendUint16(b, uint16(v)) }
func appendInt32(b []byte, v int32) []byte { return binary.BigEndian.AppendUint32(b, uint32(v)) }
func appendInt64(b []byte, v int64) []byte { return binary.BigEndian.AppendUint64(b, uint64(v)) }

func appendUvarint(b []byte, v uint32) []byte { return binary.AppendUvarint(b, uint64(v)) }

// appendCount appends the number of elements of an array, or the length of a byte field; -1 is null.
func appendCount(b []byte, n int, flexible bool) []byte {
	if flexible {
		return appendUvarint(b, uint32(n+1))
	}
	return appendInt32(b, int32(n))
}

func appendString[S ~string | ~[]byte](b []byte, s S, flexible bool) []byte {
	if flexible {
		b = appendUvarint(b, uint32(len(s)+1))
	} else {
		b = appendInt16(b, int16(len(s)))
	}
	return append(b, s...)
}

func appendNullableString(b []byte, s *string, flexible bool) []byte {
	switch {
	case s != nil:
		return appendString(b, *s, flexible)
	case flexible:
		return append(b, 0)
	}
	return appendInt16(b, -1)
}

// LeaderHint tells a client that asked the wrong broker who leads a partition, which saves it a Metadata request
// (KIP-951).
type LeaderHint struct {
	LeaderID    int32
	LeaderEpoch int32
}

// NodeEndpoint is the address of a broker named by a LeaderHint in the same response.
type NodeEndpoint struct {
	NodeID int32
	Host   string
	Port   int32
	Rack   *string
}

// appendEndpointsTag appends the tagged field with the endpoints and its count, or
// a count of zero if there are none or the version has no such field.
func appendEndpointsTag(b []byte, nodes []NodeEndpoint, served bool) []byte {
	if len(nodes) == 0 || !served {
		return append(b, 0)
	}
	b = append(b, 1, 0)
	start := len(b)
	b = appendCount(b, len(nodes), true)
	for i := range nodes {
		b = appendEndpoint(b, &nodes[i])
	}
	var size [binary.MaxVarintLen32]byte
	return slices.Insert(b, start, appendUvarint(size[:0], uint32(len(b)-start))...)
}

func appendEndpoint(b []byte, n *NodeEndpoint) []byte {
	b = appendInt32(b, n.NodeID)
	b = appendString(b, n.Host, true)
	b = appendInt32(b, n.Port)
	b = appendNullableString(b, n.Rack, true)
	return append(b, 0)
}

// topicEncoder encodes the list of topics, which has the same form in the responses to Produce and Fetch.
type topicEncoder struct {
	B        []byte
	version  int16
	flexible bool
}

// BeginTopics appends the number of topics.
func (w *topicEncoder) BeginTopics(n int) { w.B = appendCount(w.B, n, w.flexible) }

// BeginTopic starts a topic with n partitions. It writes the name up to v12 and the ID from v13.
func (w *topicEncoder) BeginTopic(name []byte, id [16]byte, n int) {
	if w.version >= 13 {
		w.B = append(w.B, id[:]...)
	} else {
		w.B = appendString(w.B, name, w.flexible)
	}
	w.B = appendCount(w.B, n, w.flexible)
}

// EndTopic ends the current topic.
func (w *topicEncoder) EndTopic() {
	if w.flexible {
		w.B = append(w.B, 0)
	}
}
