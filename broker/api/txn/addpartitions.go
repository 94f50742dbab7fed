package txn

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/server"
)

// firstBrokerVersion is the first version of AddPartitionsToTxn that brokers send instead of producers.
const firstBrokerVersion = 4

// AddPartitionsToTxn handles the AddPartitionsToTxn request (key 24, versions 0-5). Producers send the versions up to 3.
// The leaders of partitions send the later ones, which hold several transactions and may only ask for verification. It
// does not block.
func (s *Service) AddPartitionsToTxn(c server.Client, req *kmsg.AddPartitionsToTxnRequest, reply func(*kmsg.AddPartitionsToTxnResponse)) {
	resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	if req.Version < firstBrokerVersion {
		s.addForProducer(c.User(), req, resp, reply)
		return
	}
	resp.Transactions = make([]kmsg.AddPartitionsToTxnResponseTransaction, len(req.Transactions))
	unanswered := coordinator.NewCountdown(func() { reply(resp) })
	for i, t := range req.Transactions {
		unanswered.Add()
		s.addOrVerify(c.User(), t, req.Version, func(result partitionErrors) {
			resp.Transactions[i] = withCodes(t, func(p meta.TopicPartition) int16 { return errorCode(result(p), true) })
			unanswered.Release()
		})
	}
	unanswered.Release()
}

// addForProducer handles the versions that hold one transaction.
func (s *Service) addForProducer(u fair.User, req *kmsg.AddPartitionsToTxnRequest, resp *kmsg.AddPartitionsToTxnResponse, reply func(*kmsg.AddPartitionsToTxnResponse)) {
	t := kmsg.AddPartitionsToTxnRequestTransaction{TransactionalID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch}
	for _, topic := range req.Topics {
		t.Topics = append(t.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic(topic))
	}
	s.addOrVerify(u, t, req.Version, func(result partitionErrors) {
		for _, topic := range req.Topics {
			rt := kmsg.AddPartitionsToTxnResponseTopic{Topic: topic.Topic}
			for _, p := range topic.Partitions {
				rt.Partitions = append(rt.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{
					Partition: p, ErrorCode: errorCode(result(meta.TopicPartition{Topic: topic.Topic, Partition: p}), req.Version >= 2),
				})
			}
			resp.Topics = append(resp.Topics, rt)
		}
		reply(resp)
	})
}

// partitionErrors returns the outcome of a request for one of its partitions.
type partitionErrors func(meta.TopicPartition) *kerr.Error

// addOrVerify handles one transaction of a request. If one partition is invalid, none is added.
func (s *Service) addOrVerify(u fair.User, t kmsg.AddPartitionsToTxnRequestTransaction, requestVersion int16, done func(partitionErrors)) {
	var partitions []meta.TopicPartition
	outdated := false // this broker or the leader has old metadata
	for _, topic := range t.Topics {
		partitions = appendPartitions(partitions, topic.Topic, topic.Partitions)
		if id, ok := topicIDOf(&topic.UnknownTags); ok {
			known, _ := s.opts.Topics.TopicID(topic.Topic)
			outdated = outdated || id != known
		}
	}
	fromBroker := requestVersion >= firstBrokerVersion
	invalid := func(p meta.TopicPartition) *kerr.Error {
		switch {
		case !fromBroker && meta.IsInternal(p.Topic), p.Topic == meta.AuditLog:
			return kerr.TopicAuthorizationFailed
		case isView(s.opts.Topics, p.Topic):
			return kerr.InvalidTopicException
		case !exists(s.opts.Topics, p):
			return kerr.UnknownTopicOrPartition
		}
		return nil
	}
	p := producer{t.ProducerID, t.ProducerEpoch}
	switch {
	case outdated:
		done(func(meta.TopicPartition) *kerr.Error { return kerr.CoordinatorNotAvailable })
	case slices.ContainsFunc(partitions, func(tp meta.TopicPartition) bool { return invalid(tp) != nil }):
		done(func(tp meta.TopicPartition) *kerr.Error { return cmp.Or(invalid(tp), kerr.OperationNotAttempted) })
	case t.VerifyOnly:
		m, err := s.lookup(t.TransactionalID)
		done(func(tp meta.TopicPartition) *kerr.Error { return cmp.Or(err, m.verify(p, tp)) })
	default:
		s.add(u, t.TransactionalID, p, newPartitionSet(partitions), clientVersion(fromBroker), func(err *kerr.Error) {
			done(func(meta.TopicPartition) *kerr.Error { return err })
		})
	}
}

func (s *Service) add(u fair.User, id string, p producer, partitions partitionSet, version int8, done func(*kerr.Error)) {
	s.submit(id, &request{
		user:   u,
		decide: func(m metadata, in inputs) decision { return m.add(p, partitions, version, in) },
		answer: func(_ producer, err *kerr.Error) { done(err) },
	})
}
