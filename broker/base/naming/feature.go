package naming

// LevelFeature is the feature (KIP-584) whose level says what nodes may write to the metadata log and send to each other.
// Nodes of different versions can form a cluster as long as each supports its level.
const LevelFeature = "millrace.version"

// OldestLevel is the lowest feature level that this version accepts. Version 1.0.0 records it in some clusters that began as one node.
const OldestLevel int16 = 8

// BaseLevel is the feature level that every release supports. This version treats the levels from OldestLevel to BaseLevel alike.
const BaseLevel int16 = 12

// HighestLevel is the highest feature level that this version supports. Only package metatest assigns to it.
var HighestLevel = BaseLevel

// Kafka's features that select protocols.
const (
	// TransactionFeature at level 1 has flexible records in __transaction_state. With level 2, clients get a new epoch
	// for each transaction (KIP-890).
	TransactionFeature = "transaction.version"
	// GroupFeature at level 1 enables consumer groups (KIP-848).
	GroupFeature = "group.version"
	// ShareFeature at level 1 enables share groups (KIP-932), and at level 2 their dead letter topics (KIP-1191).
	ShareFeature = "share.version"
	// StreamsFeature at level 1 enables streams groups (KIP-1071).
	StreamsFeature = "streams.version"
)
