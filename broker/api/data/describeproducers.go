package data

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/cost"
	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/net/wire"
)

// DescribeProducers lists the active producers of partitions (KIP-664).
func (s *Service) DescribeProducers(c server.Client, req *kmsg.DescribeProducersRequest) *kmsg.DescribeProducersResponse {
	resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
	// A request may name a partition many times. To bound the response, repeats beyond wire.MaxRepeats are left out.
	withinRepeatLimit := wire.LimitRepeats[meta.TopicPartition]()
	for _, t := range req.Topics {
		rt := kmsg.NewDescribeProducersResponseTopic()
		rt.Topic = t.Topic
		topicErr := s.checkDescribable(t.Topic)
		for _, i := range t.Partitions {
			if !withinRepeatLimit(meta.TopicPartition{Topic: t.Topic, Partition: i}) {
				continue
			}
			rp := kmsg.NewDescribeProducersResponseTopicPartition()
			rp.Partition = i
			if topicErr != nil { // as in Kafka, a missing topic gets an error message but a missing partition does not
				rp.ErrorCode, rp.ErrorMessage = topicErr.Code, &topicErr.Description
				rt.Partitions = append(rt.Partitions, rp)
				continue
			}
			// A view is a topic that shows the records of another one, its source. For a view, LookupSource returns the
			// source's partition. The producers of that partition are not the view's, so the view's list stays empty.
			partition, err := s.opts.Replicas.LookupSource(t.Topic, i)
			isView := err == nil && partition.Topic != t.Topic
			if err == nil && !isView {
				for _, producer := range partition.Log().Producers() {
					rp.ActiveProducers = append(rp.ActiveProducers, kmsg.DescribeProducersResponseTopicPartitionActiveProducer{
						ProducerID:            producer.ProducerID,
						ProducerEpoch:         producer.ProducerEpoch,
						LastSequence:          producer.LastSequence,
						LastTimestamp:         producer.LastTimestamp,
						CoordinatorEpoch:      producer.CoordinatorEpoch,
						CurrentTxnStartOffset: producer.CurrentTxnStartOffset,
					})
				}
			}
			rp.ErrorCode = ErrorCode(err)
			// Charge the list to the request's memory budget. If that fails, stop. The dispatcher then replaces the
			// incomplete response with an error.
			if len(rp.ActiveProducers) > 0 {
				if fits := cost.TicketOf(c.Context()).Add(&rp); !fits {
					return resp
				}
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// checkDescribable returns the error that applies to all partitions of a topic, or nil.
func (s *Service) checkDescribable(name string) *kerr.Error {
	switch {
	case meta.ValidateTopicName(name) != nil:
		return kerr.InvalidTopicException
	case s.opts.Replicas.Topic([]byte(name)) == nil:
		return kerr.UnknownTopicOrPartition
	}
	return nil
}
