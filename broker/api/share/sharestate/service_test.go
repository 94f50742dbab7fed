package sharestate

import (
	"bytes"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/broker/base/config"
	"millrace/net/fair"
	"millrace/net/runtest"
	"millrace/net/server"
	"millrace/segment/batch"
)

var key = Key{"g", [16]byte{2}, 0}

// world is a running Service with one state partition, a Client that calls it, and the topic of key.
type world struct {
	coordinator.Topics // the methods that are not called

	t      *testing.T
	s      *Service
	client *Client

	mu           sync.Mutex
	leadership   *leadership
	log          []batch.Batch // indexed by offset
	logStart     int64
	appendErr    error
	topicDeleted bool
}

func newWorld(t *testing.T, configure func(*config.ShareState)) *world {
	w := &world{t: t}
	w.leadership = &leadership{world: w}
	cfg := config.ShareState{UpdatesPerSnapshot: 500, WriteTimeout: time.Minute, PruneInterval: time.Hour, MaxBytes: 1 << 20}
	if configure != nil {
		configure(&cfg)
	}
	log := slog.New(slog.DiscardHandler)
	host := coordinator.Host{Topics: w, Logger: log, Now: time.Now, ClusterTime: time.Now}
	w.s = New(Options{Host: host, Config: cfg, Replica: func(int32) Replica { return w }})
	w.client = NewClient(ClientOptions{Find: func(Key) (int32, bool) { return 0, true }, Topics: w, Caller: w, Logger: log})
	w.s.Start()
	t.Cleanup(w.s.Close)
	return w
}

func locked[T any](w *world, f func() T) T {
	w.mu.Lock()
	defer w.mu.Unlock()
	return f()
}

func (w *world) change(f func()) { locked(w, func() any { f(); return nil }) }

func (w *world) Partition(string, int32) coordinator.Partition {
	return locked(w, func() *leadership { return w.leadership })
}
func (w *world) IsOnlyReplica(string, int32) bool    { return false }
func (w *world) TopicID(string) ([16]byte, bool)     { return [16]byte{1}, true }
func (w *world) PartitionCount(string) (int32, bool) { return 1, true }
func (w *world) TopicName(id [16]byte) (string, bool) {
	return "t", locked(w, func() bool { return id == key.TopicID && !w.topicDeleted })
}
func (w *world) HighWatermark() int64 { return locked(w, func() int64 { return int64(len(w.log)) }) }
func (w *world) Sync() error          { return nil }
func (w *world) DeleteRecords(offset int64) (int64, error) {
	w.change(func() { w.logStart = max(w.logStart, offset) })
	return offset, nil
}

func serve[Req kmsg.Request, Resp kmsg.Response](h func(server.Client, Req, func(Resp)), req kmsg.Request, done func(kmsg.Response, error)) {
	if req, ok := req.(Req); ok {
		go h(server.Client{}, req, func(resp Resp) { done(resp, nil) })
	}
}

func (w *world) Call(_ int32, req kmsg.Request, done func(kmsg.Response, error)) {
	serve(w.s.InitializeShareGroupState, req, done)
	serve(w.s.ReadShareGroupState, req, done)
	serve(w.s.WriteShareGroupState, req, done)
	serve(w.s.DeleteShareGroupState, req, done)
	serve(w.s.ReadShareGroupStateSummary, req, done)
}

// leadership is one leader epoch of the state partition.
type leadership struct {
	coordinator.Partition
	world *world
}

func (l *leadership) LeaderEpoch() int32              { return 0 }
func (l *leadership) CheckLeader() error              { return nil }
func (l *leadership) AwaitCommitted(done func(error)) { done(nil) }

func (l *leadership) Append(b batch.Batch, done func(int64, error)) {
	w := l.world
	w.change(func() {
		if w.appendErr == nil {
			w.log = append(w.log, bytes.Clone(b))
		}
		go done(0, w.appendErr)
	})
}

func (l *leadership) ReadAll(f func(batch.Batch) error) error {
	w := l.world
	for _, b := range locked(w, func() []batch.Batch { return w.log[w.logStart:] }) {
		if err := f(b); err != nil {
			return err
		}
	}
	return nil
}

// failOver makes the service load the state partition again.
func (w *world) failOver() {
	w.change(func() { w.leadership = &leadership{world: w} })
	w.s.Refresh()
}

