package group

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/broker/meta"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestConsumerGroupFromFirstJoinToDeletion(t *testing.T) {
	b := newConsumerBench(t)
	first, second := b.twoConsumers()
	b.wantListed("consumer Stable")
	wantCode(t, "DescribeGroups", b.describe(6, "g").ErrorCode, kerr.GroupIDNotFound.Code)
	wantCode(t, "DeleteGroups", b.deleteGroups("g")[0].ErrorCode, kerr.NonEmptyGroup.Code)
	first.leave(leaveEpoch)
	b.wantListed("consumer Assigning")
	second.expect("epoch 4 t1[0 1 2 3]")
	b.growTopic("t1", 5)
	second.expect("epoch 5 t1[0 1 2 3 4]")
	second.join.SubscribedTopicNames = []string{"t2"}
	second.expect("epoch 5")
	b.wantListed("consumer Reconciling")
	second.expect("epoch 6 t2[0 1 2 3]")
	second.leave(leaveEpoch)
	b.restart()
	b.wantListed("consumer Empty")
	wantCode(t, "DeleteGroups", b.deleteGroups("g")[0].ErrorCode, 0)
	b.restart()
	b.wantListed("")
}

func TestRefusedConsumerHeartbeatsChangeNothing(t *testing.T) {
	b := newConsumerBench(t, "group.consumer.max.size", "2")
	first, _ := b.twoConsumers()
	before := b.describeConsumers("g")
	type request = kmsg.ConsumerGroupHeartbeatRequest
	join := func(r *request) { r.MemberID, r.MemberEpoch, r.Topics = "c", 0, claim{} }
	for name, c := range map[string]struct {
		change func(*request)
		want   *kerr.Error
	}{
		"future epoch":    {func(r *request) { r.MemberEpoch = 4 }, kerr.FencedMemberEpoch},
		"old epoch":       {func(r *request) { r.MemberEpoch = 1 }, kerr.FencedMemberEpoch},
		"lost partitions": {func(r *request) { r.MemberEpoch, r.Topics = 2, claim{{TopicID: [16]byte{1}, Partitions: []int32{3}}} }, kerr.FencedMemberEpoch},
		"invalid epoch":   {func(r *request) { r.MemberEpoch = -3 }, kerr.InvalidRequest},
		"unknown member":  {func(r *request) { r.MemberID = "c" }, kerr.UnknownMemberID},
		"unknown group":   {func(r *request) { r.Group = "other" }, kerr.GroupIDNotFound},
		"long member ID":  {func(r *request) { join(r); r.MemberID = strings.Repeat("m", maxStringBytes+1) }, kerr.InvalidRequest},
		"assignor":        {func(r *request) { r.ServerAssignor = kmsg.StringPtr("x") }, kerr.UnsupportedAssignor},
		"bad regex":       {func(r *request) { r.SubscribedTopicRegex = kmsg.StringPtr("(") }, kerr.InvalidRegularExpression},
		"many topics":     {func(r *request) { r.SubscribedTopicNames = slices.Repeat([]string{"topic"}, 200_000) }, kerr.UnknownServerError},
		"full group":      {join, kerr.GroupMaxSizeReached},
	} {
		r := first.request()
		c.change(r)
		wantCode(t, name, b.consumerBeat(r).ErrorCode, c.want.Code)
		if after := b.describeConsumers("g"); !reflect.DeepEqual(before, after) {
			t.Fatalf("%s changed the group to %+v", name, after)
		}
	}
	first.epoch = 2 // the response with epoch 3 was lost
	first.expect("epoch 3 t1[0 1]")
	b.changeImage(&meta.FeatureLevelRecord{Name: meta.GroupFeature})
	wantCode(t, "without the feature", first.beat(), kerr.UnsupportedVersion.Code)
}

func TestCommitWithAnOlderEpochNeedsAPartitionHeldSinceThen(t *testing.T) {
	b := newConsumerBench(t)
	b.twoConsumers()
	for range 2 {
		wantCode(t, "kept partition", b.commit(commitRequest("g", "a", 2, "t1", 0, 5)), 0)
		wantCode(t, "lost partition", b.commit(commitRequest("g", "a", 2, "t1", 3, 5)), kerr.StaleMemberEpoch.Code)
		wantCode(t, "partition of a later epoch", b.commit(commitRequest("g", "b", 2, "t1", 3, 5)), kerr.StaleMemberEpoch.Code)
		wantCode(t, "future epoch", b.commit(commitRequest("g", "a", 4, "t1", 0, 5)), kerr.StaleMemberEpoch.Code)
		wantCode(t, "no member", b.commit(commitRequest("g", "", -1, "t1", 0, 5)), kerr.UnknownMemberID.Code)
		b.restart()
	}
	if kept, lost := b.committed("g", "t1", 0), b.committed("g", "t1", 3); kept != 5 || lost != -1 {
		t.Fatalf("committed offsets %d and %d, want 5 and -1", kept, lost)
	}
	r := fetchRequest("t1", 0, "g")
	r.Version, r.Groups[0].MemberID, r.Groups[0].MemberEpoch = 9, kmsg.StringPtr("a"), 2
	wantCode(t, "OffsetFetch", b.fetch(r).Groups[0].ErrorCode, kerr.StaleMemberEpoch.Code)
}

