package oracle

import "github.com/twmb/franz-go/pkg/kmsg"

func (p *txnProducer) initRequest() *kmsg.InitProducerIDRequest {
	return &kmsg.InitProducerIDRequest{
		TransactionalID: &p.txnID, TransactionTimeoutMillis: p.timeoutMs, ProducerID: p.id, ProducerEpoch: p.epoch,
	}
}

// addRequest fills in both the form of clients (up to version 3) and that of brokers.
func (p *txnProducer) addRequest(partitions ...int32) *kmsg.AddPartitionsToTxnRequest {
	return &kmsg.AddPartitionsToTxnRequest{
		TransactionalID: p.txnID, ProducerID: p.id, ProducerEpoch: p.epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: p.topic, Partitions: partitions}},
		Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{{
			TransactionalID: p.txnID, ProducerID: p.id, ProducerEpoch: p.epoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: p.topic, Partitions: partitions}},
		}},
	}
}

func (p *txnProducer) verifyRequest(partitions ...int32) *kmsg.AddPartitionsToTxnRequest {
	req := p.addRequest(partitions...)
	req.Transactions[0].VerifyOnly = true
	return req
}

func (p *txnProducer) addOffsetsRequest(group string) *kmsg.AddOffsetsToTxnRequest {
	return &kmsg.AddOffsetsToTxnRequest{TransactionalID: p.txnID, ProducerID: p.id, ProducerEpoch: p.epoch, Group: group}
}

func (p *txnProducer) endRequest(commit bool) *kmsg.EndTxnRequest {
	return &kmsg.EndTxnRequest{TransactionalID: p.txnID, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: commit}
}

// produceRequest holds a transactional batch of two records at p's next sequence.
func (p *txnProducer) produceRequest(partition int32) *kmsg.ProduceRequest {
	return p.produceBatch(partition, batch{records: values(2), attributes: transactionalBit, producer: &p.producer})
}

func (p *txnProducer) produceBatch(partition int32, b batch) *kmsg.ProduceRequest {
	req := produceTo(p.topic, partition, b.bytes())
	req.TransactionID = &p.txnID
	return req
}

// offsetRequest commits an offset of partition 0 from outside any generation.
func (p *txnProducer) offsetRequest(group string, offset int64) *kmsg.TxnOffsetCommitRequest {
	return &kmsg.TxnOffsetCommitRequest{
		TransactionalID: p.txnID, Group: group, ProducerID: p.id, ProducerEpoch: p.epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: p.topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{
			{Offset: offset, LeaderEpoch: -1, Metadata: new("")},
		}}},
	}
}

// markerRequest asks for a marker in partition 0, as the coordinator or an administrator does.
func (p *txnProducer) markerRequest(commit bool, coordinatorEpoch int32) *kmsg.WriteTxnMarkersRequest {
	marker := kmsg.WriteTxnMarkersRequestMarker{
		ProducerID: p.id, ProducerEpoch: p.epoch, Committed: commit, CoordinatorEpoch: coordinatorEpoch,
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: p.topic, Partitions: []int32{0}}},
	}
	if !p.addsExplicitly {
		marker.TransactionVersion = 2
	}
	return &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{marker}}
}

func txnCoordinatorOf(version int16, txnID string) *kmsg.FindCoordinatorRequest {
	req := coordinatorOf(version, txnID)
	req.CoordinatorType = 1
	return req
}

func describeTxns(txnIDs ...string) *kmsg.DescribeTransactionsRequest {
	return &kmsg.DescribeTransactionsRequest{TransactionalIDs: txnIDs}
}

// committedFetch is fetchFrom with isolation level read_committed.
func committedFetch(topic string, offset int64) *kmsg.FetchRequest {
	req := fetchFrom(topic, offset)
	req.IsolationLevel = 1
	return req
}

// committedOffsetsAt is offsetsAt for partition 0 with isolation level read_committed.
func committedOffsetsAt(topic string, timestamp int64) *kmsg.ListOffsetsRequest {
	req := offsetsAt(topic, 0, timestamp)
	req.IsolationLevel = 1
	return req
}

// stableOffset is committed for partition 0 with RequireStable.
func stableOffset(version int16, group, topic string) *kmsg.OffsetFetchRequest {
	req := committed(version, group, topic, 0)
	req.RequireStable = true
	return req
}
