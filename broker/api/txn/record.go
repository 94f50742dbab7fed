package txn

import (
	"encoding/binary"
	"fmt"
	"math"

	"millrace/broker/api/coordinator"
	"millrace/net/fair"
	"millrace/net/wire"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	keyVersion      = 0
	maxValueVersion = 1 // the first with tagged fields

	// lastEpochTag is a tagged field of Millrace's own, which Kafka ignores. Kafka keeps metadata.lastEpoch only in
	// memory, and therefore fences a producer that retries InitProducerId after the coordinator has moved.
	lastEpochTag = 10000

	// ownerTag is likewise, and holds metadata.owner.
	ownerTag = 10001
	// maxIDBytes is the length of the longest transactional ID that a key can hold.
	maxIDBytes = math.MaxInt16
)

// encodeRecord returns the record that stores m, which is a tombstone if m is dead. clusterVersion is the cluster's
// transaction.version. At version 0, the record is one that every release of Kafka can read.
func encodeRecord(id string, m *metadata, clusterVersion int8) coordinator.Record {
	k := kmsg.TxnMetadataKey{Version: keyVersion, TransactionalID: id}
	r := coordinator.Record{Key: k.AppendTo(make([]byte, 0, 4+len(id)))}
	if m.state == dead {
		return r
	}
	v := kmsg.NewTxnMetadataValue()
	if clusterVersion > 0 || m.version >= bumpingVersion {
		v.Version = maxValueVersion
	}
	v.ProducerID, v.ProducerEpoch, v.PreviousProducerID, v.NextProducerID = m.producerID, m.epoch, m.previousID, m.nextID
	v.State, v.TimeoutMillis, v.ClientTransactionVersion = m.state, m.timeoutMs, int16(m.version)
	v.StartTimestamp, v.LastUpdateTimestamp = m.startMs, m.updatedMs
	if m.state != empty {
		v.Topics = []kmsg.TxnMetadataValueTopic{} // as in Kafka, the list is null only in the state Empty
	}
	for topic, partitions := range m.partitions.byTopic {
		v.Topics = append(v.Topics, kmsg.TxnMetadataValueTopic{Topic: topic, Partitions: partitions})
	}
	if m.lastEpoch >= 0 {
		v.UnknownTags.Set(lastEpochTag, binary.BigEndian.AppendUint16(nil, uint16(m.lastEpoch)))
	}
	if m.owner != fair.Node {
		v.UnknownTags.Set(ownerTag, coordinator.EncodeUser(m.owner))
	}
	const fixedBytes = 80
	r.Value = v.AppendTo(make([]byte, 0, fixedBytes+m.partitions.encodedBytes()))
	return r
}

// decodeRecord returns the transactional ID and the state that a record stores. It retains neither key nor value. If only
// the value is unreadable, it returns the ID with the error.
func decodeRecord(key, value []byte) (string, metadata, error) {
	var k kmsg.TxnMetadataKey
	if err := k.ReadFrom(key); err != nil {
		return "", absent, fmt.Errorf("decode key: %w", err)
	}
	if k.Version != keyVersion {
		return "", absent, fmt.Errorf("unknown key version %d", k.Version)
	}
	if value == nil {
		return k.TransactionalID, absent, nil
	}
	var v kmsg.TxnMetadataValue
	if err := v.ReadFrom(value); err != nil {
		return k.TransactionalID, absent, fmt.Errorf("decode value: %w", err)
	}
	if v.Version < 0 || v.Version > maxValueVersion || v.State < empty || v.State > dead {
		return k.TransactionalID, absent, fmt.Errorf("unknown value version %d or state %d", v.Version, v.State)
	}
	m := metadata{
		producerID: v.ProducerID, epoch: v.ProducerEpoch, previousID: v.PreviousProducerID, nextID: -1, lastEpoch: -1,
		state: v.State, timeoutMs: v.TimeoutMillis, version: int8(v.ClientTransactionVersion),
		startMs: v.StartTimestamp, updatedMs: v.LastUpdateTimestamp,
	}
	if m.prepared() {
		m.nextID = v.NextProducerID
	}
	if m.open() {
		for _, t := range v.Topics {
			m.partitions = appendPartitions(m.partitions, t.Topic, t.Partitions)
		}
		m.partitions = newPartitionSet(m.partitions)
	}
	m.owner = coordinator.DecodeUser(wire.TaggedField(&v.UnknownTags, ownerTag))
	if field := wire.TaggedField(&v.UnknownTags, lastEpochTag); len(field) == 2 {
		m.lastEpoch = int16(binary.BigEndian.Uint16(field))
	}
	return k.TransactionalID, m, nil
}
