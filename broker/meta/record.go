package meta

// Change is one record of the metadata log. Only types of this package implement it. They have Kafka's names.
type Change interface {
	// layout passes the frame and the fields to c, in the order in which they are stored.
	layout(c *codec)
	// apply applies the change to a draft. It returns an error if the change is not valid in that state.
	apply(d *draft) error
}

// TopicRecord creates a topic. Its ConfigRecords and PartitionRecords follow.
type TopicRecord struct {
	Name string
	ID   ID
}

// PartitionRecord creates a partition. The partitions of a topic come in order.
type PartitionRecord struct {
	Partition           int32
	TopicID             ID
	Replicas            []int32
	ISR                 []int32
	RemovingReplicas    []int32
	AddingReplicas      []int32
	Leader              int32
	LeaderRecoveryState int8
	LeaderEpoch         int32
	PartitionEpoch      int32
	Directories         []ID // one for each replica; nil: unassigned
	EligibleLeaders     []int32
	LastKnownELR        []int32
	UncleanEpoch        int32  // in uncleanTag
	CutTo               *int64 // in cutTag
}

// Millrace's own tagged fields in the two records of a partition. Kafka ignores them.
const (
	uncleanTag = 10_000
	cutTag     = 10_001
)

// NoCut, as the CutTo of a PartitionChangeRecord, removes that of the partition.
const NoCut int64 = -1

// ConfigRecord sets a config of a resource, or removes it if Value is nil.
type ConfigRecord struct {
	Resource
	Key   string
	Value *string
}

// PartitionChangeRecord changes a partition. A nil slice leaves its field unchanged, and an empty non-nil slice clears
// it.
type PartitionChangeRecord struct {
	Partition           int32
	TopicID             ID
	ISR                 []int32
	Leader              int32 // LeaderUnchanged: no change; -1: no leader now
	Replicas            []int32
	RemovingReplicas    []int32
	AddingReplicas      []int32
	LeaderRecoveryState int8 // -1: no change
	Directories         []ID
	EligibleLeaders     []int32
	LastKnownELR        []int32
	Unclean             bool   // in uncleanTag: the new leader may lack committed records
	CutTo               *int64 // in cutTag; nil: no change
}

// LeaderUnchanged, as the Leader of a PartitionChangeRecord, keeps the leader and the leader epoch.
const LeaderUnchanged int32 = -2

// RemoveTopicRecord removes a topic, its partitions and its configs.
type RemoveTopicRecord struct{ ID ID }

// ProducerIDsRecord records that all producer IDs below NextProducerID are reserved.
type ProducerIDsRecord struct {
	BrokerID       int32
	BrokerEpoch    int64
	NextProducerID int64
}

// FeatureLevelRecord finalizes a feature level; 0 removes it.
type FeatureLevelRecord struct {
	Name  string
	Level int16
}

// RegisterBrokerRecord registers a broker.
type RegisterBrokerRecord struct {
	BrokerID      int32
	IncarnationID ID
	BrokerEpoch   int64
	EndPoints     []BrokerEndPoint
	Features      []BrokerFeature
	Rack          *string
	Fenced        bool
	// InControlledShutdown is set once the broker has asked to stop.
	InControlledShutdown bool
	LogDirs              []ID // the log dirs that have not failed
}

// BrokerRegistrationChangeRecord changes the registration that has the given epoch.
type BrokerRegistrationChangeRecord struct {
	BrokerID             int32
	BrokerEpoch          int64
	Fenced               int8 // 1: fence; -1: unfence; 0: no change
	InControlledShutdown int8 // 1: begin; 0: no change
	LogDirs              []ID // nil: no change
}

// clearELRRecord empties the eligible leader replicas of a topic, or of all topics if the name is empty. Only Kafka
// writes it.
type clearELRRecord struct{ TopicName string }

// UnregisterBrokerRecord removes a broker's registration.
type UnregisterBrokerRecord struct {
	BrokerID    int32
	BrokerEpoch int64
}

// BrokerEndPoint is one listener of a broker.
type BrokerEndPoint struct {
	Name             string
	Host             string
	Port             uint16
	SecurityProtocol int16
}

// BrokerFeature is the range of levels of a feature that a broker supports.
type BrokerFeature struct {
	Name     string
	Min, Max int16
}

// beginTransactionRecord, endTransactionRecord and abortTransactionRecord enclose a
// commit of several batches. Only the Store writes and reads them.
type (
	beginTransactionRecord struct{}
	endTransactionRecord   struct{}
	abortTransactionRecord struct{}
)

// NoOpRecord only takes up an offset. The quorum writes one for each new leader and each change of its members.
type NoOpRecord struct{}

// opaqueRecord is a record that Millrace does not use, such as a controller's registration. Snapshots repeat these
// records in their order, so that they are not lost when the start of the log is deleted.
type opaqueRecord struct {
	Type  uint32
	Value []byte // with the frame
}

// API keys of the records (Kafka's MetadataRecordType).
const (
	keyRegisterBroker           = 0
	keyUnregisterBroker         = 1
	keyTopic                    = 2
	keyPartition                = 3
	keyConfig                   = 4
	keyPartitionChange          = 5
	keyFenceBroker              = 7
	keyUnfenceBroker            = 8
	keyRemoveTopic              = 9
	keyDelegationToken          = 10
	keyUserScramCredential      = 11
	keyFeatureLevel             = 12
	keyClientQuota              = 14
	keyProducerIDs              = 15
	keyBrokerRegistrationChange = 17
	keyAccessControlEntry       = 18
	keyRemoveAccessControlEntry = 19
	keyNoOp                     = 20
	keyZkMigrationState         = 21
	keyRemoveUserScram          = 22
	keyBeginTransaction         = 23
	keyEndTransaction           = 24
	keyAbortTransaction         = 25
	keyRemoveDelegationToken    = 26
	keyRegisterController       = 27
	keyClearElr                 = 28
	keyUnregisterController     = 29
)
