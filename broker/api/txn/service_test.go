package txn

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/broker/base/metrics/condition"
	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/replication/isr"
	"millrace/segment/batch"
)

// batches returns the states in each batch of the state partition.
func (w *world) batches() (all []string) {
	for _, b := range w.log {
		var states []string
		err := batch.ForEach(b, 1<<20, func(r *batch.Record) error {
			_, m, err := decodeRecord(r.Key, r.Value)
			states = append(states, m.state.String())
			return err
		})
		if err != nil {
			w.t.Fatal(err)
		}
		all = append(all, strings.Join(states, " "))
	}
	return all
}

func TestTransactionTakesTwoWrites(t *testing.T) {
	w := newWorld(t, 2)
	p := w.begin("a")
	w.want(w.write("a", p, 0), nil)
	ended := w.end("a", p, true)
	w.commit()

	// These requests meet the markers of the previous transaction.
	p = ended.producer
	writes := []*result{w.write("a", p, 0), w.write("a", p, 1), w.write("a", p, 2)}
	w.commit()
	w.wantOutcome("", writes...)
	w.settle()
	w.wantOutcome("open", writes...)

	// This request comes after them.
	p = w.want(w.end("a", p, true), nil).producer
	w.wantOutcome("committed", writes...)
	w.want(w.write("a", p, 0), nil)
	w.want(w.end("a", p, false), nil)
	w.pass(completionLinger)

	want := []string{
		"Empty", "Ongoing", "PrepareCommit", "CompleteCommit Ongoing Ongoing Ongoing", "PrepareCommit",
		"CompleteCommit Ongoing", "PrepareAbort", "CompleteAbort",
	}
	if got := w.batches(); !slices.Equal(got, want) {
		t.Errorf("batches:\n got %q\nwant %q", got, want)
	}
	if st := w.s.Stats(); st.Commits != 2 || st.Aborts != 1 || st.Open != 0 || st.IDs != 1 {
		t.Errorf("%+v", st)
	}
}

func TestMarkersShareOneRequestPerBroker(t *testing.T) {
	w := newWorld(t, 2)
	for _, id := range []string{"a", "b", "c"} {
		p := w.begin(id)
		for partition := range int32(4) {
			w.want(w.write(id, p, partition), nil)
		}
	}
	w.clock = w.clock.Add(testTimeout)
	w.commit()
	w.sendMarkers()
	if len(w.calls) != 2 || len(w.calls[0].req.Markers) != 3 || len(w.calls[1].req.Markers) != 3 {
		t.Errorf("got the calls %v, want two with three markers each", w.calls)
	}
}

func TestMarkersWaitForALeaderButNotForADeletedTopic(t *testing.T) {
	w := newWorld(t, 2)
	p := w.begin("a")
	first, second := w.write("a", p, 0), w.write("a", p, 1)
	w.settle()
	w.leaderless[meta.TopicPartition{Topic: "t", Partition: 1}] = true
	p = w.want(w.end("a", p, true), nil).producer
	next := w.write("a", p, 2)
	w.pass(maxWait)
	w.want(next, kerr.ConcurrentTransactions)
	w.pass(time.Hour)
	w.wantOutcome("committed", first)
	w.wantOutcome("open", second)
	if st := w.s.Stats(); st.Open != 1 || st.OldestOpen != time.Hour+maxWait || st.MarkerRetries == 0 {
		t.Errorf("%+v", st)
	}
	clear(w.leaderless)
	w.settle()
	w.wantOutcome("committed", second)

	w.want(w.write("a", p, 1), nil)
	w.leaderless[meta.TopicPartition{Topic: "t", Partition: 1}] = true
	w.want(w.end("a", p, true), nil)
	delete(w.topics, "t")
	w.settle()
	if st := w.s.Stats(); st.Open != 0 {
		t.Errorf("%+v", st)
	}
}

