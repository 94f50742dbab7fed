package sharestate

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/net/fair"
)

// The record types, which are the first two bytes of a key.
const (
	snapshotType int16 = 0
	updateType   int16 = 1
)

// The tagged fields of both values.
const (
	completeCountTag = 0
	// levelsTag is Millrace's own, and Kafka ignores it. It holds State.Levels, also in the requests that write and read.
	levelsTag = 10000
	// ownerTag is Millrace's own too. In a snapshot and in the request that initializes, it names the user whose share of
	// the memory the state uses.
	ownerTag = 10001
	// outcomesTag holds State.Outcomes, wherever levelsTag may occur.
	outcomesTag = 10002
)

// batchBytes is the encoded size of a Batch.
const batchBytes = 8 + 8 + 1 + 2 + 1

// value is a ShareSnapshotValue or a ShareUpdateValue. An update has no state epoch, no owner and no timestamps.
type value struct {
	State
	owner              fair.User // fair.Node if it is not known
	snapshotEpoch      int32
	createdMs, wroteMs int64
}

func encodeKey(recordType int16, k Key) []byte {
	b := make([]byte, 0, 24+len(k.Group))
	b = kbin.AppendInt16(b, recordType)
	b = kbin.AppendString(b, k.Group)
	b = kbin.AppendUuid(b, k.TopicID)
	return kbin.AppendInt32(b, k.Partition)
}

func tombstone(k Key) coordinator.Record { return coordinator.Record{Key: encodeKey(snapshotType, k)} }

func encodeRecord(recordType int16, k Key, v *value) coordinator.Record {
	const fixedBytes = 52
	b := make([]byte, 0, fixedBytes+batchBytes*len(v.Batches))
	b = kbin.AppendInt16(b, 0) // the version
	b = kbin.AppendInt32(b, v.snapshotEpoch)
	if recordType == snapshotType {
		b = kbin.AppendInt32(b, v.StateEpoch)
	}
	b = kbin.AppendInt32(b, v.LeaderEpoch)
	b = kbin.AppendInt64(b, v.StartOffset)
	if recordType == snapshotType {
		b = kbin.AppendInt64(b, v.createdMs)
		b = kbin.AppendInt64(b, v.wroteMs)
	}
	b = appendBatches(b, v.Batches)
	var tags kmsg.Tags
	if v.DeliveryCompleteCount != -1 {
		tags.Set(completeCountTag, kbin.AppendInt32(nil, v.DeliveryCompleteCount))
	}
	setLevels(&tags, v.Levels)
	if v.owner != fair.Node {
		tags.Set(ownerTag, coordinator.EncodeUser(v.owner))
	}
	setOutcomes(&tags, v.Outcomes)
	b = tags.AppendEach(kbin.AppendUvarint(b, uint32(tags.Len())))
	return coordinator.Record{Key: encodeKey(recordType, k), Value: b}
}

func appendBatches(b []byte, batches []Batch) []byte {
	b = kbin.AppendCompactArrayLen(b, len(batches))
	for _, x := range batches {
		b = kbin.AppendInt64(b, x.FirstOffset)
		b = kbin.AppendInt64(b, x.LastOffset)
		b = kbin.AppendInt8(b, int8(x.State))
		b = kbin.AppendInt16(b, x.DeliveryCount)
		b = append(b, 0) // no tagged fields
	}
	return b
}

func decodeKey(key []byte) (recordType int16, k Key, err error) {
	r := kbin.Reader{Src: key}
	if recordType = r.Int16(); recordType != snapshotType && recordType != updateType {
		return 0, k, fmt.Errorf("unknown record type %d", recordType)
	}
	k = Key{r.String(), r.Uuid(), r.Int32()}
	return recordType, k, r.Complete()
}

// decodeValue does not retain data. It leaves out DeliveryCompleteCount, which follows from the batches.
func decodeValue(recordType int16, data []byte) (v value, err error) {
	r := kbin.Reader{Src: data}
	if version := r.Int16(); version != 0 {
		return v, fmt.Errorf("unknown value version %d", version)
	}
	v.snapshotEpoch = r.Int32()
	if recordType == snapshotType {
		v.StateEpoch = r.Int32()
	}
	v.LeaderEpoch, v.StartOffset = r.Int32(), r.Int64()
	if recordType == snapshotType {
		v.createdMs, v.wroteMs = r.Int64(), r.Int64()
	}
	if v.Batches, err = readBatches(&r); err != nil {
		return v, err
	}
	tags := kmsg.ReadTags(&r)
	v.owner, v.Outcomes = ownerOf(&tags), outcomesOf(&tags)
	if v.Levels, err = levelsOf(&tags); err != nil {
		return v, err
	}
	return v, r.Complete()
}

func readBatches(r *kbin.Reader) (batches []Batch, err error) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		b := Batch{r.Int64(), r.Int64(), DeliveryState(r.Int8()), r.Int16()}
		kmsg.SkipTags(r)
		if !b.valid() {
			return nil, fmt.Errorf("invalid batch %+v", b)
		}
		batches = append(batches, b)
	}
	return batches, nil
}
