package content

import (
	"millrace/broker/api/group"
	"millrace/broker/api/share/sharestate"
	"millrace/broker/api/txn"
	"millrace/broker/meta"
)

// internalFields returns nil unless a topic is one of the coordinators'.
func internalFields(topic string) recordFields {
	switch topic {
	case meta.ConsumerOffsets:
		return group.RecordFields
	case meta.TransactionState:
		return txn.RecordFields
	case meta.ShareGroupState:
		return sharestate.RecordFields
	}
	return nil
}
