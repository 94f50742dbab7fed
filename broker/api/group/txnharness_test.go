package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
)

// txnCoordinator stands for the transaction coordinator. It confirms every request unless hold is set.
type txnCoordinator struct {
	hold  bool
	asked []kmsg.AddPartitionsToTxnRequestTransaction
	done  []func(kmsg.AddPartitionsToTxnResponseTransaction)
}

func (c *txnCoordinator) AddToTransaction(t kmsg.AddPartitionsToTxnRequestTransaction, done func(kmsg.AddPartitionsToTxnResponseTransaction)) {
	c.asked, c.done = append(c.asked, t), append(c.done, done)
	if !c.hold {
		c.answer(len(c.done)-1, 0)
	}
}

// answer answers the i-th request.
func (c *txnCoordinator) answer(i int, code int16) {
	c.done[i](kmsg.AddPartitionsToTxnResponseTransaction{Topics: []kmsg.AddPartitionsToTxnResponseTransactionTopic{{
		Topic: OffsetsTopic, Partitions: []kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{{ErrorCode: code}},
	}}})
}

// txnRequest commits an offset of the topic t1 for the group g, in producer epoch 3.
func txnRequest(producerID int64, partition int32, offset int64) *kmsg.TxnOffsetCommitRequest {
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.Version, r.TransactionalID, r.Group, r.ProducerID, r.ProducerEpoch = 4, "tx", "g", producerID, 3
	r.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t1", TopicID: [16]byte{1},
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: partition, Offset: offset, LeaderEpoch: 5}}}}
	return r
}

// txnCommitAsync sends a TxnOffsetCommit. The reply is the code of its first partition.
func (b *bench) txnCommitAsync(r *kmsg.TxnOffsetCommitRequest) *future[int16] {
	f := &future[int16]{t: b.t, what: "TxnOffsetCommit"}
	b.s.TxnOffsetCommit(b.client(), r, func(resp *kmsg.TxnOffsetCommitResponse) { f.set(resp.Topics[0].Partitions[0].ErrorCode) })
	b.settle()
	return f
}

func (b *bench) txnCommit(producerID int64, partition int32, offset int64) {
	b.t.Helper()
	wantCode(b.t, "TxnOffsetCommit", b.txnCommitAsync(txnRequest(producerID, partition, offset)).get(), 0)
}

// markerAsync sends a marker to the partition of the group g.
func (b *bench) markerAsync(m kmsg.WriteTxnMarkersRequestMarker) *future[int16] {
	f := &future[int16]{t: b.t, what: "marker"}
	b.s.WriteMarker(&m, OffsetsTopic, coordinator.PartitionFor("g", b.disk.topics[OffsetsTopic].partitions), f.set)
	b.settle()
	return f
}

func marker(producerID int64, commit bool) kmsg.WriteTxnMarkersRequestMarker {
	return kmsg.WriteTxnMarkersRequestMarker{ProducerID: producerID, ProducerEpoch: 3, Committed: commit}
}

func (b *bench) endTxn(producerID int64, commit bool) {
	b.t.Helper()
	wantCode(b.t, "marker", b.markerAsync(marker(producerID, commit)).get(), 0)
}

// unstable is what stableOffset returns for UNSTABLE_OFFSET_COMMIT.
const unstable = -88

// stableOffset fetches an offset of the topic t1 for the group g with RequireStable.
func (b *bench) stableOffset(partition int32) int64 {
	b.t.Helper()
	r := fetchRequest("t1", partition, "g")
	r.RequireStable = true
	g := b.fetch(r).Groups[0]
	wantCode(b.t, "OffsetFetch", g.ErrorCode, 0)
	p := g.Topics[0].Partitions[0]
	if p.ErrorCode == kerr.UnstableOffsetCommit.Code && p.Offset == -1 {
		return unstable
	}
	wantCode(b.t, "OffsetFetch", p.ErrorCode, 0)
	return p.Offset
}

// wantOffsets checks what OffsetFetch gives without and with RequireStable.
func (b *bench) wantOffsets(partition int32, committed, stable int64) {
	b.t.Helper()
	if c, s := b.committed("g", "t1", partition), b.stableOffset(partition); c != committed || s != stable {
		b.t.Fatalf("partition %d has offset %d and stable offset %d, want %d and %d", partition, c, s, committed, stable)
	}
}
