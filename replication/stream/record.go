package stream

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"millrace/replication/election"
	"millrace/replication/isr"
)

// This file encodes and decodes records, the units of this package's wire format. They are not Kafka records. A record is a
// type byte, a length byte and its fields, most of which are varints.
//
// Several records serve flow control. The follower assigns each partition to a lane, one lane for each of its log dirs. A
// lane's credit is the number of bytes that the leader may still send in it. A frame, which is a message with record
// batches, uses up credit. The follower returns that credit after it has appended the batches.

// recordType says what a record means, and which of its fields are set.
type recordType uint8

const (
	// helloRecord is the follower's first record on a connection. It has a streamID, a codec and creditBytes.
	// The latter is the window: the credit that each lane begins with.
	helloRecord recordType = iota + 1
	// keepAliveRecord has no fields.
	keepAliveRecord
	// messageRecord has a lane, partition and message. If the message is a Frame, it also has a codec, size and wireSize.
	messageRecord
	// creditRecord returns creditBytes of credit to a lane.
	creditRecord
	// creditRequestRecord asks the follower to return a lane's credit as soon as it has processed the earlier frames.
	creditRequestRecord
	// starvedRecord reports how long the follower has waited for the network since its last report; see starvationMeter.
	starvedRecord
)

const (
	// noLane is the lane of the messages that belong to none: the leader's refusals of a subscription, which need no
	// credit, and all of the follower's messages except Subscribe.
	noLane = 0
	// frameOverhead is the credit that a frame costs in addition to its batches. It bounds the number of queued frames.
	frameOverhead = 256
	// maxFrameBytes bounds the batches of a frame. One batch can be as large as the largest message.max.bytes.
	maxFrameBytes = math.MaxInt32
	// maxCreditBytes bounds a window and a return of credit, so that sums of them cannot overflow.
	maxCreditBytes = 1 << 40
	// maxStarvedReport bounds the time in a starvedRecord for the same reason.
	maxStarvedReport = time.Hour
	// progressSlowDisk is an optional last field of a Progress message. It is present if the follower's disk is slow.
	progressSlowDisk = 1
	// progressNearlyFull is sent as the high watermark of a Progress message if the follower's disk is nearly full. Progress
	// has no other use for that field, and a Millrace 1.0 broker would refuse a record with a further one.
	progressNearlyFull = 1
)

var errProtocol = errors.New("protocol violation")

// record is the unit of the wire format. The connection implies the From and To of a message.
type record struct {
	typ            recordType
	lane           uint8
	codec          codec
	partition      election.PartitionID
	message        isr.Message
	size, wireSize int           // bytes of a frame's batches, before and after compression
	streamID       uint64        // the same in the hellos of both connections of a stream
	creditBytes    int64         // the window in a helloRecord, or the returned credit in a creditRecord
	starved        time.Duration // the wait that a starvedRecord reports
}

// fromFollower reports whether messages of kind k go from a follower to its leader.
func fromFollower(k isr.MessageKind) bool {
	return k == isr.Subscribe || k == isr.Progress || k == isr.Unsubscribe || k == isr.Corrupt
}

// creditCost returns the credit that a message from the leader takes.
func (r *record) creditCost() int64 { return int64(r.size) + frameOverhead }

func (r *record) unexpected() error {
	return fmt.Errorf("%w: unexpected record of type %d (%v) in lane %d", errProtocol, r.typ, r.message.Kind, r.lane)
}

// appendTo appends the encoded record to b. The batches of a frame are not part of it.
func (r *record) appendTo(b []byte) []byte {
	b = append(b, byte(r.typ), 0) // the length byte is filled in at the end
	start := len(b)
	switch r.typ {
	case helloRecord:
		b = appendVarints(b, int64(r.streamID), int64(r.codec), r.creditBytes)
	case messageRecord:
		m, sub := &r.message, &r.message.Subscription
		highWatermark := m.HighWatermark
		if m.Disk.NearlyFull { // Disk is set only in a Progress message, which has no high watermark
			highWatermark = progressNearlyFull
		}
		b = append(b, r.partition.Topic[:]...)
		b = appendVarints(b, int64(r.partition.Index), int64(r.lane), int64(m.Kind),
			int64(sub.LeaderEpoch), int64(sub.BrokerEpoch), int64(sub.Number),
			int64(m.LastEpoch), m.Offset, m.EndOffset, highWatermark, m.LogStartOffset)
		if m.Kind == isr.Frame {
			b = appendVarints(b, int64(r.codec), int64(r.size), int64(r.wireSize))
		} else if m.Disk.Slow {
			b = appendVarints(b, progressSlowDisk)
		}
	case creditRecord:
		b = appendVarints(b, int64(r.lane), r.creditBytes)
	case creditRequestRecord:
		b = appendVarints(b, int64(r.lane))
	case starvedRecord:
		b = appendVarints(b, int64(r.starved))
	}
	b[start-1] = byte(len(b) - start) // fits: the longest record has a topic ID of 16 bytes and 14 varints
	return b
}

