package txn

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/server"
)

func (w *world) initAs(user, id string) *result {
	r := &result{}
	c := server.Client{Principal: server.Principal{Name: "User:" + user, Mechanism: "PLAIN"}}
	req := &kmsg.InitProducerIDRequest{Version: 5, TransactionalID: &id, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1}
	w.s.InitProducerID(c, req, func(resp *kmsg.InitProducerIDResponse) {
		r.set(producer{resp.ProducerID, resp.ProducerEpoch}, resp.ErrorCode)
	})
	return r
}

func TestOneUserGetsOnlyAShareOfTheTransactionalIDs(t *testing.T) {
	w := newWorld(t, 2)
	w.s.idBytes.Size = 1 << 20
	w.want(w.initAs("mallory", "old"), nil)
	long := strings.Repeat("x", 32_000)
	for round := range 3 { // a failover gives no new share
		var last *result
		for i := range 40 { // all before the first is written
			last = w.initAs("mallory", fmt.Sprint(round, "-", i, long))
		}
		w.want(last, kerr.PolicyViolation)
		w.move()
		w.settle()
		if used := w.s.Stats().IDBytes; used > w.s.idBytes.Size*3/4 {
			t.Fatalf("round %d: one user holds %d bytes", round, used)
		}
	}
	w.want(w.write("old", w.want(w.initAs("mallory", "old"), nil).producer, 0), nil)
	w.want(w.initAs("alice", long), nil)
}

func TestOneUserGetsOnlyAShareOfTheOpenTransactions(t *testing.T) {
	w := newWorld(t, 2)
	w.s.openBytes.Size = 5 * transactionBytes
	begin := func(user, id string, err error) producer {
		p := w.want(w.initAs(user, id), nil).producer
		w.want(w.write(id, p, 0), err)
		return p
	}
	first := begin("mallory", "a", nil)
	begin("mallory", "b", nil)
	begin("mallory", "c", nil)
	w.move()
	begin("mallory", "d", kerr.PolicyViolation)
	w.want(w.end("a", first, true), nil)
	begin("mallory", "d", nil)
	begin("alice", "e", nil)
}

func TestAUserWithANewIDForEveryTransactionIsNotRefused(t *testing.T) {
	w := newWorld(t, 2)
	w.s.idBytes.Size = 400 * idOverheadBytes
	idle := w.want(w.initAs("alice", "idle"), nil).producer
	for i := range 1000 {
		w.want(w.initAs("flink", fmt.Sprint("checkpoint-", i)), nil)
		w.pass(time.Minute)
	}
	w.want(w.write("idle", idle, 0), nil)
}

// The IDs may have 256 MiB, but clients read responses of at most 100 MiB.
func TestLongIDsCannotMakeTheListOfTransactionsTooLarge(t *testing.T) {
	const maxBytes = 64 << 10
	for _, length := range []int{40, 400, 4000} {
		w := newWorld(t, 2)
		w.s.idBytes.Size = maxBytes
		var last *result
		for i := range maxBytes / idOverheadBytes {
			last = w.initAs("mallory", fmt.Sprint(i, strings.Repeat("x", length)))
		}
		w.want(last, kerr.PolicyViolation)
		w.settle()
		resp := w.s.ListTransactions(server.Client{}, kmsg.NewPtrListTransactionsRequest())
		if n := len(resp.AppendTo(nil)); len(resp.TransactionStates) == 0 || n > maxBytes*100/256 {
			t.Errorf("%d IDs of %d bytes take %d bytes in the list", len(resp.TransactionStates), length, n)
		}
	}
}
