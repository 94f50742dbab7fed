package group

import (
	"reflect"
	"testing"
	"time"

	"millrace/broker/coordinator"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// tryCommit offers a commit of t1-0 for the group "g" to the short path. It returns nil if that has declined.
func (b *bench) tryCommit(offset int64) *future[*kmsg.OffsetCommitResponse] {
	f := &future[*kmsg.OffsetCommitResponse]{t: b.t, what: "OffsetCommit"}
	if !b.s.TryOffsetCommit(b.client(), commitRequest("g", "", -1, "t1", 0, offset), f.set) {
		return nil
	}
	return f
}

func TestShortCommitIsVisibleOnlyOnceWritten(t *testing.T) {
	b := newBench(t)
	b.commit(commitRequest("g", "", -1, "t1", 0, 1))
	f := b.tryCommit(2)
	if f.done() || b.written("g", "t1", 0) != 1 {
		t.Fatal("the commit has taken effect before its write")
	}
	b.settle()
	wantCode(t, "OffsetCommit", f.get().Topics[0].Partitions[0].ErrorCode, 0)
	b.restart()
	if got := b.committed("g", "t1", 0); got != 2 {
		t.Errorf("the offset is %d after a restart, want 2", got)
	}
}

func TestShortPathDeclinesWhatMayWait(t *testing.T) {
	b := newConsumerBench(t)
	if b.tryCommit(1) != nil {
		t.Error("it has created a group")
	}
	b.commit(commitRequest("g", "", -1, "t1", 0, 1))
	sh := b.s.runtime.Machines()[0]
	sh.Lock()
	if b.tryCommit(2) != nil {
		t.Error("it has entered a locked shard")
	}
	sh.Unlock()
	b.disk.elect(false) // the service has not been told yet
	if b.tryCommit(3) != nil {
		t.Error("it has served a group of another coordinator")
	}
}

func TestShortCommitIsAnsweredWhateverHappensDuringItsWrite(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*bench)
		want      int16
	}{
		"a fetch waits": {func(b *bench) { b.fetchAsync(fetchRequest("t1", 0, "g")) }, 0},
		"a deletion waits": {func(b *bench) {
			b.s.DeleteGroups(b.client(), &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}, func(*kmsg.DeleteGroupsResponse) {})
		}, 0},
		"the leader changes": {func(b *bench) { b.elect(false) }, kerr.NotCoordinator.Code},
		"the outcome is unknown": {
			func(b *bench) { b.disk.abandonWaiting(kerr.RequestTimedOut) }, coordinator.ErrorCode(kerr.RequestTimedOut).Code,
		},
	} {
		b := newBench(t)
		b.commit(commitRequest("g", "", -1, "t1", 0, 1))
		f := b.tryCommit(2)
		c.meanwhile(b)
		b.settle()
		wantCode(t, name, f.get().Topics[0].Partitions[0].ErrorCode, c.want)
	}
}

func TestShortClassicHeartbeatExtendsTheSession(t *testing.T) {
	b := newBench(t)
	ids, generation := b.stable("g", 1)
	beat := func(generation int32) int16 {
		f := &future[*kmsg.HeartbeatResponse]{t: t, what: "Heartbeat"}
		b.s.TryHeartbeat(b.client(), &kmsg.HeartbeatRequest{Version: 4, Group: "g", MemberID: ids[0], Generation: generation}, f.set)
		return f.get().ErrorCode
	}
	for range 5 {
		b.advance(8 * time.Second)
		wantCode(t, "heartbeat", beat(generation), 0)
	}
	wantCode(t, "heartbeat of another generation", beat(generation+1), kerr.IllegalGeneration.Code)
	b.advance(11 * time.Second)
	wantCode(t, "heartbeat after the session timeout", b.heartbeat("g", ids[0], generation), kerr.UnknownMemberID.Code)
}