func TestTimeoutAbortsOnceTheStateCanBeWritten(t *testing.T) {
	for _, version := range []int16{0, 2} {
		w := newWorld(t, version)
		p := w.begin("a")
		record := w.want(w.write("a", p, 0), nil)
		w.pass(testTimeout - time.Millisecond)
		w.want(w.write("a", p, 1), nil) // does not extend the timeout
		w.move()                        // nor does this
		w.clock = w.clock.Add(time.Millisecond)
		w.s.Timers().Fire()
		w.endWrite(false, isr.ErrNotEnoughReplicas)
		w.settle()
		w.wantOutcome("open", record)
		w.pass(abortRetryInterval)
		w.wantOutcome("aborted", record)
		w.want(w.write("a", p, 0), kerr.ProducerFenced)
		if st := w.s.Stats(); st.Timeouts != 1 || st.Aborts != 1 {
			t.Errorf("%+v", st)
		}
	}
}

func TestRetryOfInitProducerIDIsNotFencedByItsFirstAttempt(t *testing.T) {
	w := newWorld(t, 2)
	record := w.want(w.write("a", w.begin("a"), 0), nil)
	w.init("a", noProducer)
	p := w.want(w.init("a", noProducer), nil).producer
	w.wantOutcome("aborted", record)
	w.want(w.write("a", p, 0), nil)
}

func TestReplacedCoordinatorNeitherFencesNorAcknowledgesACommit(t *testing.T) {
	w := newWorld(t, 1)
	p := w.begin("a")
	w.want(w.write("a", p, 0), nil)
	w.want(w.end("a", p, true), nil)

	// The producer has continued at another coordinator, so nothing is committed here any more.
	commit, write := w.end("a", p, true), w.write("a", producer{p.id, p.epoch + 1}, 0)
	w.clock = w.clock.Add(maxWait)
	w.s.Timers().Fire()
	w.want(commit, kerr.CoordinatorNotAvailable)
	w.want(write, kerr.CoordinatorNotAvailable)
}

func TestProducerContinuesUnderANewIDWhenItsEpochsRunOut(t *testing.T) {
	last := producer{7, lastUsableEpoch}
	commit := func(w *world) *result { return w.end("a", last, true) }
	abort := func(w *world) *result { return w.end("a", last, false) }
	bump := func(w *world) *result { return w.init("a", last) }
	for name, c := range map[string]struct {
		version  int16
		timesOut bool
		request  func(*world) *result
		outcome  string
	}{
		"commit":                       {2, false, commit, "committed"},
		"abort":                        {2, false, abort, "aborted"},
		"abort after the timeout":      {2, true, abort, "aborted"},
		"epoch bump":                   {2, false, bump, "aborted"},
		"epoch bump after the timeout": {2, true, bump, "aborted"},
		"epoch bump, old protocol":     {1, false, bump, "aborted"},
	} {
		// The first answer is lost, and the coordinator moves after some of the work.
		steps := []func(*world){(*world).commit, (*world).deliverMarkers, (*world).commit, func(w *world) { w.pass(time.Second) }}
		for n := range len(steps) + 1 {
			t.Run(fmt.Sprint(name, "/", n), func(t *testing.T) {
				w := newWorld(t, c.version)
				m := inState(empty, last.epoch, -1)
				m.updatedMs = w.clock.UnixMilli()
				w.adopt(encodeRecord("a", &m, 2))
				record := w.want(w.write("a", last, 0), nil)
				if c.timesOut {
					w.pass(testTimeout)
				}
				lost := c.request(w)
				for _, step := range steps[:n] {
					step(w)
				}
				w.move()
				p := w.want(c.request(w), nil).producer
				if p.id == last.id || p.epoch != 0 || lost.err == nil && lost.producer != p {
					t.Fatalf("the retry got %v, and the first attempt %v", p, lost.producer)
				}
				w.wantOutcome(c.outcome, record)

				w.want(w.write("a", last, 0), kerr.InvalidProducerIDMapping)
				record = w.want(w.write("a", p, 0), nil)
				w.want(w.end("a", p, true), nil)
				w.wantOutcome("committed", record)
			})
		}
	}
}

func TestRequestWaitsForABlockOfProducerIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, controller := newWorld(t, 2), unreachable{make(chan error)}
		w.s.opts.ProducerIDs = NewProducerIDs(controller, func() int64 { return -1 }, slog.New(slog.DiscardHandler))
		r := w.init("a", noProducer)
		controller.results <- errors.New("no controller")
		synctest.Wait()
		w.pass(maxWait)
		w.want(r, kerr.CoordinatorLoadInProgress)

		r = w.init("a", noProducer)
		controller.results <- nil
		synctest.Wait()
		w.want(r, nil)
	})
}

func TestTransactionsThatKafkaLeftOpenAreFinished(t *testing.T) {
	w := newWorld(t, 2)
	var records []coordinator.Record
	outcomes := map[int64]bool{}
	for i, state := range []kmsg.TransactionState{ongoing, prepareCommit, prepareAbort} {
		id := int64(i)
		v := kmsg.TxnMetadataValue{ // version 0 has no tagged fields
			ProducerID: id, ProducerEpoch: 3, TimeoutMillis: 10_000, State: state, StartTimestamp: w.clock.Add(time.Hour).UnixMilli(),
			Topics: []kmsg.TxnMetadataValueTopic{{Topic: "t", Partitions: []int32{3, 0}}, {Topic: "deleted", Partitions: []int32{0}}},
		}
		records = append(records, coordinator.Record{Key: (&kmsg.TxnMetadataKey{TransactionalID: state.String()}).AppendTo(nil), Value: v.AppendTo(nil)})
		w.partition(meta.TopicPartition{Topic: "t", Partition: 3}).append(producer{id, 3}, func(committed bool) { outcomes[id] = committed })
	}
	w.adopt(append(records, coordinator.Record{Key: []byte{0, 9, 0, 0}, Value: []byte("from a newer release")})...)
	w.settle()
	if got := fmt.Sprint(outcomes); got != "map[1:true 2:false]" {
		t.Errorf("after the load: %s", got)
	}
	w.pass(10 * time.Second) // although the transaction began in the future
	if got := fmt.Sprint(outcomes); got != "map[0:false 1:true 2:false]" {
		t.Errorf("after the timeout: %s", got)
	}
}

func TestATransactionWhoseLatestStateIsUnreadableIsNotAborted(t *testing.T) {
	w := newWorld(t, 2)
	record := w.want(w.write("a", w.begin("a"), 0), nil)
	key := kmsg.TxnMetadataKey{TransactionalID: "a"}
	w.adopt(coordinator.Record{Key: key.AppendTo(nil), Value: []byte("\x00\x09 a commit in a newer format")})
	w.pass(2 * testTimeout)
	w.wantOutcome("open", record)
	var outages condition.List
	w.s.CheckOutages(&outages, "transactions")
	if len(outages) != 1 || !strings.Contains(outages[0].Message, `transactional ID "a"`) {
		t.Errorf("the status reports %v", outages)
	}
}

func TestIDsAreBoundedAndExpire(t *testing.T) {
	w := newWorld(t, 2)
	w.s.idBytes.Size = 2 * (idOverheadBytes + 1)
	w.want(w.init("", noProducer), kerr.InvalidRequest)
	w.want(w.init(strings.Repeat("x", maxIDBytes+1), noProducer), kerr.InvalidRequest)
	idle := w.begin("a")
	w.begin("b")
	w.want(w.init("c", noProducer), kerr.PolicyViolation)
	w.pass(6 * 24 * time.Hour)
	used := w.begin("b")
	w.pass(24 * time.Hour)
	w.begin("c")
	w.move()
	w.want(w.write("a", idle, 0), kerr.InvalidProducerIDMapping)
	w.want(w.write("b", used, 0), nil)
	if st := w.s.Stats(); st.IDs != 2 || st.IDBytes != w.s.idBytes.Size {
		t.Errorf("%+v", st)
	}
}

