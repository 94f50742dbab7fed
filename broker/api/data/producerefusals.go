package data

import (
	"hash/maphash"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/replication/election"
	"millrace/segment/batch"
)

// refusalTimeout is how long recentRefusals remembers that a batch was refused. The batches that the producer had already
// sent after that batch arrive within this time.
const refusalTimeout = 2 * time.Second

// recentRefusals remembers the batches of idempotent producers that were refused for a transient reason.
//
// A producer has several batches in flight. If one is refused and the reason ends before the next arrives, that next
// batch is out of sequence. librdkafka treats OUT_OF_ORDER_SEQUENCE_NUMBER as data loss: it raises its epoch and sends
// all unacknowledged batches as new ones, which duplicates those that are stored already. The out-of-sequence batch
// therefore gets the retriable error of the refused batch instead. Kafka does not do this.
//
// The table is a hash table of fixed size, in which a collision overwrites the older entry. A batch whose predecessor's
// entry was overwritten gets OUT_OF_ORDER_SEQUENCE_NUMBER, as in Kafka.
type recentRefusals struct {
	mu    sync.Mutex
	slots [1024]refusal
}

// sequenceSpace identifies one series of sequence numbers: that of a producer epoch in a partition.
type sequenceSpace struct {
	partition election.PartitionID
	producer  int64
	epoch     int16
}

// refusal is the last transient error in one sequenceSpace, with the base sequence of the batch that got it.
type refusal struct {
	sequenceSpace
	sequence  int32
	code      int16
	refusedAt time.Time
}

var refusalSeed = maphash.MakeSeed()

// recordOrRewrite is called with the result of each refused batch b, which may be malformed. If res has a transient error,
// it records that error. If res has OUT_OF_ORDER_SEQUENCE_NUMBER, and an earlier batch of the producer has just had a
// transient error, it rewrites res to the transient error.
func (r *recentRefusals) recordOrRewrite(partition election.PartitionID, b batch.Batch, res *produceResult) {
	if len(b) < batch.HeaderSize || b.Magic() != 2 || b.ProducerID() < 0 { // no readable header, or not idempotent
		return
	}
	space := sequenceSpace{partition, b.ProducerID(), b.ProducerEpoch()}
	r.mu.Lock()
	defer r.mu.Unlock()
	slot := &r.slots[maphash.Comparable(refusalSeed, space)%uint64(len(r.slots))]
	switch res.err {
	case kerr.NotLeaderForPartition.Code, kerr.NotEnoughReplicas.Code, kerr.RequestTimedOut.Code, kerr.KafkaStorageError.Code:
		*slot = refusal{space, b.BaseSequence(), res.err, time.Now()}
	case kerr.OutOfOrderSequenceNumber.Code:
		followsRefusedBatch := slot.sequenceSpace == space && slot.sequence < b.BaseSequence()
		if followsRefusedBatch && time.Since(slot.refusedAt) < refusalTimeout {
			res.err, res.message = slot.code, "an earlier batch of the producer was refused, and must be sent again first"
		}
	}
}