func TestTransactionalCommitOfAConsumer(t *testing.T) {
	b := newConsumerBench(t)
	b.twoConsumers()
	for _, c := range []struct {
		version   int16
		partition int32
		want      int16
	}{{5, 0, 0}, {5, 3, kerr.IllegalGeneration.Code}, {6, 3, kerr.StaleMemberEpoch.Code}} {
		r := txnRequest(1, c.partition, 5)
		r.Version, r.MemberID, r.Generation, r.Topics[0].TopicID = c.version, "a", 2, [16]byte{1}
		wantCode(t, fmt.Sprint(c), b.txnCommitAsync(r).get(), c.want)
	}
	b.endTxn(1, true)
	b.wantOffsets(0, 5, 5)
}

func TestNumberOfGroupsIsBounded(t *testing.T) {
	b := newImageBench(t, nil, func(c *Config) { c.MaxGroups = 1 })
	b.commit(commitRequest("first", "", -1, "t1", 0, 5))
	b.elect(true)
	b.settle()
	c := b.consumer("a", "t1")
	wantCode(t, "ConsumerGroupHeartbeat", c.beat(), kerr.GroupMaxSizeReached.Code)
	wantCode(t, "JoinGroup", b.join(joinRequest("g", "")).ErrorCode, kerr.GroupMaxSizeReached.Code)
	wantCode(t, "OffsetCommit", b.commit(commitRequest("g", "", -1, "t1", 0, 5)), kerr.GroupMaxSizeReached.Code)
	wantCode(t, "group that exists", b.commit(commitRequest("first", "", -1, "t1", 0, 6)), 0)
	b.deleteGroups("first")
	wantCode(t, "after a deletion", c.beat(), 0)
}

func TestConsumerGroupKeepsOnlyOffsetsOfSubscribedTopics(t *testing.T) {
	b := newConsumerBench(t)
	c := b.consumer("a", "t1")
	c.expect("epoch 2 t1[0 1 2 3]")
	b.commit(commitRequest("g", "a", 2, "t1", 0, 5))
	b.commit(commitRequest("g", "a", 2, "t2", 0, 5))
	retention := time.Duration(b.cfg.OffsetsRetentionMinutes) * time.Minute
	expire := func(t1, t2 int64) {
		t.Helper()
		b.s.expireOffsets()
		b.settle()
		if got1, got2 := b.committed("g", "t1", 0), b.committed("g", "t2", 0); got1 != t1 || got2 != t2 {
			t.Fatalf("offsets %d and %d, want %d and %d", got1, got2, t1, t2)
		}
	}
	b.clock = b.clock.Add(retention)
	c.expect("epoch 2 t1[0 1 2 3]")
	expire(5, -1)
	c.leave(leaveEpoch)
	expire(5, -1)
	b.advance(retention)
	expire(-1, -1)
	b.wantListed("")
}

func TestConsumerTimeouts(t *testing.T) {
	b := newConsumerBench(t)
	b.setGroupConfig("g", "consumer.session.timeout.ms", "50000")
	first, second := b.twoConsumers()
	b.advance(49 * time.Second)
	first.expect("epoch 3 t1[0 1]")
	b.advance(time.Second)
	wantCode(t, "after the session timeout", second.beat(), kerr.UnknownMemberID.Code)
	first.expect("epoch 4 t1[0 1 2 3]")

	third := b.consumer("c", "t1")
	third.expect("epoch 5")
	keepsAll := first.request()
	for range 4 {
		wantCode(t, "while revoking", b.consumerBeat(keepsAll).ErrorCode, 0)
		b.advance(5 * time.Second)
	}
	wantCode(t, "after the rebalance timeout", b.consumerBeat(keepsAll).ErrorCode, kerr.UnknownMemberID.Code)
	third.expect("epoch 6 t1[0 1 2 3]")
}

