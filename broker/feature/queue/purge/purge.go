// Package purge defines the request that drops all records of a partition, including its waiting messages.
package purge

// Query names the partition to purge.
type Query struct {
	Partition int32 `json:"partition"`
	// TopicID keeps a repeated request from purging a new topic with the same name.
	TopicID []byte `json:"topic_id"`
}

// Answer says that all in-sync replicas have dropped the records below StartOffset.
type Answer struct {
	Partition   int32 `json:"partition"`
	StartOffset int64 `json:"start_offset"`
}
