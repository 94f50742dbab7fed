package wire

// AbortedTransaction is a transaction that a read_committed consumer must skip: the records of ProducerID from
// FirstOffset to the abort marker.
type AbortedTransaction struct {
	ProducerID  int64
	FirstOffset int64
}

// DivergingEpoch tells a follower where its log diverges from the leader's (v12+).
type DivergingEpoch struct {
	Epoch     int32
	EndOffset int64
}

// FetchPartitionResponse is the response for one partition, excluding the records.
type FetchPartitionResponse struct {
	Index                int32
	ErrorCode            int16
	HighWatermark        int64
	LastStableOffset     int64
	LogStartOffset       int64                // v5+
	AbortedTransactions  []AbortedTransaction // nil: null
	PreferredReadReplica int32                // v11+; -1 if none
	DivergingEpoch       *DivergingEpoch      // v12+
	CurrentLeader        *LeaderHint          // v12+

	// RecordsBytes is the number of record bytes that the caller sends at the split
	// point of this partition. Negative: null.
	RecordsBytes int
}

// Split is a position in a Fetch response where record bytes from outside the buffer are inserted: N bytes are sent
// before position At of the buffer.
//
//	buffer   |size header topic partition len|tags partition len|tags ... |
//	wire     |------------ buffer -----------|records|-- buffer --|records|-
//	                                         ^ At             ^ At
type Split struct {
	At int // position in the buffer, bytes
	N  int // bytes of records
}

// FetchResponse encodes a Fetch response, v4 to v18. Call its methods in wire order: Reset, BeginTopics, then for each
// topic BeginTopic, Partition for each partition and EndTopic, and finally End. Records are not copied; Splits records
// where they belong. Splits reuses its memory across responses.
type FetchResponse struct {
	topicEncoder
	Splits []Split

	records int
}

// Reset starts a response, including its size and header, in dst[:0]. The caller must not use dst afterwards.
func (w *FetchResponse) Reset(dst []byte, version int16, correlationID, throttleMs int32, errorCode int16, sessionID int32) {
	w.version, w.flexible = version, version >= 12
	w.Splits, w.records = w.Splits[:0], 0
	w.B = BeginResponse(dst, correlationID, w.flexible)
	w.B = appendInt32(w.B, throttleMs)
	if version >= 7 {
		w.B = appendInt16(w.B, errorCode)
		w.B = appendInt32(w.B, sessionID)
	}
}

// Partition appends one partition of the current topic, and a Split if it has records.
func (w *FetchResponse) Partition(p *FetchPartitionResponse) {
	b := appendInt32(w.B, p.Index)
	b = appendInt16(b, p.ErrorCode)
	b = appendInt64(b, p.HighWatermark)
	b = appendInt64(b, p.LastStableOffset)
	if w.version >= 5 {
		b = appendInt64(b, p.LogStartOffset)
	}
	if p.AbortedTransactions == nil {
		b = appendCount(b, -1, w.flexible)
	} else {
		b = appendCount(b, len(p.AbortedTransactions), w.flexible)
	}
	for i := range p.AbortedTransactions {
		a := &p.AbortedTransactions[i]
		b = appendInt64(b, a.ProducerID)
		b = appendInt64(b, a.FirstOffset)
		if w.flexible {
			b = append(b, 0)
		}
	}
	if w.version >= 11 {
		b = appendInt32(b, p.PreferredReadReplica)
	}
	b = appendCount(b, max(p.RecordsBytes, -1), w.flexible)
	if p.RecordsBytes > 0 {
		w.Splits = append(w.Splits, Split{At: len(b), N: p.RecordsBytes})
		w.records += p.RecordsBytes
	}
	if w.flexible {
		b = p.appendTags(b)
	}
	w.B = b
}

func (p *FetchPartitionResponse) appendTags(b []byte) []byte {
	at := len(b)
	b = append(b, 0)
	if d := p.DivergingEpoch; d != nil {
		b[at]++
		b = append(b, 0, 13)
		b = appendInt32(b, d.Epoch)
		b = appendInt64(b, d.EndOffset)
		b = append(b, 0)
	}
	if p.CurrentLeader != nil {
		b[at]++
		b = appendLeaderTag(b, 1, p.CurrentLeader)
	}
	return b
}

// End completes the response and writes its size. nodes are the brokers named by leader hints (v16+). The caller sends
// B with the records inserted at Splits.
func (w *FetchResponse) End(nodes []NodeEndpoint) {
	if w.flexible {
		w.B = appendEndpointsTag(w.B, nodes, w.version >= 16)
	}
	FinishResponse(w.B, w.records)
}
