package meta

import (
	"bytes"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
)

// DecodeRecord decodes one record value of the metadata log. The result does not alias value. Array lengths are checked
// against the remaining bytes before memory is allocated. An unknown record type or version is an error, because
// skipping the record would silently change the cluster's state.
func DecodeRecord(value []byte) (Change, error) {
	r := kbin.Reader{Src: value}
	frame, key, version := r.Uvarint(), r.Uvarint(), r.Uvarint()
	if !r.Ok() {
		return nil, fmt.Errorf("metadata record of %d bytes has no valid frame header", len(value))
	}
	if frame != frameVersion {
		return nil, fmt.Errorf("metadata record has frame version %d, expected %d", frame, frameVersion)
	}
	d, ok := decoders[key]
	if !ok {
		return nil, fmt.Errorf("metadata record has unknown type %d", key)
	}
	if version > d.maxVersion {
		return nil, fmt.Errorf("metadata record of type %d has version %d, but the highest supported version is %d", key, version, d.maxVersion)
	}
	if d.decode == nil {
		return &opaqueRecord{key, bytes.Clone(value)}, nil
	}
	c := d.decode(&r, version)
	if !r.Ok() {
		return nil, fmt.Errorf("metadata record of type %d, version %d, %d bytes is malformed", key, version, len(value))
	}
	return c, nil
}

type recordDecoder struct {
	maxVersion uint32
	decode     func(r *kbin.Reader, version uint32) Change // nil: the record is opaque
}

// untagged returns the decoder of a record that has only version 0, and no known tagged fields.
func untagged(decode func(*kbin.Reader) Change) recordDecoder {
	return recordDecoder{0, func(r *kbin.Reader, _ uint32) Change {
		c := decode(r)
		skipTags(r)
		return c
	}}
}

var decoders = map[uint32]recordDecoder{
	keyRegisterBroker:           {4, decodeRegisterBroker},
	keyUnregisterBroker:         untagged(decodeUnregisterBroker),
	keyTopic:                    untagged(decodeTopic),
	keyPartition:                {2, decodePartition},
	keyConfig:                   untagged(decodeConfig),
	keyPartitionChange:          {2, decodePartitionChange},
	keyFenceBroker:              untagged(decodeFencing(1)),
	keyUnfenceBroker:            untagged(decodeFencing(-1)),
	keyRemoveTopic:              untagged(decodeRemoveTopic),
	keyDelegationToken:          untagged(decodeDelegationToken),
	keyUserScramCredential:      untagged(decodeUserScramCredential),
	keyFeatureLevel:             untagged(decodeFeatureLevel),
	keyClientQuota:              untagged(decodeClientQuota),
	keyProducerIDs:              untagged(decodeProducerIDs),
	keyBrokerRegistrationChange: {3, decodeBrokerRegistrationChange},
	keyAccessControlEntry:       untagged(decodeAccessControlEntry),
	keyRemoveAccessControlEntry: untagged(decodeRemoveAccessControlEntry),
	keyNoOp:                     {0, func(*kbin.Reader, uint32) Change { return &NoOpRecord{} }},
	keyZkMigrationState:         {0, nil},
	keyRemoveUserScram:          untagged(decodeRemoveUserScramCredential),
	keyBeginTransaction:         {0, func(*kbin.Reader, uint32) Change { return &beginTransactionRecord{} }},
	keyEndTransaction:           {0, func(*kbin.Reader, uint32) Change { return &endTransactionRecord{} }},
	keyAbortTransaction:         {0, func(*kbin.Reader, uint32) Change { return &abortTransactionRecord{} }},
	keyRemoveDelegationToken:    untagged(decodeRemoveDelegationToken),
	keyRegisterController:       {0, nil},
	keyClearElr:                 untagged(decodeClearELR),
	keyUnregisterController:     {0, nil},
}

// array reads a compact array whose elements have size bytes. It returns nil for a null array.
func array[T any](r *kbin.Reader, size int, read func() T) []T {
	n := int(r.CompactArrayLen()) // at most the bytes left
	if n < 0 {
		return nil
	}
	if size*n > len(r.Src) {
		r.Span(size * n) // marks the reader bad
		return nil
	}
	v := make([]T, n)
	for i := range v {
		v[i] = read()
	}
	return v
}

func int32s(r *kbin.Reader) []int32 { return array(r, 4, r.Int32) }
func ids(r *kbin.Reader) []ID       { return array(r, len(ID{}), func() ID { return r.Uuid() }) }

// eachTag calls f with each tagged field. f need not read its field to the end.
func eachTag(r *kbin.Reader, f func(tag uint32, r *kbin.Reader)) {
	for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
		tag, size := r.Uvarint(), r.Uvarint()
		if uint64(size) > uint64(len(r.Src)) {
			r.Span(len(r.Src) + 1) // marks the reader bad
			return
		}
		field := kbin.Reader{Src: r.Span(int(size))}
		f(tag, &field)
		if !field.Ok() {
			r.Span(len(r.Src) + 1)
		}
	}
}

func skipTags(r *kbin.Reader) { eachTag(r, func(uint32, *kbin.Reader) {}) }

func decodeTopic(r *kbin.Reader) Change {
	return &TopicRecord{Name: r.CompactString(), ID: r.Uuid()}
}

