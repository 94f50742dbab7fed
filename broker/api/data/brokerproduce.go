package data

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/server"
	"millrace/segment"
)

// ProduceForBroker handles a Produce request (version 13) that a broker, possibly this one, sends to write audit events or
// dead letters. Dead letters are the records that a share group has given up on. ProduceForBroker returns at once, and
// calls reply when every batch is committed or has failed. A batch waits for the whole ISR, whatever the request's acks.
func (s *Service) ProduceForBroker(_ server.Client, req *kmsg.ProduceRequest, reply func(*kmsg.ProduceResponse)) {
	go func() {
		resp := req.ResponseKind().(*kmsg.ProduceResponse)
		for _, t := range req.Topics {
			out := kmsg.ProduceResponseTopic{TopicID: t.TopicID}
			for _, p := range t.Partitions {
				result := kmsg.NewProduceResponseTopicPartition()
				result.Partition = p.Partition
				result.ErrorCode = s.appendForBroker(t.TopicID, p.Partition, p.Records)
				out.Partitions = append(out.Partitions, result)
			}
			resp.Topics = append(resp.Topics, out)
		}
		reply(resp)
	}()
}

// appendForBroker appends one batch to the partition with the given index. It returns when the batch is committed or has
// failed.
func (s *Service) appendForBroker(topicID [16]byte, index int32, records []byte) (errorCode int16) {
	t := s.opts.Replicas.TopicByID(topicID)
	p, err := s.Leader(topicID, index)
	if t == nil || err != nil {
		return kerr.NotLeaderForPartition.Code
	}
	// Validate a copy, because the validation may modify the batch, and records belongs to the caller.
	b, err := s.newCheckSession().FromBroker(t, bytes.Clone(records))
	if err != nil {
		return ErrorCode(err)
	}
	result := make(chan int16, 1)
	brokerWrite(p, b, segment.TxnRules{FromBroker: true}, func(code int16) { result <- code })
	return <-result
}