func TestShortPathServesOnlyConsumerHeartbeatsThatChangeNothing(t *testing.T) {
	type request = kmsg.ConsumerGroupHeartbeatRequest
	for name, c := range map[string]struct {
		change func(*bench, *request)
		served bool
	}{
		"no change":         {func(*bench, *request) {}, true},
		"subscription":      {func(_ *bench, r *request) { r.SubscribedTopicNames = []string{"t2"} }, false},
		"rack":              {func(_ *bench, r *request) { r.RackID = new("r") }, false},
		"instance":          {func(_ *bench, r *request) { r.InstanceID = new("i") }, false},
		"rebalance timeout": {func(_ *bench, r *request) { r.RebalanceTimeoutMillis = 1 }, false},
		"previous epoch":    {func(_ *bench, r *request) { r.MemberEpoch-- }, false},
		"leave":             {func(_ *bench, r *request) { r.MemberEpoch = leaveEpoch }, false},
		"unknown member":    {func(_ *bench, r *request) { r.MemberID = "x" }, false},
		"more partitions":   {func(b *bench, _ *request) { b.growTopic("t1", 5) }, false},
		"new member":        {func(b *bench, _ *request) { b.consumer("c", "t1").beat() }, false},
	} {
		b := newConsumerBench(t)
		first, _ := b.twoConsumers()
		r := first.request()
		r.SubscribedTopicNames, r.ServerAssignor = nil, nil
		c.change(b, r)
		f := &future[*kmsg.ConsumerGroupHeartbeatResponse]{t: t, what: "ConsumerGroupHeartbeat"}
		served := b.s.TryConsumerGroupHeartbeat(b.client(), r, f.set)
		if served != c.served || f.done() != served {
			t.Fatalf("%s: served is %v, and answered %v", name, served, f.done())
		}
		if served && !reflect.DeepEqual(f.get(), b.consumerBeat(r)) {
			t.Errorf("%s: the response %+v differs from the usual one", name, f.get())
		}
	}
}

func TestShortPathServesAShareHeartbeatOnceTheMemberHasItsTarget(t *testing.T) {
	b := newShareBench(t, nil)
	try := func(epoch int32) *future[*kmsg.ShareGroupHeartbeatResponse] {
		f := &future[*kmsg.ShareGroupHeartbeatResponse]{t: t, what: "ShareGroupHeartbeat"}
		b.s.TryShareGroupHeartbeat(b.client(), &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: "a", MemberEpoch: epoch}, f.set)
		return f
	}
	epoch := b.want("a", 0, promptHeartbeatMs)
	if try(epoch).done() {
		t.Error("served while the share state is being created")
	}
	b.answer(nil, nil)
	if try(epoch).done() {
		t.Error("served before the member has its partitions")
	}
	epoch = b.want("a", epoch, 5000, 0, 1)
	for range 3 { // together longer than the session timeout
		b.advance(30 * time.Second)
		wantCode(t, "heartbeat", try(epoch).get().ErrorCode, 0)
	}
	if got, want := try(epoch).get(), b.beat("a", epoch); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestShortCommitsBeyondTheRoomOfTheirShardCountAgainstTheUser(t *testing.T) {
	b := newConsumerBench(t)
	b.commit(commitRequest("g", "", -1, "t1", 0, 0))
	sh := b.s.runtime.Machines()[0]
	b.tryCommit(1)
	if b.s.queued.Total() != 0 {
		t.Error("a single commit has used the queue of the service")
	}
	for offset := range int64(1000) {
		b.tryCommit(offset)
	}
	if sh.queuedBytes > shardQueuedBytes || b.s.queued.Total() == 0 {
		t.Errorf("the shard has queued %d bytes, and the service %d", sh.queuedBytes, b.s.queued.Total())
	}
	b.elect(true)
	b.settle()
	if sh.queuedBytes != 0 || b.s.queued.Total() != 0 {
		t.Errorf("after a failover the shard has queued %d bytes, and the service %d", sh.queuedBytes, b.s.queued.Total())
	}
}