func appendVarints(b []byte, values ...int64) []byte {
	for _, v := range values {
		b = binary.AppendVarint(b, v)
	}
	return b
}

// parse sets r to the record with the given type and fields.
func (r *record) parse(typ recordType, body []byte) error {
	*r = record{typ: typ}
	f := fieldReader{rest: body}
	switch typ {
	case helloRecord:
		r.streamID = uint64(f.int64())
		r.codec = codec(f.between(0, int64(codecAuto)))
		r.creditBytes = f.between(1, maxCreditBytes)
	case keepAliveRecord:
	case messageRecord:
		r.parseMessage(&f)
	case creditRecord:
		r.lane = uint8(f.between(1, math.MaxUint8))
		r.creditBytes = f.between(1, maxCreditBytes)
	case creditRequestRecord:
		r.lane = uint8(f.between(1, math.MaxUint8))
	case starvedRecord:
		r.starved = time.Duration(f.between(0, int64(maxStarvedReport)))
	default:
		f.require(false) // an unknown type
	}
	if f.invalid || len(f.rest) > 0 {
		return fmt.Errorf("%w: malformed record of type %d", errProtocol, typ)
	}
	return nil
}

// parseMessage reads the fields of a messageRecord, and marks f as invalid if they are out of bounds or inconsistent.
func (r *record) parseMessage(f *fieldReader) {
	m, sub := &r.message, &r.message.Subscription
	n := copy(r.partition.Topic[:], f.rest) // if the topic ID is cut short, reading the next field fails
	f.rest = f.rest[n:]
	r.partition.Index = int32(f.between(0, math.MaxInt32))
	r.lane = uint8(f.between(0, math.MaxUint8))
	m.Kind = isr.MessageKind(f.between(int64(isr.Subscribe), int64(isr.OutOfRange))) // the first and the last kind
	sub.LeaderEpoch = f.leaderEpoch()
	sub.BrokerEpoch = isr.BrokerEpoch(f.int64())
	sub.Number = uint64(f.int64())
	m.LastEpoch = f.leaderEpoch()
	m.Offset = f.between(0, math.MaxInt64)
	m.EndOffset = f.between(-1, math.MaxInt64)
	m.HighWatermark = f.between(0, math.MaxInt64)
	m.LogStartOffset = f.between(0, math.MaxInt64)
	if m.Kind == isr.Subscribe || m.Kind == isr.Frame {
		f.require(r.lane != noLane)
	}
	// Decode the condition of the follower's disk; see progressNearlyFull and progressSlowDisk.
	if m.Kind == isr.Progress {
		m.Disk.NearlyFull = m.HighWatermark == progressNearlyFull
		if m.Disk.NearlyFull {
			m.HighWatermark = 0
		}
		if len(f.rest) > 0 { // the optional last field, which has only one valid value
			m.Disk.Slow = f.between(progressSlowDisk, progressSlowDisk) == progressSlowDisk
		}
	}
	if m.Kind != isr.Frame {
		return
	}
	// A frame has three more fields. It covers offsets if and only if it has batches, and is compressed only if that has
	// made it smaller.
	r.codec = codec(f.between(0, int64(codecZstd)))
	r.size = int(f.between(0, maxFrameBytes))
	r.wireSize = int(f.between(0, maxFrameBytes))
	hasOffsets, hasBatches := m.EndOffset > m.Offset, r.size > 0
	f.require(m.EndOffset >= m.Offset && hasOffsets == hasBatches)
	if r.codec == codecNone {
		f.require(r.wireSize == r.size)
	} else {
		f.require(0 < r.wireSize && r.wireSize < r.size && r.size <= maxCompressBytes)
	}
}

// fieldReader reads the fields of a record, and remembers whether any was missing or out of bounds.
type fieldReader struct {
	rest    []byte
	invalid bool
}

// require marks the record as invalid unless the condition holds.
func (f *fieldReader) require(holds bool) { f.invalid = f.invalid || !holds }

// between reads the next varint, which must lie in [lo, hi]. Otherwise it marks the record as invalid and returns 0.
func (f *fieldReader) between(lo, hi int64) int64 {
	v, n := binary.Varint(f.rest)
	if n <= 0 || v < lo || v > hi {
		f.invalid = true
		return 0
	}
	f.rest = f.rest[n:]
	return v
}

func (f *fieldReader) int64() int64 { return f.between(math.MinInt64, math.MaxInt64) }

func (f *fieldReader) leaderEpoch() isr.LeaderEpoch {
	return isr.LeaderEpoch(f.between(int64(isr.NoLeaderEpoch), math.MaxInt32))
}