// want returns a callback that checks an error, and a function that waits for that callback.
func (w *world) want(want *kerr.Error) (done func(*kerr.Error), wait func()) {
	got := make(chan *kerr.Error, 1)
	return func(err *kerr.Error) { got <- err }, func() {
		w.t.Helper()
		if err := <-got; err != want {
			w.t.Fatalf("got %v, want %v", err, want)
		}
	}
}

func (w *world) initialize(k Key, stateEpoch int32, startOffset int64, want *kerr.Error) {
	w.t.Helper()
	done, wait := w.want(want)
	w.client.Initialize(k, fair.Node, stateEpoch, startOffset, done)
	wait()
}

func (w *world) write(change State, want *kerr.Error) {
	w.t.Helper()
	done, wait := w.want(want)
	w.client.Write(key, change, done)
	wait()
}

func (w *world) read(leaderEpoch int32, want *kerr.Error) (state State) {
	w.t.Helper()
	done, wait := w.want(want)
	w.client.Read(key, leaderEpoch, func(s State, err *kerr.Error) { state = s; done(err) })
	wait()
	return state
}

func (w *world) summary() (state State) {
	w.t.Helper()
	done, wait := w.want(nil)
	w.client.Summary(key, func(s State, err *kerr.Error) { state = s; done(err) })
	wait()
	return state
}

func (w *world) await(what string, done func() bool) {
	w.t.Helper()
	runtest.Until(w.t, 30*time.Second, what, done)
}

func TestStateSurvivesAFailover(t *testing.T) {
	for _, updatesPerSnapshot := range []int32{0, 2, 500} {
		w := newWorld(t, func(c *config.ShareState) { c.UpdatesPerSnapshot = updatesPerSnapshot })
		w.initialize(key, 3, NoOffset, nil)
		if s := w.read(1, nil); s.StateEpoch != 3 || s.StartOffset != NoOffset {
			t.Fatalf("%+v", s)
		}
		for _, b := range []Batch{{8, 19, Acknowledged, 1}, {20, 29, Available, 1}, {25, 26, Archiving, 2}, {0, 7, Available, 4}} {
			w.write(State{StateEpoch: 3, LeaderEpoch: 1, StartOffset: 5, Batches: []Batch{b}}, nil)
		}
		w.failOver()
		if s := w.summary(); s.StartOffset != 5 || s.DeliveryCompleteCount != 12 || s.LeaderEpoch != 1 {
			t.Errorf("%+v", s)
		}
		want := []Batch{{5, 7, Available, 4}, {8, 19, Acknowledged, 1}, {20, 24, Available, 1}, {25, 26, Archiving, 2}, {27, 29, Available, 1}}
		if s := w.read(1, nil); !slices.Equal(s.Batches, want) {
			t.Errorf("with %d updates per snapshot: %v, want %v", updatesPerSnapshot, s.Batches, want)
		}
	}
}

func TestEpochsFenceEarlierWriters(t *testing.T) {
	w := newWorld(t, nil)
	w.read(0, kerr.InvalidRequest)
	w.write(State{}, kerr.InvalidRequest)
	w.initialize(key, 1, NoOffset, nil)
	w.read(5, nil)
	w.failOver()
	w.read(4, kerr.FencedLeaderEpoch)
	w.write(State{StateEpoch: 1, LeaderEpoch: 4}, kerr.FencedLeaderEpoch)
	w.write(State{StateEpoch: 1, LeaderEpoch: 5, StartOffset: 100}, nil)

	w.initialize(key, 1, NoOffset, nil)
	if s := w.summary(); s.StartOffset != 100 {
		t.Errorf("a repeated initialization has moved the start offset to %d", s.StartOffset)
	}
	w.initialize(key, 2, 10, nil)
	w.initialize(key, 1, 0, kerr.FencedStateEpoch)
	w.write(State{StateEpoch: 1, LeaderEpoch: 5, StartOffset: 200}, kerr.FencedStateEpoch)
	w.write(State{StateEpoch: 2, LeaderEpoch: 4, StartOffset: 200}, kerr.FencedLeaderEpoch)
	if s := w.summary(); s.StartOffset != 10 {
		t.Errorf("start offset %d after the reset to 10", s.StartOffset)
	}
}

func TestOnlyCommittedStateIsReported(t *testing.T) {
	w := newWorld(t, nil)
	w.initialize(key, 1, 0, nil)
	w.client.retryLimit = 0
	w.change(func() { w.appendErr = kerr.NotEnoughReplicas })
	w.write(State{StateEpoch: 1, StartOffset: 7}, kerr.CoordinatorNotAvailable)
	w.change(func() { w.appendErr = nil })
	w.client.retryLimit = retryLimit
	reported := w.summary().StartOffset
	w.failOver()
	if stored := w.summary().StartOffset; stored != reported {
		t.Errorf("the start offset %d was reported, but %d was stored", reported, stored)
	}
}

