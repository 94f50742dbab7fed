package transport

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"millrace/replication/quorum"
)

// Lane is a class of messages. A message waits only for earlier ones on its own lane.
type Lane uint8

// The lanes.
const (
	HeartbeatLane Lane = iota // brokers' heartbeats
	BrokerLane                // brokers' other requests, on which replication depends
	AdminLane                 // requests on behalf of clients
	quorumLane

	// CallLanes is the number of lanes that Call accepts.
	CallLanes = int(quorumLane)
	laneCount = CallLanes + 1
)

// Limits in bytes.
const (
	MaxRequestBytes = 16 << 20
	MaxReplyBytes   = 64 << 20
	maxChunkBytes   = 16 << 10
	chunkHeaderSize = 13
)

type kind uint8

const (
	kindPing kind = iota
	kindFrame
	kindRequest
	kindReply
)

var errProtocol = errors.New("protocol violation")

// message is a unit of transfer. The callID of a reply is that of its request.
type message struct {
	lane    Lane
	kind    kind
	callID  uint64
	payload []byte
}

// limit returns the largest payload of a message with m's kind and lane, or -1 if there is no such message.
func (m *message) limit() int {
	switch {
	case m.lane == quorumLane && m.kind == kindPing:
		return 0
	case m.lane == quorumLane && m.kind == kindFrame:
		return quorum.MaxFrameBytes
	case m.lane < quorumLane && m.kind == kindRequest:
		return MaxRequestBytes
	case m.lane < quorumLane && m.kind == kindReply:
		return MaxReplyBytes
	}
	return -1
}

// writeChunk writes the next chunk of m and removes it from the payload. It reports whether more chunks follow.
func (m *message) writeChunk(w *bufio.Writer) (more bool, err error) {
	n := min(len(m.payload), maxChunkBytes)
	header := append(w.AvailableBuffer(), byte(m.lane), byte(m.kind), 0)
	if more = n < len(m.payload); more {
		header[2] = 1
	}
	header = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16(header, uint16(n)), m.callID)
	_, _ = w.Write(header) // the next write returns the same error
	_, err = w.Write(m.payload[:n])
	m.payload = m.payload[n:]
	return more, err
}

// messageReader puts messages together from their chunks. Its memory grows only with the bytes that have arrived.
type messageReader struct {
	r       io.Reader
	header  [chunkHeaderSize]byte
	partial [laneCount][]byte
}

// next returns the next complete message. The caller owns its payload.
func (r *messageReader) next() (message, error) {
	for {
		if _, err := io.ReadFull(r.r, r.header[:]); err != nil {
			return message{}, err
		}
		m := message{lane: Lane(r.header[0]), kind: kind(r.header[1]), callID: binary.BigEndian.Uint64(r.header[5:])}
		more, size := r.header[2] != 0, int(binary.BigEndian.Uint16(r.header[3:]))
		if m.limit() < 0 || size > maxChunkBytes || len(r.partial[m.lane])+size > m.limit() {
			return message{}, fmt.Errorf("%w: a message of kind %d on lane %d is invalid or too large", errProtocol, m.kind, m.lane)
		}
		have := len(r.partial[m.lane])
		m.payload = slices.Grow(r.partial[m.lane], size)[:have+size]
		if _, err := io.ReadFull(r.r, m.payload[have:]); err != nil {
			return message{}, err
		}
		if !more {
			r.partial[m.lane] = nil
			return m, nil
		}
		r.partial[m.lane] = m.payload
	}
}
