package txn

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire"
)

// Tagged fields of Millrace's own in the requests between brokers. Kafka ignores them.
const (
	// topicIDTag, on a topic of AddPartitionsToTxn or WriteTxnMarkers, is the ID that the sender's metadata has for it.
	topicIDTag = 10000
	// attemptTag, on a topic of WriteTxnMarkers, is an encoded markerAttempt. Only the old protocol needs it.
	attemptTag = 10001
)

// markerAttempt distinguishes the marker of one transaction from that of the next, which has the same producer epoch.
//
//	sender uint64 | sequence uint64 | leader epoch int32 for each partition of the topic, in the request's order
type markerAttempt struct {
	sender       uint64  // random, and different for each process
	sequence     uint64  // of the markerJob; a later transaction of the same sender has a higher one
	leaderEpochs []int32 // in which the partitions may accept the marker
}

const attemptHeaderBytes = 16

func (a markerAttempt) encode() []byte {
	b := make([]byte, 0, attemptHeaderBytes+4*len(a.leaderEpochs))
	b = binary.BigEndian.AppendUint64(b, a.sender)
	b = binary.BigEndian.AppendUint64(b, a.sequence)
	for _, epoch := range a.leaderEpochs {
		b = binary.BigEndian.AppendUint32(b, uint32(epoch))
	}
	return b
}

// attemptOf reports false if t has no valid attemptTag.
func attemptOf(t *kmsg.WriteTxnMarkersRequestMarkerTopic) (markerAttempt, bool) {
	b := wire.TaggedField(&t.UnknownTags, attemptTag)
	if len(b) != attemptHeaderBytes+4*len(t.Partitions) {
		return markerAttempt{}, false
	}
	a := markerAttempt{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:]), make([]int32, len(t.Partitions))}
	for i := range a.leaderEpochs {
		a.leaderEpochs[i] = int32(binary.BigEndian.Uint32(b[attemptHeaderBytes+4*i:]))
	}
	return a, true
}

// topicIDOf reports false if tags have no valid topicIDTag.
func topicIDOf(tags *kmsg.Tags) (id [16]byte, ok bool) {
	b := wire.TaggedField(tags, topicIDTag)
	copy(id[:], b)
	return id, len(b) == len(id)
}
