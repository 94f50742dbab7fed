package txn_test

import (
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/txn"
	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
)

// fixedCaller gives every call the same result.
type fixedCaller struct {
	resp kmsg.Response
	err  error
}

func (c fixedCaller) Call(_ int32, _ kmsg.Request, done func(kmsg.Response, error)) {
	go done(c.resp, c.err)
}

func TestEveryPartitionGetsACodeIfTheCoordinatorGivesNone(t *testing.T) {
	const noTopic = -2
	unverified := map[string]string{"transaction.partition.verification.enable": "false"}
	for name, c := range map[string]struct {
		leader      int32
		props       map[string]string
		verifyOnly  bool
		markerEpoch int32
		caller      fixedCaller
		want        error
	}{
		"no state topic":       {leader: noTopic, want: kerr.CoordinatorNotAvailable},
		"no leader":            {leader: -1, want: kerr.CoordinatorNotAvailable},
		"no response":          {leader: 1, caller: fixedCaller{err: io.EOF}, want: kerr.NetworkException},
		"empty response":       {leader: 1, caller: fixedCaller{resp: &kmsg.AddPartitionsToTxnResponse{}}, want: kerr.NetworkException},
		"error of the request": {leader: 1, caller: fixedCaller{resp: &kmsg.AddPartitionsToTxnResponse{ErrorCode: 16}}, want: kerr.NotCoordinator},
		"replaced coordinator": {leader: 1, markerEpoch: 1, verifyOnly: true, caller: fixedCaller{err: io.EOF}, want: kerr.CoordinatorNotAvailable},
		"verification is off":  {leader: -1, props: unverified, verifyOnly: true},
		"adding is never off":  {leader: -1, props: unverified, want: kerr.CoordinatorNotAvailable},
	} {
		store, _ := metatest.Open(t, c.props)
		id := meta.NewID()
		if c.leader != noTopic {
			err := store.Commit(func(*meta.Image) ([]meta.Change, error) {
				return []meta.Change{
					&meta.TopicRecord{Name: meta.TransactionState, ID: id},
					&meta.PartitionRecord{TopicID: id, Replicas: []int32{1}, ISR: []int32{1}, Leader: c.leader},
				}, nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		results := make(chan kmsg.AddPartitionsToTxnResponseTransaction)
		markerEpoch := func(string, int32, int64) int32 { return c.markerEpoch }
		router := txn.Router{Image: store.Image, Caller: c.caller, MarkerEpoch: markerEpoch}
		router.AddToTransaction(kmsg.AddPartitionsToTxnRequestTransaction{
			TransactionalID: "id", VerifyOnly: c.verifyOnly,
			Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{3, 5}}},
		}, func(r kmsg.AddPartitionsToTxnResponseTransaction) { results <- r })
		got := (<-results).Topics[0].Partitions
		if len(got) != 2 || got[1].Partition != 5 || got[0].ErrorCode != got[1].ErrorCode || kerr.ErrorForCode(got[1].ErrorCode) != c.want {
			t.Errorf("%s: %+v, want %v", name, got, c.want)
		}
	}
}
