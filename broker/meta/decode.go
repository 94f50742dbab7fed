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
	t, ok := recordTypes[key]
	if !ok {
		return nil, fmt.Errorf("metadata record has unknown type %d", key)
	}
	if version > t.maxVersion {
		return nil, fmt.Errorf("metadata record of type %d has version %d, but the highest supported version is %d", key, version, t.maxVersion)
	}
	if t.empty == nil {
		return &opaqueRecord{key, bytes.Clone(value)}, nil
	}
	record, c := t.empty(), &codec{reading: true, key: key, version: version, in: r}
	record.layout(c)
	if !c.in.Ok() {
		return nil, fmt.Errorf("metadata record of type %d, version %d, %d bytes is malformed", key, version, len(value))
	}
	return record, nil
}

var recordTypes = map[uint32]struct {
	maxVersion uint32
	empty      func() Change // with the defaults of the tagged fields; nil: the record is opaque
}{
	keyRegisterBroker:           {4, func() Change { return &RegisterBrokerRecord{} }},
	keyUnregisterBroker:         {0, func() Change { return &UnregisterBrokerRecord{} }},
	keyTopic:                    {0, func() Change { return &TopicRecord{} }},
	keyPartition:                {2, func() Change { return &PartitionRecord{} }},
	keyConfig:                   {0, func() Change { return &ConfigRecord{} }},
	keyPartitionChange:          {2, func() Change { return &PartitionChangeRecord{Leader: LeaderUnchanged, LeaderRecoveryState: -1} }},
	keyFenceBroker:              {0, func() Change { return &BrokerRegistrationChangeRecord{Fenced: 1} }},
	keyUnfenceBroker:            {0, func() Change { return &BrokerRegistrationChangeRecord{Fenced: -1} }},
	keyRemoveTopic:              {0, func() Change { return &RemoveTopicRecord{} }},
	keyDelegationToken:          {0, func() Change { return &DelegationTokenRecord{} }},
	keyUserScramCredential:      {0, func() Change { return &UserScramCredentialRecord{} }},
	keyFeatureLevel:             {0, func() Change { return &FeatureLevelRecord{} }},
	keyClientQuota:              {0, func() Change { return &ClientQuotaRecord{} }},
	keyProducerIDs:              {0, func() Change { return &ProducerIDsRecord{} }},
	keyBrokerRegistrationChange: {3, func() Change { return &BrokerRegistrationChangeRecord{} }},
	keyAccessControlEntry:       {0, func() Change { return &AccessControlEntryRecord{} }},
	keyRemoveAccessControlEntry: {0, func() Change { return &RemoveAccessControlEntryRecord{} }},
	keyNoOp:                     {0, func() Change { return &NoOpRecord{} }},
	keyZkMigrationState:         {0, nil},
	keyRemoveUserScram:          {0, func() Change { return &RemoveUserScramCredentialRecord{} }},
	keyBeginTransaction:         {0, func() Change { return &beginTransactionRecord{} }},
	keyEndTransaction:           {0, func() Change { return &endTransactionRecord{} }},
	keyAbortTransaction:         {0, func() Change { return &abortTransactionRecord{} }},
	keyRemoveDelegationToken:    {0, func() Change { return &RemoveDelegationTokenRecord{} }},
	keyRegisterController:       {0, nil},
	keyClearElr:                 {0, func() Change { return &clearELRRecord{} }},
	keyUnregisterController:     {0, nil},
}
