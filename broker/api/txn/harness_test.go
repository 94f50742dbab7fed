package txn

import (
	"bytes"
	"errors"
	"log/slog"
	"math"
	"slices"
	"testing"
	"time"

	"millrace/broker/api/coordinator"
	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/segment/batch"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// world is a Service with everything around it. It has no goroutines: the test moves the clock, ends the writes to the
// only state partition, and delivers the markers.
type world struct {
	coordinator.Topics // the methods that a Service does not call

	t     testing.TB
	s     *Service
	clock time.Time

	leadership *leadership
	log        []batch.Batch // of the state partition
	writes     []stateWrite  // in flight

	topics     map[string]int32 // partition counts
	leaderless map[meta.TopicPartition]bool
	data       map[meta.TopicPartition]*dataPartition
	calls      []markerCall
	filter     MarkerFilter // of all leaders
	dataEpoch  int32        // the leader epoch of all partitions of "t"
	scheduled  []func()     // by the marker sender
}

type stateWrite struct {
	b    batch.Batch
	done func(int64, error)
}

type markerCall struct {
	node int32
	req  *kmsg.WriteTxnMarkersRequest
	done func(kmsg.Response, error)
}

// newWorld has the topic "t" with four partitions, which the brokers 0 and 1 lead in turn.
func newWorld(t testing.TB, version int16) *world {
	w := &world{
		t: t, clock: time.UnixMilli(1_700_000_000_000), topics: map[string]int32{StateTopic: 1, "t": 4},
		leaderless: map[meta.TopicPartition]bool{}, data: map[meta.TopicPartition]*dataPartition{},
	}
	w.leadership = &leadership{world: w}
	now := func() time.Time { return w.clock }
	w.s = New(Options{
		Host: coordinator.Host{Topics: w, Logger: slog.New(slog.DiscardHandler), Now: now, ClusterTime: now},
		Config: config.Transactions{
			MaxTimeoutMs: 900_000, IDExpirationMs: 7 * 24 * 3600_000, ExpirationCheckInterval: time.Hour, MaxIDBytes: 1 << 28,
		},
		OffsetsPartitions: func() int32 { return 50 }, Caller: w, ProducerIDs: &ProducerIDs{next: 100, end: math.MaxInt64},
		Version: func() int16 { return version }, ExpiryMs: func() int64 { return w.clock.UnixMilli() },
	})
	w.s.markers.after = func(_ time.Duration, f func()) { w.scheduled = append(w.scheduled, f) }
	w.s.Refresh()
	w.settle()
	return w
}

func (w *world) Partition(string, int32) coordinator.Partition { return w.leadership }
func (w *world) IsOnlyReplica(string, int32) bool              { return false }
func (w *world) TopicID(string) ([16]byte, bool)               { return [16]byte{1}, true }

func (w *world) PartitionCount(topic string) (int32, bool) {
	n, ok := w.topics[topic]
	return n, ok
}

func (w *world) Leader(topic string, partition int32, _ string) (coordinator.Node, bool) {
	return coordinator.Node{ID: partition % 2, LeaderEpoch: w.dataEpoch}, !w.leaderless[meta.TopicPartition{Topic: topic, Partition: partition}]
}

func (w *world) Call(node int32, req kmsg.Request, done func(kmsg.Response, error)) {
	w.calls = append(w.calls, markerCall{node, req.(*kmsg.WriteTxnMarkersRequest), done})
	slices.SortStableFunc(w.calls, func(a, b markerCall) int { return int(a.node - b.node) }) // so that a seed repeats
}

// leadership is one leader epoch of the state partition.
type leadership struct {
	coordinator.Partition
	world *world
	epoch int32
}

func (l *leadership) LeaderEpoch() int32              { return l.epoch }
func (l *leadership) CheckLeader() error              { return nil }
func (l *leadership) AwaitCommitted(done func(error)) { done(nil) }

func (l *leadership) Append(b batch.Batch, done func(int64, error)) {
	l.world.writes = append(l.world.writes, stateWrite{bytes.Clone(b), done})
}

func (l *leadership) ReadAll(f func(batch.Batch) error) (err error) {
	for _, b := range l.world.log {
		err = errors.Join(err, f(b))
	}
	return err
}

// endWrite ends the oldest write in flight.
func (w *world) endWrite(stored bool, err error) {
	x := w.writes[0]
	w.writes = w.writes[1:]
	if stored {
		w.log = append(w.log, x.b)
	}
	x.done(0, err)
}

// adopt appends records to the state partition behind the coordinator's back, and moves the coordinator.
func (w *world) adopt(records ...coordinator.Record) {
	for chunk := range slices.Chunk(records, 100) {
		builder := batch.NewBuilder()
		for _, r := range chunk {
			builder.Add(0, r.Key, r.Value)
		}
		b, err := builder.Build(nil)
		if err != nil {
			w.t.Fatal(err)
		}
		w.log = append(w.log, b)
	}
	w.move()
}

// move begins a new leader epoch and loads the partition. The writes in flight are lost.
func (w *world) move() {
	w.leadership = &leadership{world: w, epoch: w.leadership.epoch + 1}
	w.s.Refresh()
	for len(w.writes) > 0 {
		w.endWrite(false, coordinator.ErrOutcomeUnknown)
	}
	for w.s.RunJob() {
	}
}

// commit runs everything that is due except the delivery of markers.
func (w *world) commit() {
	for w.s.Timers().Fire(); w.s.RunJob() || len(w.writes) > 0; w.s.Timers().Fire() {
		if len(w.writes) > 0 {
			w.endWrite(true, nil)
		}
	}
}

// sendMarkers lets the marker sender make its calls.
func (w *world) sendMarkers() {
	scheduled := w.scheduled
	w.scheduled = nil
	for _, f := range scheduled {
		f()
	}
}

// deliverMarkers sends, writes and confirms the markers that are due.
func (w *world) deliverMarkers() {
	for w.sendMarkers(); len(w.calls) > 0; {
		c := w.calls[0]
		w.calls = w.calls[1:]
		c.done(w.writeMarkers(c.req), nil)
	}
}

// settle runs enough steps to finish whatever does not wait for the clock.
func (w *world) settle() {
	for range 8 {
		w.commit()
		w.deliverMarkers()
	}
}

func (w *world) pass(d time.Duration) {
	w.clock = w.clock.Add(d)
	w.settle()
}

// dataPartition checks epochs as a log does, and passes each record the outcome of its transaction.
type dataPartition struct {
	epochs, coordinatorEpochs map[int64]int32 // by producer ID
	open                      map[int64][]func(committed bool)
}

func (w *world) partition(tp meta.TopicPartition) *dataPartition {
	if w.data[tp] == nil {
		w.data[tp] = &dataPartition{map[int64]int32{}, map[int64]int32{}, map[int64][]func(bool){}}
	}
	return w.data[tp]
}

func (d *dataPartition) append(p producer, ended func(committed bool)) bool {
	if int32(p.epoch) < d.epochs[p.id] {
		return false
	}
	d.epochs[p.id], d.open[p.id] = int32(p.epoch), append(d.open[p.id], ended)
	return true
}

func (d *dataPartition) mark(m *kmsg.WriteTxnMarkersRequestMarker) int16 {
	id, epoch := m.ProducerID, int32(m.ProducerEpoch)
	if epoch < d.epochs[id] || epoch == d.epochs[id] && m.TransactionVersion >= 2 && len(d.open[id]) > 0 {
		return kerr.InvalidProducerEpoch.Code
	}
	if m.CoordinatorEpoch < d.coordinatorEpochs[id] {
		return kerr.TransactionCoordinatorFenced.Code
	}
	d.epochs[id], d.coordinatorEpochs[id] = epoch, m.CoordinatorEpoch
	for _, ended := range d.open[id] {
		ended(m.Committed)
	}
	delete(d.open, id)
	return 0
}

func (w *world) writeMarkers(req *kmsg.WriteTxnMarkersRequest) kmsg.Response {
	resp := &kmsg.WriteTxnMarkersResponse{}
	for _, m := range req.Markers {
		rm := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
		for _, t := range m.Topics {
			rt := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: t.Topic}
			filter := w.filter.Topic(m.ProducerID, &t)
			for i, p := range t.Partitions {
				write := func(done func(int16)) { done(w.partition(meta.TopicPartition{Topic: t.Topic, Partition: p}).mark(&m)) }
				filter(i, Replica{[16]byte{1}, w.dataEpoch}, write, func(code int16) {
					rt.Partitions = append(rt.Partitions, kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: p, ErrorCode: code})
				})
			}
			rm.Topics = append(rm.Topics, rt)
		}
		resp.Markers = append(resp.Markers, rm)
	}
	return resp
}

