package extension

import "github.com/twmb/franz-go/pkg/kmsg"

// The types of resource under which DescribeConfigs carries the requests. Kafka's types are powers of two.
const (
	StatusResourceType          = 101 // package status
	FindResourceType            = 104 // package trace
	TraceResourceType           = 105
	CountResourceType           = 107 // package counts
	LagTimeResourceType         = 108 // package lagtime
	TopicTrafficResourceType    = 109 // package status
	ListWaitingResourceType     = 110 // package waiting
	CancelWaitingResourceType   = 111
	PurgeResourceType           = 112 // package purge
	ListConnectionsResourceType = 120 // package connections
	CloseConnectionResourceType = 121
	MirrorStatusResourceType    = 122 // package mirrors
	MirrorCommandResourceType   = 123
	MirrorNodeResourceType      = 124 // between brokers; see package mirror
	TierStatusResourceType      = 125 // package tiers
	TierTopicResourceType       = 126
	BackupResourceType          = 127
	RegistryResourceType        = 117 // package schemas
	RegistryNodeResourceType    = 118 // between brokers; see package registry
	TierNodeResourceType        = 119 // between brokers; see package tier
)

// Kind declares who may send a request, and how it is audited.
type Kind struct {
	// Needs is the operation that the client must be allowed On the cluster, or on the topic that the request names.
	// If On is Any, the query names many resources, and the handler checks each.
	Needs kmsg.ACLOperation
	On    kmsg.ACLResourceType
	// AuditedAs is the operation in the audit log. It is empty if the request changes nothing.
	AuditedAs string
}

// Kinds has a row for each request. A broker does not start unless it has a handler for each row.
var Kinds = map[kmsg.ConfigResourceType]Kind{
	StatusResourceType:          {kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, ""},
	FindResourceType:            {kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, ""},
	TraceResourceType:           {kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, ""},
	CountResourceType:           {kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeAny, ""},
	LagTimeResourceType:         {kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeAny, ""},
	TopicTrafficResourceType:    {kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, ""},
	ListWaitingResourceType:     {kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, ""},
	CancelWaitingResourceType:   {kmsg.ACLOperationDelete, kmsg.ACLResourceTypeTopic, "CancelDelayedMessages"},
	PurgeResourceType:           {kmsg.ACLOperationDelete, kmsg.ACLResourceTypeTopic, "PurgeTopic"},
	ListConnectionsResourceType: {kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, ""},
	CloseConnectionResourceType: {kmsg.ACLOperationAlter, kmsg.ACLResourceTypeCluster, "CloseConnection"},
	MirrorStatusResourceType:    {kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, ""},
	MirrorCommandResourceType:   {kmsg.ACLOperationAlter, kmsg.ACLResourceTypeCluster, "AlterMirror"},
	MirrorNodeResourceType:      {kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, ""}, // its handler refuses all clients
	TierStatusResourceType:      {kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, ""},
	TierTopicResourceType:       {kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, ""},
	BackupResourceType:          {kmsg.ACLOperationAlter, kmsg.ACLResourceTypeCluster, "AlterBackups"},
	RegistryResourceType:        {kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeAny, ""},     // its handler audits changes
	RegistryNodeResourceType:    {kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, ""}, // its handler refuses all clients
	TierNodeResourceType:        {kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, ""}, // likewise
}
