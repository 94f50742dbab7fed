package wire

import "fmt"

// Versions of Produce that the codec knows: v9 is flexible, v13 has topic ids.
const (
	ProduceMinVersion = 3
	ProduceMaxVersion = 13
)

// produceStructBytes is the number of request bytes that add one struct to the decoder's budget. The smallest topic
// with one batch needs two structs and is a little more than twice this size.
const produceStructBytes = 32

// ProduceRequest is a Produce request, v3 to v13. Byte fields alias the frame, and Decode reuses the slices.
type ProduceRequest struct {
	TransactionalID []byte // nil if null
	Acks            int16
	TimeoutMs       int32
	Topics          []ProduceTopic
}

// ProduceTopic is a topic to write, identified by name before v13 and by ID from v13.
type ProduceTopic struct {
	Name       []byte
	TopicID    [16]byte
	Partitions []ProducePartition
}

// ProducePartition holds the records for one partition, exactly as sent and not yet validated.
type ProducePartition struct {
	Index   int32
	Records []byte
	Null    bool // the records are null rather than empty
}

// Decode parses a request body into r. Like Kafka, it ignores trailing bytes. After an error r is undefined.
func (r *ProduceRequest) Decode(version int16, body []byte) error {
	if version < ProduceMinVersion || version > ProduceMaxVersion {
		return fmt.Errorf("decode Produce: unsupported version %d", version)
	}
	d := decoder{b: body, structs: baseStructs + len(body)/produceStructBytes}
	flexible := version >= 9
	r.TransactionalID = d.nullableString(flexible)
	r.Acks = d.int16()
	r.TimeoutMs = d.int32()
	topicLeast, partitionLeast := 6, 8
	if flexible {
		topicLeast, partitionLeast = 3, 6
	}
	r.Topics = resize(r.Topics, d.structCount(flexible, topicLeast))
	for i := range r.Topics {
		t := &r.Topics[i]
		t.Name, t.TopicID = d.topic(version, flexible)
		t.Partitions = resize(t.Partitions, d.structCount(flexible, partitionLeast))
		d.chargeName(t.Name, len(t.Partitions))
		for j := range t.Partitions {
			p := &t.Partitions[j]
			p.Index = d.int32()
			p.Records = d.nullableBytes(flexible)
			p.Null = p.Records == nil
			d.skipTags(flexible)
		}
		d.skipTags(flexible)
		if d.err != nil {
			break
		}
	}
	d.skipTags(flexible)
	if d.err != nil {
		return fmt.Errorf("decode Produce v%d: %w", version, d.err)
	}
	return nil
}

// RecordError explains why one record of a batch was rejected (v8+).
type RecordError struct {
	BatchIndex int32
	Message    *string
}

// ProducePartitionResponse is the result for one partition.
type ProducePartitionResponse struct {
	Index           int32
	ErrorCode       int16
	BaseOffset      int64 // of the first record; -1 on error
	LogAppendTimeMs int64 // -1 unless the topic uses LogAppendTime
	LogStartOffset  int64 // v5+
	RecordErrors    []RecordError
	ErrorMessage    *string
	CurrentLeader   *LeaderHint // v10+; nil if there is no hint
}

// ProduceResponse encodes a Produce response, v3 to v13. Call its methods in wire order: Reset, BeginTopics, then for
// each topic BeginTopic, Partition for each partition and EndTopic, and finally End. B is the response so far.
type ProduceResponse struct {
	topicEncoder
}

// Reset starts a response, including its size and header, in dst[:0]. The caller must not use dst afterwards.
func (w *ProduceResponse) Reset(dst []byte, version int16, correlationID int32) {
	w.version, w.flexible = version, version >= 9
	w.B = BeginResponse(dst, correlationID, w.flexible)
}

// Partition appends one partition of the current topic.
func (w *ProduceResponse) Partition(p *ProducePartitionResponse) {
	b := appendInt32(w.B, p.Index)
	b = appendInt16(b, p.ErrorCode)
	b = appendInt64(b, p.BaseOffset)
	b = appendInt64(b, p.LogAppendTimeMs)
	if w.version >= 5 {
		b = appendInt64(b, p.LogStartOffset)
	}
	if w.version >= 8 {
		b = appendCount(b, len(p.RecordErrors), w.flexible)
		for i := range p.RecordErrors {
			e := &p.RecordErrors[i]
			b = appendInt32(b, e.BatchIndex)
			b = appendNullableString(b, e.Message, w.flexible)
			if w.flexible {
				b = append(b, 0)
			}
		}
		b = appendNullableString(b, p.ErrorMessage, w.flexible)
	}
	if w.flexible {
		if p.CurrentLeader != nil && w.version >= 10 {
			b = append(b, 1)
			b = appendLeaderTag(b, 0, p.CurrentLeader)
		} else {
			b = append(b, 0)
		}
	}
	w.B = b
}

// End completes the response, writes its size and returns it. nodes are the brokers named by leader hints (v10+).
func (w *ProduceResponse) End(throttleMs int32, nodes []NodeEndpoint) []byte {
	w.B = appendInt32(w.B, throttleMs)
	if w.flexible {
		w.B = appendEndpointsTag(w.B, nodes, w.version >= 10)
	}
	FinishResponse(w.B, 0)
	return w.B
}

// appendLeaderTag appends a tagged field with a leader: 4 + 4 bytes and no tags.
func appendLeaderTag(b []byte, tag byte, l *LeaderHint) []byte {
	b = append(b, tag, 9)
	b = appendInt32(b, l.LeaderID)
	b = appendInt32(b, l.LeaderEpoch)
	return append(b, 0)
}
