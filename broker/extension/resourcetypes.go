package extension

// StatusResourceType is the type of resource under which DescribeConfigs reports a broker's status; see package status.
// Kafka's types are powers of two.
const StatusResourceType = 101

// The types of resource under which DescribeConfigs lists and cancels delayed messages; see package waiting.
const (
	ListWaitingResourceType   = 110
	CancelWaitingResourceType = 111
)

// The types of resource under which DescribeConfigs finds and traces records; see package trace.
const (
	FindResourceType  = 104
	TraceResourceType = 105
)

// The types of resource under which DescribeConfigs lists and closes connections; see package connections.
const (
	ListConnectionsResourceType = 120
	CloseConnectionResourceType = 121
)