// moveLeaders gives the data partitions new leaders, which know nothing of earlier requests.
func (w *world) moveLeaders() {
	w.dataEpoch++
	w.filter = MarkerFilter{}
}

// result is the answer to a request, which may be yet to come.
type result struct {
	answers int
	producer
	err     error
	outcome string // of the record that write has appended: "open", "committed" or "aborted"
}

func (r *result) set(p producer, code int16) {
	r.answers, r.producer, r.err = r.answers+1, p, kerr.ErrorForCode(code)
}

const testTimeout = time.Minute

func (w *world) init(id string, p producer) *result {
	r := &result{}
	req := &kmsg.InitProducerIDRequest{
		Version: 5, TransactionalID: &id, TransactionTimeoutMillis: int32(testTimeout.Milliseconds()), ProducerID: p.id, ProducerEpoch: p.epoch,
	}
	w.s.InitProducerID(server.Client{}, req, func(resp *kmsg.InitProducerIDResponse) {
		r.set(producer{resp.ProducerID, resp.ProducerEpoch}, resp.ErrorCode)
	})
	return r
}

// write adds a partition of "t" to the transaction and appends a record to it, as the partition's leader does.
func (w *world) write(id string, p producer, partition int32, onEnd ...func(committed bool)) *result {
	r := &result{}
	req := &kmsg.AddPartitionsToTxnRequest{Version: 5, Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{{
		TransactionalID: id, ProducerID: p.id, ProducerEpoch: p.epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{partition}}},
	}}}
	ended := func(committed bool) {
		r.outcome = map[bool]string{true: "committed", false: "aborted"}[committed]
		for _, f := range onEnd {
			f(committed)
		}
	}
	w.s.AddPartitionsToTxn(server.Client{}, req, func(resp *kmsg.AddPartitionsToTxnResponse) {
		code := resp.Transactions[0].Topics[0].Partitions[0].ErrorCode
		if code == 0 {
			r.outcome = "open"
			if !w.partition(meta.TopicPartition{Topic: "t", Partition: partition}).append(p, ended) {
				code, r.outcome = kerr.InvalidProducerEpoch.Code, ""
			}
		}
		r.set(p, code)
	})
	return r
}

