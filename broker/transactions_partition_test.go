package broker_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/broker/brokertest"
	"millrace/segment/batch"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// txnWriter is a transactional producer of topic t that sends single requests.
type txnWriter struct {
	t     *testing.T
	c     *brokertest.Conn
	name  string
	id    int64
	epoch int16
}

func newTxnWriter(t *testing.T, n *brokertest.Node, name string) *txnWriter {
	t.Helper()
	c := n.Dial(t)
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		c.Do(&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: 1, CoordinatorKey: name})
		resp := c.Do(&kmsg.InitProducerIDRequest{
			Version: 5, TransactionalID: &name, TransactionTimeoutMillis: 600_000, ProducerID: -1, ProducerEpoch: -1,
		}).(*kmsg.InitProducerIDResponse)
		if resp.ErrorCode == 0 {
			return &txnWriter{t, c, name, resp.ProducerID, resp.ProducerEpoch}
		}
		if time.Now().After(deadline) {
			t.Fatal(kerr.ErrorForCode(resp.ErrorCode))
		}
	}
}

// request returns a Produce request with n records for each of the partitions.
func (w *txnWriter) request(version int16, sequence int32, n int, partitions ...int32) *kmsg.ProduceRequest {
	recs := records(w.t, n, func(b *batch.Builder) {
		b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = w.id, w.epoch, sequence, true
	})
	req := produceRequest(version, -1, "t", 0, recs)
	req.TransactionID, req.Topics[0].Partitions = &w.name, nil
	for _, p := range partitions {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: recs})
	}
	return req
}

func (w *txnWriter) want(what string, resp kmsg.Response, want error) {
	w.t.Helper()
	for _, p := range resp.(*kmsg.ProduceResponse).Topics[0].Partitions {
		if got := kerr.ErrorForCode(p.ErrorCode); got != want {
			w.t.Fatalf("%s: partition %d: %v, want %v", what, p.Partition, got, want)
		}
	}
}

// end ends the transaction under transaction version 2.
func (w *txnWriter) end(commit bool) {
	w.t.Helper()
	resp := w.c.Do(&kmsg.EndTxnRequest{
		Version: 5, TransactionalID: w.name, ProducerID: w.id, ProducerEpoch: w.epoch, Commit: commit,
	}).(*kmsg.EndTxnResponse)
	if resp.ErrorCode != 0 {
		w.t.Fatal(kerr.ErrorForCode(resp.ErrorCode))
	}
	w.epoch = resp.ProducerEpoch
}

// writeAbort sends an abort marker for partition 0, as a coordinator or an administrator does.
func (w *txnWriter) writeAbort(epoch int16, coordinatorEpoch int32, transactionVersion int8) error {
	resp := w.c.Do(&kmsg.WriteTxnMarkersRequest{Version: 2, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: w.id, ProducerEpoch: epoch, CoordinatorEpoch: coordinatorEpoch, TransactionVersion: transactionVersion,
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0}}},
	}}}).(*kmsg.WriteTxnMarkersResponse)
	return kerr.ErrorForCode(resp.Markers[0].Topics[0].Partitions[0].ErrorCode)
}

func committedFetch(offset int64, maxWaitMs int32) *kmsg.FetchRequest {
	req := fetchRequest(fetchPart{topic: "t", offset: offset})
	req.IsolationLevel, req.MaxWaitMillis = 1, maxWaitMs
	return req
}

func latestOffset(c *brokertest.Conn, isolation int8) int64 {
	return c.Do(&kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, IsolationLevel: isolation, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}},
	}}).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

func deleteRecordsBelow(t *testing.T, c *brokertest.Conn, offset int64) {
	t.Helper()
	resp := c.Do(&kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: 10_000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}}},
	}}).(*kmsg.DeleteRecordsResponse)
	if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); err != nil {
		t.Fatal(err)
	}
}

func wantMetric(t *testing.T, n *brokertest.Node, name string, want int) {
	t.Helper()
	if _, text := page(t, n, "/metrics"); !strings.Contains(text, fmt.Sprintf("\nmillrace_%s %d\n", name, want)) {
		t.Errorf("%s is not %d", name, want)
	}
}

func startForTransactions(t *testing.T) (*brokertest.Node, *brokertest.Conn) {
	n := brokertest.Start(t, map[string]string{"transaction.state.log.num.partitions": "1", "http.listen": "127.0.0.1:0"})
	c := n.Dial(t)
	c.CreateTopic("t", 3)
	return n, c
}

