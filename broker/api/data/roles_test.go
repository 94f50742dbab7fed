package data

import (
	"slices"
	"testing"
	"time"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/replication"
	"millrace/replication/isr"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// leaderWithUncommitted returns a leader in epoch 1 whose log has the timestamps 1000 and 2000. The first record is
// committed. The second one waits for broker 2, which never answers.
func leaderWithUncommitted(t *testing.T) (*fixture, *replication.Partition) {
	f := newFixture(t, nil)
	f.publish(t, "t", 1, 1, 2)()
	f.commit(t, minISR("1"))()
	f.elect(t, meta.LeaderUnchanged, 1)()
	p := f.opts.Replicas.Partition("t", 0)
	appendAt(t, p, 1000)
	if err := p.AwaitHighWatermark(t.Context(), 0, 1); err != nil {
		t.Fatal(err)
	}
	f.elect(t, 1, 1, 2)()
	appendAt(t, p, 2000)
	return f, p
}

func minISR(n string) meta.Change {
	return &meta.ConfigRecord{Resource: meta.Resource{Type: meta.TopicResource, Name: "t"}, Key: "min.insync.replicas", Value: &n}
}

func codeOf(err *kerr.Error) int16 {
	if err == nil {
		return 0
	}
	return err.Code
}

// beginProduce appends one record to t-0 as a request with the given acks does. The request is never answered.
func (f *fixture) beginProduce(t *testing.T, acks int16, mayBlock bool) (op *produceOp, done bool) {
	op = &produceOp{
		s: f.Service, checker: f.newCheckSession(), mayBlock: mayBlock,
		r: &server.Request{Header: wire.RequestHeader{APIVersion: 9}, Arrived: time.Now()},
	}
	op.req = wire.ProduceRequest{Acks: acks, TimeoutMs: 60_000, Topics: []wire.ProduceTopic{
		{Name: []byte("t"), Partitions: []wire.ProducePartition{{Records: oneRecord(t, "v")}}},
	}}
	op.begin()
	return op, op.appendAll()
}

// outcome waits for the acknowledgement of a request from beginProduce and returns its error code.
func (op *produceOp) outcome() int16 {
	for op.pending.Load() > 1 {
		time.Sleep(time.Millisecond)
	}
	if res := &op.results[0]; res.err != 0 {
		return res.err
	}
	return ErrorCode(op.results[0].ackErr)
}

func TestProduceWaitsForTheAcksThatItAsksFor(t *testing.T) {
	for name, c := range map[string]struct {
		then func(*fixture, *testing.T)
		want *kerr.Error
	}{
		"the follower is removed": {func(f *fixture, t *testing.T) { f.elect(t, meta.LeaderUnchanged, 1)() }, nil},
		"the leader is replaced":  {func(f *fixture, t *testing.T) { f.elect(t, 2, 2)() }, kerr.NotLeaderForPartition},
		"the ISR becomes too small": {func(f *fixture, t *testing.T) {
			f.commit(t, minISR("2"))()
			f.elect(t, meta.LeaderUnchanged, 1)()
		}, kerr.NotEnoughReplicasAfterAppend},
	} {
		t.Run(name, func(t *testing.T) {
			f, _ := leaderWithUncommitted(t)
			all, _ := f.beginProduce(t, -1, true)
			for _, acks := range []int16{0, 1} {
				if op, _ := f.beginProduce(t, acks, true); op.outcome() != 0 {
					t.Errorf("acks=%d: error %d", acks, op.outcome())
				}
			}
			if all.pending.Load() == 1 {
				t.Fatalf("acks=all was answered without the follower: error %d", all.outcome())
			}
			c.then(f, t)
			if got := all.outcome(); got != codeOf(c.want) {
				t.Errorf("acks=all: error %d, want %v", got, c.want)
			}
		})
	}
}

func TestProduceBelowTheMinimumISRIsRefusedOnlyWithAcksAll(t *testing.T) {
	f, _ := leaderWithUncommitted(t)
	f.commit(t, minISR("2"))()
	f.elect(t, meta.LeaderUnchanged, 1)()
	for acks, want := range map[int16]*kerr.Error{-1: kerr.NotEnoughReplicas, 1: nil} {
		if op, _ := f.beginProduce(t, acks, true); op.outcome() != codeOf(want) {
			t.Errorf("acks=%d: error %d, want %v", acks, op.outcome(), want)
		}
	}
}

func TestProduceToAnotherBrokersPartitionIsRefusedAtOnce(t *testing.T) {
	for name, replicas := range map[string][]int32{"follower": {2, 1}, "no replica": {2, 3}} {
		f := newFixture(t, nil)
		apply := f.publish(t, "t", 1, replicas...)
		for range 2 { // before and after the image is applied
			if op, done := f.beginProduce(t, 1, false); !done || op.outcome() != kerr.NotLeaderForPartition.Code {
				t.Errorf("%s: done %v, error %d", name, done, op.results[0].err)
			}
			apply()
			apply = func() {}
		}
	}
}

// A client can learn of an election from another broker before this one has applied it.
func TestProduceWaitsForAnElectionThatIsAboutToBeApplied(t *testing.T) {
	f := newFixture(t, nil)
	f.publish(t, "t", 1, 2, 1)()
	apply := f.elect(t, 1, 1)
	op, done := f.beginProduce(t, 1, false)
	if done {
		t.Fatalf("answered with error %d", op.results[0].err)
	}
	apply()
	op.mayBlock = true
	if !op.appendAll() || op.outcome() != 0 {
		t.Errorf("error %d", op.results[0].err)
	}
}

// newFetch returns a fetch of t-0 that has read once.
func (f *fixture) newFetch(version int16, replicaID int32, offset int64, knownEpoch int32) *fetchOp {
	op := &fetchOp{s: f.Service, r: &server.Request{Header: wire.RequestHeader{APIVersion: version}}, maxBytes: 1 << 20}
	op.req.ReplicaID = replicaID
	op.fetchSet = setOf("t", offset, knownEpoch)
	_ = op.collect(true) // a blocking collect does not fail
	op.releaseRanges()
	return op
}

func TestFetchFromAFollower(t *testing.T) {
	f, _ := leaderWithUncommitted(t)
	f.elect(t, 2, 1, 2)()
	for _, c := range []struct {
		name             string
		version          int16
		replicaID, epoch int32
		offset           int64
		data             bool
		want             *kerr.Error
	}{
		{"a committed record", 11, -1, 2, 0, true, nil},
		{"at the high watermark", 11, -1, 2, 1, false, nil},
		{"above the high watermark", 11, -1, 2, 2, false, kerr.OffsetNotAvailable},
		{"above the log end", 11, -1, 2, 3, false, kerr.OffsetOutOfRange},
		{"an old epoch", 11, -1, 1, 0, false, kerr.FencedLeaderEpoch},
		{"a future epoch", 11, -1, 3, 0, false, kerr.UnknownLeaderEpoch},
		{"an old client", 10, -1, -1, 0, false, kerr.NotLeaderForPartition},
		{"the debugging replica", 4, debuggingReplica, -1, 0, true, nil},
		{"a broker", 12, 3, -1, 0, false, kerr.NotLeaderForPartition},
	} {
		if e := f.newFetch(c.version, c.replicaID, c.offset, c.epoch).entries[0]; e.errorCode != codeOf(c.want) || e.bytes > 0 != c.data {
			t.Errorf("%s: error %d, %d bytes; want %v", c.name, e.errorCode, e.bytes, c.want)
		}
	}
}

// The client has sent no leader epoch and may read from a follower, so the change is no error.
func TestAWaitingFetchEndsWhenTheRoleChanges(t *testing.T) {
	f, _ := leaderWithUncommitted(t)
	op := f.newFetch(12, -1, 1, -1)
	_ = op.collect(true)
	if op.roleChanged {
		t.Fatal("the fetch ends without a change")
	}
	f.elect(t, 2, 1, 2)()
	_ = op.collect(true)
	if !op.roleChanged || op.hasFinalResult {
		t.Errorf("ends %v, error %d", op.roleChanged, op.entries[0].errorCode)
	}
}

func TestAConsumerIsSentToAnInSyncFollowerInItsRack(t *testing.T) {
	im := newFixture(t, nil).Image()
	for _, c := range []struct {
		rack, listener string
		want           []int32
	}{
		{"rack2", "CLIENT", []int32{2}},
		{"rack2", "OTHER", nil},
		{"rack1", "CLIENT", nil}, // the leader's own
		{"nowhere", "CLIENT", nil},
	} {
		if got := appendNearby(nil, im, []byte(c.rack), c.listener); !slices.Equal(got, c.want) {
			t.Errorf("%s on %s: brokers %v, want %v", c.rack, c.listener, got, c.want)
		}
	}
	n := nearbyReplicas{brokers: []int32{2, 3, 4}, followers: []isr.FollowerStatus{
		{ID: 2, InSync: true, LogStartOffset: 2, Offset: 10},
		{ID: 3, InSync: true, LogStartOffset: 5, Offset: 12},
		{ID: 4, InSync: false, Offset: 20},
		{ID: 5, InSync: true, Offset: 20},
	}}
	for offset, want := range map[int64]int32{1: -1, 2: 2, 5: 3, 12: 3, 13: -1} {
		if got := n.choose(offset); got != want {
			t.Errorf("offset %d: replica %d, want %d", offset, got, want)
		}
	}
}

func TestLeaderHintsNameEachReachableLeaderOnce(t *testing.T) {
	im := newFixture(t, nil).Image()
	var hints LeaderHints
	listener := &server.Listener{Name: "CLIENT"}
	for range 2 {
		if h := hints.Add(im, &meta.Partition{Leader: 2, LeaderEpoch: 7}, listener); h == nil || *h != (wire.LeaderHint{LeaderID: 2, LeaderEpoch: 7}) {
			t.Fatalf("hint %v", h)
		}
	}
	if h := hints.Add(im, &meta.Partition{Leader: -1}, listener); h != nil {
		t.Errorf("without a leader: %v", h)
	}
	if h := hints.Add(im, &meta.Partition{Leader: 3}, &server.Listener{Name: "OTHER"}); h != nil {
		t.Errorf("a leader without the listener: %v", h)
	}
	if n := hints.Nodes; len(n) != 1 || n[0].NodeID != 2 || n[0].Host != "host2" || n[0].Port != 9092 || *n[0].Rack != "rack2" {
		t.Errorf("nodes %+v", n)
	}
}

func TestListOffsetsAcrossElections(t *testing.T) {
	f, _ := leaderWithUncommitted(t)
	expect := func(version int16, replicaID int32, timestamp, offset int64, want *kerr.Error) {
		t.Helper()
		req := kmsg.NewPtrListOffsetsRequest()
		req.Version, req.ReplicaID = version, replicaID
		req.Topics = []kmsg.ListOffsetsRequestTopic{{
			Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: timestamp, CurrentLeaderEpoch: -1}},
		}}
		if p := f.ListOffsets(server.Client{}, req).Topics[0].Partitions[0]; p.ErrorCode != codeOf(want) || p.Offset != offset {
			t.Errorf("timestamp %d: offset %d, error %d; want %d, %v", timestamp, p.Offset, p.ErrorCode, offset, want)
		}
	}
	expect(7, -1, latestTimestamp, 1, nil)
	expect(7, -1, 1500, -1, nil) // the record is not committed

	f.elect(t, 2, 1, 2)()
	expect(7, -1, earliestTimestamp, -1, kerr.NotLeaderForPartition)
	expect(7, debuggingReplica, latestTimestamp, 2, nil)

	f.elect(t, 1, 1, 2)() // broker 2 may have committed the second record
	expect(5, -1, latestTimestamp, -1, kerr.OffsetNotAvailable)
	expect(4, -1, latestTimestamp, -1, kerr.LeaderNotAvailable)
	expect(7, -1, 1500, -1, kerr.OffsetNotAvailable)
	expect(7, -1, 500, 0, nil)
	expect(7, -1, earliestTimestamp, 0, nil)
}

func TestDeleteRecordsWaitsForTheFollowers(t *testing.T) {
	f, p := leaderWithUncommitted(t)
	expect := func(offset, low int64, want *kerr.Error) {
		t.Helper()
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.TimeoutMillis = 1
		req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}}}}
		if r := f.DeleteRecords(server.Client{}, req).Topics[0].Partitions[0]; r.ErrorCode != codeOf(want) || r.LowWatermark != low {
			t.Errorf("offset %d: low watermark %d, error %d; want %d, %v", offset, r.LowWatermark, r.ErrorCode, low, want)
		}
	}
	expect(2, -1, kerr.OffsetOutOfRange) // above the high watermark
	expect(1, -1, kerr.RequestTimedOut)
	if start := p.LogStartOffset(); start != 1 {
		t.Errorf("the leader's log starts at %d", start)
	}
	f.elect(t, meta.LeaderUnchanged, 1)()
	expect(1, 1, nil)
	f.elect(t, 2, 1, 2)()
	expect(1, -1, kerr.NotLeaderForPartition)
}
