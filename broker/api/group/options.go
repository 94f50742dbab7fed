package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/net/server"
)

// OffsetsTopic is the internal topic that stores groups and their committed offsets.
const OffsetsTopic = "__consumer_offsets"

// Config holds the broker configs that apply to groups.
type Config = config.GroupCoordinator

// Options configures a Service.
type Options struct {
	coordinator.Host
	// Image returns the current metadata, from which the heartbeat protocols take topics, configs and features.
	Image func() *meta.Image
	// AddToTransaction asks a transaction's coordinator to add or to verify partitions. It must not block, and calls done
	// once.
	AddToTransaction func(t kmsg.AddPartitionsToTxnRequestTransaction, done func(kmsg.AddPartitionsToTxnResponseTransaction))
	// CreateTopics creates the internal topics of a streams group in the name of a client. It may block.
	CreateTopics func(server.Client, *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse
	// MayCreate reports whether a client may create a topic. If MayCreate is nil, every client may create any topic.
	MayCreate func(c server.Client, topic string) bool
	// MayMatch reports whether the regular expression with which a client subscribes may match a topic. If MayMatch is nil,
	// it may match any topic.
	MayMatch func(c server.Client, topic string) bool
	// ShareState reaches the share coordinators, which store the positions of share groups.
	ShareState ShareState
	// HighWatermark returns the high watermark of this broker's replica of a partition. It returns 0 unless the replica is
	// in sync in the partition's leader epoch according to t.
	//
	// It is used for queues: topics that delete the records that their groups have consumed. An offset that is committed for
	// a queue is compared with the log end (logend.go). An offset at or below the result is known to be within the log, so
	// the partition's leader need not be asked.
	HighWatermark func(t *meta.Topic, partition int32) int64
	// Call sends a request to a broker. It must not block, and calls done once.
	Call func(node int32, req kmsg.Request, done func(kmsg.Response, error))
	// LogRefusal tells the operator why a client cannot join a group. It must not block, and may be nil.
	LogRefusal func(c server.Client, group, reason string)
	Config     Config
	// ExpiryMs returns the time, in Unix milliseconds, that is used to expire offsets.
	ExpiryMs func() int64
}
