package data

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/wait"
	"millrace/segment/batch"
)

// Caller sends a request to a broker, which may be this one, and calls done once.
type Caller = func(broker int32, req kmsg.Request, done func(kmsg.Response, error))

// ProduceTo sends a batch that this broker has made, such as dead letters or audit events, to the leader of a partition.
// It returns nil when the batch is committed. An error code in the response is returned as a *kerr.Error. If ctx ends
// before the response arrives, the request may still be in flight, so the caller must not modify b afterwards.
func ProduceTo(ctx context.Context, call Caller, t *meta.Topic, partition int32, b batch.Batch) error {
	// Version 13 names the topic by its ID, and acks=-1 waits for all in-sync replicas.
	req := &kmsg.ProduceRequest{Version: 13, Acks: -1, Topics: []kmsg.ProduceRequestTopic{{
		TopicID: t.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: b}},
	}}}
	resp, err := wait.Result(ctx, func(done func(kmsg.Response, error)) { call(t.Partitions[partition].Leader, req, done) })
	if err != nil {
		return err
	}
	topics := resp.(*kmsg.ProduceResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return kerr.UnknownServerError
	}
	return kerr.ErrorForCode(topics[0].Partitions[0].ErrorCode)
}