func TestAnOpenTransactionHoldsBackCommittedReads(t *testing.T) {
	n, c := startForTransactions(t)
	w := newTxnWriter(t, n, "w")
	produce(c, "t", records(t, 2, nil))
	w.want("transactional batch", w.c.Do(w.request(12, 0, 10, 0)), nil)
	produce(c, "t", records(t, 1, nil))
	for _, when := range []string{"at first", "after a restart"} {
		p := c.Do(committedFetch(0, 0)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if b := batch.Batch(p.RecordBatches); p.LastStableOffset != 2 || p.HighWatermark != 13 || b.Size() != len(b) {
			t.Fatalf("%s: last stable offset %d, high watermark %d, %d bytes", when, p.LastStableOffset, p.HighWatermark, len(b))
		}
		if committed, all := latestOffset(c, 1), latestOffset(c, 0); committed != 2 || all != 13 {
			t.Fatalf("%s: the latest offsets are %d and %d", when, committed, all)
		}
		if when == "at first" {
			n.Restart(t)
			c = n.Dial(t)
		}
	}
	deleteRecordsBelow(t, c, 5)
	if got := latestOffset(c, 1); got != 5 {
		t.Fatalf("last stable offset %d after the start of the transaction was deleted", got)
	}

	parked := committedFetch(5, 600_000)
	c.Send(parked)
	newTxnWriter(t, n, "w") // aborts the transaction
	p := c.Receive(parked).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	if a := p.AbortedTransactions; p.LastStableOffset != 14 || len(a) != 1 || a[0].ProducerID != w.id || a[0].FirstOffset != 2 {
		t.Errorf("last stable offset %d, aborted transactions %+v", p.LastStableOffset, a)
	}
}

func TestTransactionalBatchesAreVerified(t *testing.T) {
	n, c := startForTransactions(t)
	w := newTxnWriter(t, n, "w")
	w.want("not added, v10", w.c.Do(w.request(10, 0, 1, 0)), kerr.InvalidTxnState)
	w.want("not added, v11", w.c.Do(w.request(11, 0, 1, 0)), kerr.TransactionAbortable)
	w.want("first sequence above 0", w.c.Do(w.request(12, 3, 1, 0)), kerr.OutOfOrderSequenceNumber)
	mixed := w.request(12, 0, 1, 0, 1)
	mixed.Topics[0].Partitions[1] = newTxnWriter(t, n, "other").request(12, 0, 1, 1).Topics[0].Partitions[0]
	w.want("two producers", w.c.Do(mixed), kerr.InvalidProducerIDMapping)
	if got := latestOffset(c, 0); got != 0 {
		t.Fatalf("%d records were appended", got)
	}

	const refused = 3 // verifications so far
	for round := range 3 {
		var pipelined []*kmsg.ProduceRequest
		for sequence := range int32(5) {
			pipelined = append(pipelined, w.request(12, sequence, 1, 0, 1, 2))
			w.c.Send(pipelined[sequence])
		}
		for i, req := range pipelined {
			w.want(fmt.Sprint("pipelined request ", i), w.c.Receive(req), nil)
		}
		wantMetric(t, n, "transaction_verifications_total", refused+round+1)
		w.end(true)
		c.Do(committedFetch(latestOffset(c, 0)-1, 30_000)) // waits for the marker
	}
	w.epoch--
	w.want("late batch", w.c.Do(w.request(12, 5, 1, 0)), kerr.InvalidProducerEpoch)
}

func TestMarkersAreCheckedAndAnAdministratorCanAbort(t *testing.T) {
	n, c := startForTransactions(t)
	w := newTxnWriter(t, n, "w")
	w.want("first transaction", w.c.Do(w.request(12, 0, 1, 0)), nil)
	w.end(true)
	c.Do(committedFetch(0, 30_000)) // waits for the marker
	w.want("second transaction", w.c.Do(w.request(12, 0, 1, 0)), nil)
	producers := c.Do(&kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{0}}}})
	p := producers.(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ActiveProducers[0]
	if p.CurrentTxnStartOffset != 2 || p.ProducerEpoch != int32(w.epoch) {
		t.Fatalf("described as %+v", p)
	}
	wantMetric(t, n, "max_last_stable_offset_lag_records", 1)
	wantMetric(t, n, "partitions_with_late_transactions", 0)
	stats := n.Replicas().Node().Stats()
	if late := stats.PartitionsWithTxnIdleSince(time.Now().Add(time.Hour).UnixMilli()); late != 1 {
		t.Errorf("%d partitions would be late in an hour", late)
	}
	got := []error{
		w.writeAbort(w.epoch, p.CoordinatorEpoch, 2), // a late copy of the first transaction's marker
		w.writeAbort(w.epoch-1, p.CoordinatorEpoch, 0),
		w.writeAbort(-1, p.CoordinatorEpoch, 0),
		w.writeAbort(w.epoch, p.CoordinatorEpoch-1, 0),
	}
	want := []error{kerr.InvalidProducerEpoch, kerr.InvalidProducerEpoch, kerr.InvalidProducerEpoch, kerr.TransactionCoordinatorFenced}
	if !slices.Equal(got, want) || latestOffset(c, 0) != 3 {
		t.Fatalf("bad markers: %v, log end offset %d", got, latestOffset(c, 0))
	}
	if err := w.writeAbort(w.epoch, p.CoordinatorEpoch, 0); err != nil || latestOffset(c, 1) != 4 {
		t.Fatalf("abort: %v, last stable offset %d", err, latestOffset(c, 1))
	}
	if err := w.writeAbort(w.epoch, p.CoordinatorEpoch, 2); err != nil {
		t.Errorf("a repeated marker without an open transaction: %v", err)
	}
}

func TestProducerStateSurvivesTheDeletionOfItsRecords(t *testing.T) {
	n, c := startForTransactions(t)
	send := func(id int64, sequence int32) error {
		return kerr.ErrorForCode(produce(c, "t", records(t, 1, func(b *batch.Builder) {
			b.ProducerID, b.ProducerEpoch, b.BaseSequence = id, 0, sequence
		})).ErrorCode)
	}
	got := []error{send(1, 0)}
	deleteRecordsBelow(t, c, 1)
	got = append(got, send(1, 1))
	deleteRecordsBelow(t, c, 2)
	n.Restart(t)
	c = n.Dial(t)
	got = append(got, send(1, 5), send(1, 2), send(2, 7)) // an expired producer is unknown, like producer 2
	if want := []error{nil, nil, kerr.OutOfOrderSequenceNumber, nil, nil}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