func TestListTransactionsAppliesAllFilters(t *testing.T) {
	w := newWorld(t, 2)
	w.want(w.write("old", w.begin("old"), 0), nil)
	w.pass(10 * time.Second)
	young := w.begin("young")
	w.want(w.write("young", young, 0), nil)
	w.begin("older")
	type request = kmsg.ListTransactionsRequest
	for want, change := range map[string]func(*request){
		"old older young []":   func(*request) {},
		"old young [ongoing]":  func(r *request) { r.StateFilters = []string{"Ongoing", "Dead", "ongoing"} },
		"[x]":                  func(r *request) { r.StateFilters = []string{"x"} },
		"young []":             func(r *request) { r.ProducerIDFilters = []int64{young.id, 5} },
		"old []":               func(r *request) { r.StateFilters, r.DurationFilterMillis = []string{"Ongoing"}, 5000 },
		"old older []":         func(r *request) { r.TransactionalIDPattern = kmsg.StringPtr("old|older|oung") },
		"[] with the code 128": func(r *request) { r.TransactionalIDPattern = kmsg.StringPtr("(") },
	} {
		req := kmsg.NewPtrListTransactionsRequest()
		change(req)
		resp, got := w.s.ListTransactions(server.Client{}, req), ""
		for _, s := range resp.TransactionStates {
			got += s.TransactionalID + " "
		}
		got += fmt.Sprint(resp.UnknownStateFilters)
		if resp.ErrorCode != 0 {
			got += fmt.Sprint(" with the code ", resp.ErrorCode)
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestProducersGetKafkasCodesForAddPartitions(t *testing.T) {
	w := newWorld(t, 2)
	p := w.begin("a")
	type topics = []kmsg.AddPartitionsToTxnRequestTopic
	valid := topics{{Topic: "t", Partitions: []int32{0}}}
	for _, c := range []struct {
		version, epoch int16
		topics         topics
		want           []error
	}{
		{1, 1, valid, []error{kerr.InvalidProducerEpoch}},
		{2, 1, valid, []error{kerr.ProducerFenced}},
		{3, 0, topics{{Topic: "t", Partitions: []int32{0, 4, -1}}, {Topic: StateTopic, Partitions: []int32{0}}},
			[]error{kerr.OperationNotAttempted, kerr.UnknownTopicOrPartition, kerr.UnknownTopicOrPartition, kerr.TopicAuthorizationFailed}},
	} {
		var got []error
		req := &kmsg.AddPartitionsToTxnRequest{Version: c.version, TransactionalID: "a", ProducerID: p.id, ProducerEpoch: c.epoch, Topics: c.topics}
		w.s.AddPartitionsToTxn(server.Client{}, req, func(resp *kmsg.AddPartitionsToTxnResponse) {
			for _, topic := range resp.Topics {
				for _, partition := range topic.Partitions {
					got = append(got, kerr.ErrorForCode(partition.ErrorCode))
				}
			}
		})
		w.settle()
		if !slices.Equal(got, c.want) || w.s.Stats().Open != 0 {
			t.Errorf("version %d: got %v and %+v, want %v and no transaction", c.version, got, w.s.Stats(), c.want)
		}
	}
}

// BenchmarkLoad loads 100,000 idle IDs.
func BenchmarkLoad(b *testing.B) {
	const n = 100_000
	w, m := newWorld(b, 2), inState(completeCommit, 5, 4)
	var records []coordinator.Record
	for i := range n {
		records = append(records, encodeRecord(fmt.Sprintf("application-%08d", i), &m, 2))
	}
	w.adopt(records...)
	for b.Loop() {
		w.move()
	}
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	loaded := heap()
	w.s.Close()
	b.ReportMetric((loaded-heap())/n, "B/id")
	runtime.KeepAlive(w)
}

func TestListTransactionsRefusesAPatternWithALargeProgram(t *testing.T) {
	w := newWorld(t, 2)
	req := kmsg.NewPtrListTransactionsRequest()
	req.TransactionalIDPattern = new("(?:abababababababababab){1000}")
	if code := w.s.ListTransactions(server.Client{}, req).ErrorCode; code != kerr.InvalidRegularExpression.Code {
		t.Errorf("got the code %d", code)
	}
}