func TestDeletedStateStaysDeleted(t *testing.T) {
	w := newWorld(t, nil)
	w.initialize(key, 9, 4, nil)
	done, wait := w.want(nil)
	w.client.Delete(key, func(confirmed func(*kerr.Error)) { confirmed(nil) }, done)
	wait()
	w.failOver()
	w.read(0, kerr.InvalidRequest)

	w.initialize(key, 1, 4, nil)
	w.change(func() { w.topicDeleted = true })
	w.s.TopicsDeleted()
	w.initialize(key, 1, 4, kerr.UnknownTopicOrPartition)
	if st := w.s.Stats(); st.Partitions != 0 || st.Bytes != 0 {
		t.Errorf("after the deletion of the topic: %+v", st)
	}
}

func TestLateDeletionLeavesNewStateAlone(t *testing.T) {
	w := newWorld(t, nil)
	var reachable atomic.Bool
	opts := w.client.opts
	opts.Find = func(Key) (int32, bool) { return 0, reachable.Load() }
	retries := make(chan func(*kerr.Error))
	done, wait := w.want(kerr.NotCoordinator)
	NewClient(opts).Delete(key, func(confirmed func(*kerr.Error)) { retries <- confirmed }, done)
	(<-retries)(nil)
	confirmed := <-retries

	w.initialize(key, 1, 4, nil) // by the next group coordinator
	reachable.Store(true)
	confirmed(kerr.NotCoordinator)
	wait()
	if got := w.summary().StartOffset; got != 4 {
		t.Errorf("the start offset is %d, want 4", got)
	}
}

func TestPruningKeepsIdleAndBusyPartitions(t *testing.T) {
	w := newWorld(t, func(c *config.ShareState) { c.PruneInterval = 2 * time.Millisecond })
	w.initialize(Key{"idle", key.TopicID, 0}, 1, 42, nil)
	w.initialize(key, 1, 0, nil)
	const writes = 200
	for o := int64(1); o <= writes; o++ {
		w.write(State{StateEpoch: 1, Batches: []Batch{{o, o, Acknowledged, 1}}}, nil)
	}
	w.await("only snapshots are left", func() bool { return locked(w, func() bool { return len(w.log[w.logStart:]) <= 2 }) })
	w.failOver()
	if s := w.read(0, nil); !slices.Equal(s.Batches, []Batch{{1, writes, Acknowledged, 1}}) || w.s.Stats().Partitions != 2 {
		t.Errorf("%+v in %d share partitions", s, w.s.Stats().Partitions)
	}
}

// scattered returns n batches that cannot be joined.
func scattered(first int64, n int) (batches []Batch) {
	for i := range int64(n) {
		batches = append(batches, Batch{first + 2*i, first + 2*i, Acknowledged, 1})
	}
	return batches
}

func TestFastWritersArePrunedBeforeTheInterval(t *testing.T) {
	w := newWorld(t, nil)
	w.initialize(key, 1, 0, nil)
	batches := slices.Repeat(scattered(0, 1), 10_000)
	for written := 0; written <= pruneAfterBytes; written += batchBytes * len(batches) {
		w.write(State{StateEpoch: 1, Batches: batches}, nil)
	}
	w.await("the partition is pruned", func() bool { return w.s.Stats().Prunings > 0 })
}

func TestStateIsBounded(t *testing.T) {
	w := newWorld(t, func(c *config.ShareState) { c.MaxBytes = 1600 << 10 })
	w.initialize(key, 1, 0, nil)
	w.write(State{StateEpoch: 1, Batches: []Batch{{5, 4, Available, 1}}}, kerr.InvalidRequest)
	w.write(State{StateEpoch: 1, Batches: scattered(0, maxBatches)}, nil)
	w.write(State{StateEpoch: 1, Batches: scattered(2*maxBatches, 1)}, kerr.InvalidRequest)
	w.initialize(Key{"other", key.TopicID, 0}, 1, 0, kerr.PolicyViolation)
	w.write(State{StateEpoch: 1, StartOffset: 2 * maxBatches}, nil)
	w.initialize(Key{"other", key.TopicID, 0}, 1, 0, nil)
}