// end uses the protocol of the cluster's transaction version.
func (w *world) end(id string, p producer, commit bool) *result {
	r := &result{}
	req := &kmsg.EndTxnRequest{Version: 4, TransactionalID: id, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: commit}
	if w.s.clusterVersion() >= bumpingVersion {
		req.Version = 5
	}
	w.s.EndTxn(server.Client{}, req, func(resp *kmsg.EndTxnResponse) {
		r.set(producer{resp.ProducerID, resp.ProducerEpoch}, resp.ErrorCode)
	})
	return r
}

// want settles, and checks the answer to a request.
func (w *world) want(r *result, err error) *result {
	w.t.Helper()
	w.settle()
	if r.answers != 1 || r.err != err {
		w.t.Fatalf("got %d answers with error %v, want one with %v", r.answers, r.err, err)
	}
	return r
}

// begin initializes an ID and returns its producer.
func (w *world) begin(id string) producer {
	w.t.Helper()
	return w.want(w.init(id, noProducer), nil).producer
}

// wantOutcome checks what has become of the records of some writes.
func (w *world) wantOutcome(want string, writes ...*result) {
	w.t.Helper()
	for i, r := range writes {
		if r.outcome != want {
			w.t.Fatalf("record %d is %q, want %q", i, r.outcome, want)
		}
	}
}