func TestAssignmentIntervalCombinesJoins(t *testing.T) {
	b := newConsumerBench(t, "group.consumer.assignment.interval.ms", "1000")
	first := b.consumer("a", "t1", "t2")
	first.expect("epoch 2 t1[0 1 2 3] t2[0 1 2 3]")
	for _, id := range []string{"b", "c", "d"} {
		b.consumer(id, "t1").expect("epoch 2")
	}
	first.join.SubscribedTopicNames = []string{"t1"}
	first.expect("epoch 2 t1[0 1 2 3]") // it does not wait for the assignment to give up t2
	b.advance(time.Second)
	first.expect("epoch 2 t1[0]")
	if n := b.s.Stats().Assignments; n != 2 {
		t.Fatalf("%d assignments, want 2", n)
	}
}

func TestConsumersGetPartitionsOfTheirRack(t *testing.T) {
	b := newConsumerBench(t, "broker.rack", "east") // broker 1, which has the even partitions
	east, west := b.consumer("east", "t1"), b.consumer("west", "t1")
	east.join.RackID, east.join.ServerAssignor = kmsg.StringPtr("east"), nil
	west.join.RackID, west.join.ServerAssignor = kmsg.StringPtr("west"), nil
	east.beat()
	west.beat()
	east.expect("epoch 2 t1[0 2]")
}

func TestStaticConsumerRestartsWithoutARebalance(t *testing.T) {
	b := newConsumerBench(t)
	old, restarted := b.consumer("old", "t1"), b.consumer("new", "t1")
	old.join.InstanceID, restarted.join.InstanceID = kmsg.StringPtr("i"), kmsg.StringPtr("i")
	old.expect("epoch 2 t1[0 1 2 3]")
	wantCode(t, "second process", restarted.beat(), kerr.UnreleasedInstanceID.Code)
	old.epoch, old.owned = joinEpoch, claim{}
	old.expect("epoch 2 t1[0 1 2 3]") // it is not fenced by itself
	old.leave(staticLeaveEpoch)
	b.restart()
	restarted.expect("epoch 2 t1[0 1 2 3]")
	b.restart()
	old.epoch = 2
	wantCode(t, "replaced member", old.beat(), kerr.FencedInstanceID.Code)
	wantCode(t, "removal by an administrator", b.leave("g", instanceMember("", "i")).Members[0].ErrorCode, 0)
	b.wantListed("consumer Empty")
}

func TestRegularExpressionFindsNewTopics(t *testing.T) {
	b := newConsumerBench(t)
	c := b.consumer("a")
	c.join.SubscribedTopicRegex, c.join.ServerAssignor = kmsg.StringPtr("t|t[13]"), nil
	c.expect("epoch 1") // the heartbeat does not wait for the matching
	b.runSpawned()
	c.expect("epoch 2 t1[0 1 2 3]")
	b.createTopic("t3", [16]byte{3}, 1)
	b.createTopic("t33", [16]byte{4}, 1)
	b.advance(minResolveInterval)
	c.beat()
	b.runSpawned()
	c.expect("epoch 3 t1[0 1 2 3] t3[0]")
	b.restart()
	c.expect("epoch 3 t1[0 1 2 3] t3[0]")
	b.runSpawned()
	c.expect("epoch 3 t1[0 1 2 3] t3[0]")
	if len(b.spawned) != 0 {
		t.Fatal("the expression is matched again although no topic has changed")
	}
	c.join.SubscribedTopicRegex = kmsg.StringPtr("")
	c.expect("epoch 3")
}

func TestRegularExpressionThatMatchesNothingTakesNoEpoch(t *testing.T) {
	b := newConsumerBench(t)
	c := b.consumer("a")
	c.join.SubscribedTopicRegex, c.join.ServerAssignor = kmsg.StringPtr("new.*"), nil
	c.expect("epoch 1")
	b.runSpawned()
	c.expect("epoch 1")
	b.createTopic("new", [16]byte{3}, 1)
	b.advance(minResolveInterval)
	c.expect("epoch 1")
	b.runSpawned()
	c.expect("epoch 2 new[0]")
}

func TestAMemberWhoseNewExpressionMatchesNothingLeavesItsPartitionsToOthers(t *testing.T) {
	b := newConsumerBench(t)
	first, second := b.consumer("a"), b.consumer("b", "t1")
	converge := func() {
		for range 3 {
			first.beat()
			second.beat()
			b.runSpawned()
		}
	}
	first.join.SubscribedTopicRegex = kmsg.StringPtr("t1")
	converge()
	second.expect("epoch 4 t1[2 3]")
	first.join.SubscribedTopicRegex = kmsg.StringPtr("nothing")
	converge()
	second.expect("epoch 5 t1[0 1 2 3]")
}