// directories reads a list of directory IDs. Kafka uses small reserved IDs for replicas that are unassigned or whose
// log dir was lost. They are returned as the zero ID.
func directories(r *kbin.Reader) []ID {
	list := ids(r)
	for i := range list {
		if list[i].IsReserved() {
			list[i] = ID{}
		}
	}
	return list
}

func decodePartition(r *kbin.Reader, version uint32) Change {
	c := &PartitionRecord{
		Partition:        r.Int32(),
		TopicID:          r.Uuid(),
		Replicas:         int32s(r),
		ISR:              int32s(r),
		RemovingReplicas: int32s(r),
		AddingReplicas:   int32s(r),
		Leader:           r.Int32(),
		LeaderEpoch:      r.Int32(),
		PartitionEpoch:   r.Int32(),
	}
	if version >= 1 {
		c.Directories = directories(r)
	}
	eachTag(r, func(tag uint32, r *kbin.Reader) {
		switch tag {
		case 0:
			c.LeaderRecoveryState = r.Int8()
		case 1:
			c.EligibleLeaders = int32s(r)
		case 2:
			c.LastKnownELR = int32s(r)
		case uncleanTag:
			c.UncleanEpoch = r.Int32()
		case cutTag:
			c.CutTo = new(r.Int64())
		}
	})
	return c
}

func decodeConfig(r *kbin.Reader) Change {
	return &ConfigRecord{
		Resource: Resource{Type: ResourceType(r.Int8()), Name: r.CompactString()},
		Key:      r.CompactString(),
		Value:    r.CompactNullableString(),
	}
}

func decodePartitionChange(r *kbin.Reader, _ uint32) Change {
	c := &PartitionChangeRecord{
		Partition:           r.Int32(),
		TopicID:             r.Uuid(),
		Leader:              LeaderUnchanged,
		LeaderRecoveryState: -1,
	}
	eachTag(r, func(tag uint32, r *kbin.Reader) {
		switch tag {
		case 0:
			c.ISR = int32s(r)
		case 1:
			c.Leader = r.Int32()
		case 2:
			c.Replicas = int32s(r)
		case 3:
			c.RemovingReplicas = int32s(r)
		case 4:
			c.AddingReplicas = int32s(r)
		case 5:
			c.LeaderRecoveryState = r.Int8()
		case 6:
			c.EligibleLeaders = int32s(r)
		case 7:
			c.LastKnownELR = int32s(r)
		case 8:
			c.Directories = directories(r)
		case uncleanTag:
			c.Unclean = r.Bool()
		case cutTag:
			c.CutTo = new(r.Int64())
		}
	})
	return c
}

func decodeRemoveTopic(r *kbin.Reader) Change {
	return &RemoveTopicRecord{ID: r.Uuid()}
}

func decodeFeatureLevel(r *kbin.Reader) Change {
	return &FeatureLevelRecord{Name: r.CompactString(), Level: r.Int16()}
}

func decodeProducerIDs(r *kbin.Reader) Change {
	return &ProducerIDsRecord{BrokerID: r.Int32(), BrokerEpoch: r.Int64(), NextProducerID: r.Int64()}
}

func decodeUnregisterBroker(r *kbin.Reader) Change {
	return &UnregisterBrokerRecord{BrokerID: r.Int32(), BrokerEpoch: r.Int64()}
}

func decodeRegisterBroker(r *kbin.Reader, version uint32) Change {
	c := &RegisterBrokerRecord{BrokerID: r.Int32()}
	if version >= 2 {
		r.Bool() // IsMigratingZkBroker
	}
	c.IncarnationID = r.Uuid()
	c.BrokerEpoch = r.Int64()
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		c.EndPoints = append(c.EndPoints, BrokerEndPoint{
			Name: r.CompactString(), Host: r.CompactString(), Port: r.Uint16(), SecurityProtocol: r.Int16(),
		})
		skipTags(r)
	}
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		c.Features = append(c.Features, BrokerFeature{Name: r.CompactString(), Min: r.Int16(), Max: r.Int16()})
		skipTags(r)
	}
	c.Rack = r.CompactNullableString()
	c.Fenced = r.Bool()
	if version >= 1 {
		c.InControlledShutdown = r.Bool()
	}
	eachTag(r, func(tag uint32, r *kbin.Reader) {
		if tag == 0 {
			c.LogDirs = ids(r)
		}
	})
	return c
}

func decodeBrokerRegistrationChange(r *kbin.Reader, _ uint32) Change {
	c := &BrokerRegistrationChangeRecord{BrokerID: r.Int32(), BrokerEpoch: r.Int64()}
	eachTag(r, func(tag uint32, r *kbin.Reader) {
		switch tag {
		case 0:
			c.Fenced = r.Int8()
		case 1:
			c.InControlledShutdown = r.Int8()
		case 2:
			c.LogDirs = ids(r)
		}
	})
	return c
}

// decodeFencing returns the decoder of FenceBrokerRecord or UnfenceBrokerRecord, which early versions of Kafka write in
// place of a BrokerRegistrationChangeRecord.
func decodeFencing(fenced int8) func(*kbin.Reader) Change {
	return func(r *kbin.Reader) Change {
		return &BrokerRegistrationChangeRecord{BrokerID: r.Int32(), BrokerEpoch: r.Int64(), Fenced: fenced}
	}
}

func decodeClearELR(r *kbin.Reader) Change {
	return &clearELRRecord{TopicName: r.CompactString()}
}
