package txn

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
)

// describe returns the outcome of a request: the state that it writes, if any, and its answer.
func describe(d decision) string {
	answer := fmt.Sprintf("%d/%d", d.reply.id, d.reply.epoch)
	if d.err != nil {
		answer = d.err.Message
	}
	if d.next == nil {
		return answer
	}
	return fmt.Sprintf("%s %d/%d, %s", d.next.state, d.next.producerID, d.next.epoch, answer)
}

// inputsAt has the producer ID 9 to give out.
func inputsAt(version int8) inputs {
	return inputs{nowMs: 1000, version: version, newID: func() (int64, bool) { return 9, true }}
}

// inState returns an ID with the producer ID 7.
func inState(state kmsg.TransactionState, epoch, lastEpoch int16) metadata {
	m := absent
	m.state, m.producerID, m.previousID, m.epoch, m.lastEpoch, m.timeoutMs = state, 7, 7, epoch, lastEpoch, 60_000
	if m.open() {
		m.partitions = partitionSet{{Topic: "t", Partition: 0}}
	}
	return m
}

const (
	fenced     = "PRODUCER_FENCED"
	badState   = "INVALID_TXN_STATE"
	badMapping = "INVALID_PRODUCER_ID_MAPPING"
	concurrent = "CONCURRENT_TRANSACTIONS"
)

func TestEndTxnInEveryState(t *testing.T) {
	for _, c := range []struct {
		version       int8
		state         kmsg.TransactionState
		epoch         int16 // of the request; the coordinator has 5
		commit, abort string
	}{
		{0, empty, 5, badState, badState},
		{0, ongoing, 5, "PrepareCommit 7/5, 7/5", "PrepareAbort 7/5, 7/5"},
		{0, ongoing, 4, fenced, fenced},
		{0, ongoing, 6, fenced, fenced},
		{0, prepareCommit, 5, concurrent, concurrent},
		{0, completeCommit, 5, "7/5", badState},
		{0, completeCommit, 4, fenced, fenced},
		{0, completeAbort, 5, badState, "7/5"},
		{0, dead, 5, badMapping, badMapping},

		{2, empty, 5, badState, "PrepareAbort 7/6, 7/6"},
		{2, empty, 4, fenced, fenced},
		{2, ongoing, 5, "PrepareCommit 7/6, 7/6", "PrepareAbort 7/6, 7/6"},
		{2, ongoing, 4, fenced, fenced},
		{2, prepareAbort, 4, concurrent, concurrent},
		{2, completeCommit, 5, badState, "PrepareAbort 7/6, 7/6"},
		{2, completeCommit, 4, "7/5", badState},
		{2, completeCommit, 3, fenced, fenced},
		{2, completeCommit, 6, fenced, fenced},
		{2, completeAbort, 5, badState, "PrepareAbort 7/6, 7/6"},
		{2, completeAbort, 4, badState, "7/5"},
		{2, dead, 5, badMapping, badMapping},
	} {
		for commit, want := range map[bool]string{true: c.commit, false: c.abort} {
			if got := describe(inState(c.state, 5, -1).end(producer{7, c.epoch}, commit, c.version, inputsAt(2))); got != want {
				t.Errorf("version %d, %s, epoch %d, commit %v: got %q, want %q", c.version, c.state, c.epoch, commit, got, want)
			}
		}
	}
}