func TestRebalanceProtocolsTurnOffTheProtocolsThatTheyLack(t *testing.T) {
	for _, protocols := range []string{"classic", "classic,consumer", "classic,streams"} {
		b := &streamsBench{newConsumerBench(t, "group.coordinator.rebalance.protocols", protocols)}
		for protocol, codes := range map[string][]int16{
			"consumer": {b.consumer("a", "t1").beat(), b.describeConsumers("g").ErrorCode},
			"streams":  {b.thread("b").send().ErrorCode, b.described().ErrorCode},
		} {
			for _, code := range codes {
				if refused := code == kerr.UnsupportedVersion.Code; refused == strings.Contains(protocols, protocol) {
					t.Errorf("with %s, a request of the %s protocol gets error %d", protocols, protocol, code)
				}
			}
		}
	}
}

func TestRegularExpressionWithALargeProgramIsRefused(t *testing.T) {
	c := newConsumerBench(t).consumer("a")
	c.join.SubscribedTopicRegex = kmsg.StringPtr("(?:abababababababababab){1000}")
	wantCode(t, "heartbeat", c.beat(), kerr.InvalidRegularExpression.Code)
}

func TestConsumerGroupChangesAreAnsweredOnlyOnceWritten(t *testing.T) {
	b := newConsumerBench(t)
	first, second := b.twoConsumers()
	second.leave(leaveEpoch)
	b.disk.fail = kerr.NotEnoughReplicas
	for range 3 {
		b.growTopic("t1", int32(len(b.image.Topic("t1").Partitions))+1)
		wantCode(t, "heartbeat", first.beat(), kerr.CoordinatorNotAvailable.Code)
	}
	b.disk.fail = nil
	first.expect("epoch 7 t1[0 1 2 3 4 5 6]")
	before := b.describeConsumers("g")
	b.restart()
	if after := b.describeConsumers("g"); !reflect.DeepEqual(before, after) {
		t.Fatalf("loaded %+v, want %+v", after, before)
	}

	b.disk.hold = true
	join := b.consumerBeatAsync(b.consumer("c", "t1").request())
	b.settle()
	if join.done() {
		t.Fatal("the join was answered before it was written")
	}
	b.elect(false)
	b.disk.hold = false
	b.settle()
	wantCode(t, "join during a failover", join.get().ErrorCode, kerr.NotCoordinator.Code)
}

// The members expire one at a time, each with a constant amount of work under the lock. An assignment or a write for
// each would keep the shard and the timer goroutine from the other groups.
func TestExpiryOfALargeGroupDoesNotDelayOthers(t *testing.T) {
	const members = 10_000
	b := newConsumerBench(t, "group.consumer.assignment.interval.ms", "1000")
	b.createTopic("large", [16]byte{9}, members)
	for i := range members {
		b.consumerBeatAsync(b.consumer(fmt.Sprint(i), "large").request())
	}
	b.advance(40 * time.Second)
	other := b.consumer("a", "t1")
	other.join.Group = "other"
	other.expect("epoch 2 t1[0 1 2 3]")
	log := b.disk.partitions[0]
	batches, assignments := len(log.batches), b.s.Stats().Assignments

	b.disk.hold = true
	b.advance(5 * time.Second)
	if n := b.s.Stats().Members; n != 1 {
		t.Fatalf("%d members are left, want 1", n)
	}
	other.expect("epoch 2 t1[0 1 2 3]") // while the large group's write is in flight
	b.disk.hold = false
	b.settle()
	if n, computed := len(log.batches)-batches, b.s.Stats().Assignments-assignments; n > 4 || computed > 0 {
		t.Fatalf("the expiry took %d batches and %d assignments", n, computed)
	}
}

func BenchmarkSettleConsumers(b *testing.B) {
	w := newConsumerBench(b, "group.consumer.assignment.interval.ms", "1000")
	w.createTopic("large", [16]byte{9}, 1000)
	for n := 0; b.Loop(); n++ {
		group := fmt.Sprint(n)
		var all []*consumer
		for i := range 1000 {
			all = append(all, w.consumer(fmt.Sprint(i), "large"))
			all[i].join.Group, all[i].join.ServerAssignor = group, nil
		}
		for w.describeConsumers(group).State != "Stable" {
			for _, c := range all {
				c.beat()
			}
			w.advance(5 * time.Second)
		}
	}
}