func TestInitProducerIDInEveryState(t *testing.T) {
	for _, c := range []struct {
		name    string
		version int8
		m       metadata
		p       producer
		want    string
	}{
		{"new ID", 2, absent, noProducer, "Empty 9/0, 9/0"},
		{"expired ID", 2, absent, producer{7, 5}, "Empty 9/0, 9/0"},
		{"new instance", 2, inState(completeCommit, 5, 4), noProducer, "Empty 7/6, 7/6"},
		{"own bump", 2, inState(empty, 5, -1), producer{7, 5}, "Empty 7/6, 7/6"},
		{"retry of own bump", 2, inState(empty, 5, 4), producer{7, 4}, "Empty 7/5, 7/5"},
		{"zombie", 2, inState(empty, 5, -1), producer{7, 4}, fenced},
		{"other producer ID", 2, inState(empty, 5, 4), producer{8, 5}, fenced},
		{"ongoing", 2, inState(ongoing, 5, 4), noProducer, "PrepareAbort 7/6, " + concurrent},
		{"ongoing in the old protocol", 0, inState(ongoing, 5, 4), producer{7, 5}, "PrepareAbort 7/6, " + concurrent},
		{"zombie during a transaction", 2, inState(ongoing, 5, 4), producer{7, 4}, fenced},
		{"prepared", 2, inState(prepareCommit, 5, 4), noProducer, concurrent},
		{"last epoch", 2, inState(empty, 32765, -1), noProducer, "Empty 7/32766, 7/32766"},
		{"retry of the last bump", 2, inState(empty, 32766, 32765), producer{7, 32765}, "Empty 7/32766, 7/32766"},
		{"exhausted", 2, inState(empty, 32766, -1), producer{7, 32766}, "Empty 9/0, 9/0"},
		{"exhausted by its own fence", 0, inState(completeAbort, 32767, 32766), producer{7, 32766}, "Empty 9/0, 9/0"},
		{"ongoing at the highest epoch", 0, inState(ongoing, 32767, -1), noProducer, "PrepareAbort 7/32767, " + concurrent},
	} {
		if got := describe(c.m.initProducer(c.p, 1000, inputsAt(c.version))); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestAddAndVerifyInEveryState(t *testing.T) {
	const abortable = "TRANSACTION_ABORTABLE"
	for _, c := range []struct {
		m           metadata
		p           producer
		partition   int32
		add, verify string
	}{
		{absent, noProducer, 0, badMapping, badMapping},
		{inState(empty, 5, -1), producer{7, 5}, 0, "Ongoing 7/5, 7/5", abortable},
		{inState(completeAbort, 5, 4), producer{7, 5}, 0, "Ongoing 7/5, 7/5", abortable},
		{inState(completeAbort, 32767, -1), producer{7, 32767}, 0, fenced, fenced},
		{inState(ongoing, 5, 4), producer{7, 5}, 0, "7/5", ""},
		{inState(ongoing, 5, 4), producer{7, 5}, 1, "Ongoing 7/5, 7/5", abortable},
		{inState(ongoing, 5, 4), producer{7, 4}, 0, fenced, fenced},
		{inState(ongoing, 5, 4), producer{8, 5}, 0, badMapping, badMapping},
		{inState(prepareCommit, 5, 4), producer{7, 5}, 0, concurrent, concurrent},
	} {
		tp := meta.TopicPartition{Topic: "t", Partition: c.partition}
		add, verify := describe(c.m.add(c.p, partitionSet{tp}, 2, inputsAt(2))), ""
		if err := c.m.verify(c.p, tp); err != nil {
			verify = err.Message
		}
		if add != c.add || verify != c.verify {
			t.Errorf("%s, %v, %v: got %q and %q, want %q and %q", c.m.state, c.p, tp, add, verify, c.add, cmp.Or(c.verify, "no error"))
		}
	}
}

func TestLargestTransactionFitsInABatch(t *testing.T) {
	var partitions partitionSet
	for i := range 4000 {
		partitions = append(partitions, meta.TopicPartition{Topic: fmt.Sprintf("%0249d", i), Partition: 0})
	}
	m, p := inState(empty, lastUsableEpoch, -1), producer{7, lastUsableEpoch}
	if got := describe(m.add(p, partitions, 2, inputsAt(2))); got != "UNKNOWN_SERVER_ERROR" {
		t.Errorf("too many partitions: got %s", got)
	}
	m = *m.add(p, partitions[:maxPartitionBytes/partitions[:1].encodedBytes()], 2, inputsAt(2)).next
	r := encodeRecord(strings.Repeat("x", maxIDBytes), m.end(p, true, 2, inputsAt(2)).next, 2)
	if n := len(r.Key) + len(r.Value); n > 1<<20-100 {
		t.Errorf("the record has %d bytes", n)
	}
}
