package group

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// cooperativeJoin is the JoinGroup of the static classic member "i", which still consumes partitions of t1.
func cooperativeJoin(id string, owned ...int32) *kmsg.JoinGroupRequest {
	r := staticJoin("g", "i")
	m := kmsg.ConsumerMemberMetadata{Version: 1, Topics: []string{"t1"}, OwnedPartitions: []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "t1", Partitions: owned}}}
	r.MemberID, r.Protocols = id, []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: m.AppendTo(nil)}}
	return r
}

// classicOwner makes a stable classic group whose only member has all of t1.
func (b *bench) classicOwner(userData []byte) (id string) {
	id = b.join(cooperativeJoin("")).MemberID
	a := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t1", Partitions: []int32{0, 1, 2, 3}}}, UserData: userData}
	wantCode(b.t, "SyncGroup", b.syncAsync("g", id, 1, map[string]string{id: string(a.AppendTo(nil))}).get().ErrorCode, 0)
	return id
}

// rejoin sends JoinGroup and SyncGroup, and checks the result, such as "generation 2 [0 1]".
func (b *bench) rejoin(r *kmsg.JoinGroupRequest, want string) {
	b.t.Helper()
	joined := b.join(r)
	wantCode(b.t, "JoinGroup", joined.ErrorCode, 0)
	synced := b.syncAsync("g", joined.MemberID, joined.Generation, nil).get()
	wantCode(b.t, "SyncGroup", synced.ErrorCode, 0)
	var a kmsg.ConsumerMemberAssignment
	if err := a.ReadFrom(synced.MemberAssignment); err != nil {
		b.t.Fatal(err)
	}
	got := fmt.Sprint("generation ", joined.Generation)
	for _, t := range a.Topics {
		got += fmt.Sprint(" ", t.Partitions)
	}
	if got != want {
		b.t.Fatalf("the classic member has %s, want %s", got, want)
	}
}

func TestMigrationInBothDirections(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		b := newConsumerBench(t)
		listed := func(want string) {
			t.Helper()
			if restarts {
				b.restart()
			}
			b.wantListed(want)
		}
		id := b.classicOwner(nil)
		c := b.consumer("new", "t1")
		c.expect("epoch 2")
		listed("consumer Reconciling")
		wantCode(t, "Heartbeat", b.heartbeat("g", id, 1), kerr.RebalanceInProgress.Code)
		wantCode(t, "OffsetCommit", b.commit(commitRequest("g", id, 1, "t1", 3, 5)), 0)
		b.rejoin(cooperativeJoin(id, 0, 1, 2, 3), "generation 1 [0 1]")
		c.expect("epoch 2")
		b.rejoin(cooperativeJoin(id, 0, 1), "generation 2 [0 1]")
		c.expect("epoch 2 t1[2 3]")
		listed("consumer Stable")
		wantCode(t, "Heartbeat", b.heartbeat("g", id, 2), 0)
		wantCode(t, "stale OffsetCommit", b.commit(commitRequest("g", id, 1, "t1", 3, 6)), kerr.IllegalGeneration.Code)

		c.leave(leaveEpoch)
		listed("classic PreparingRebalance")
		wantCode(t, "Heartbeat", b.heartbeat("g", id, 2), kerr.RebalanceInProgress.Code)
		if r := b.join(cooperativeJoin(id, 0, 1)); r.Generation != 3 || r.LeaderID != id || b.committed("g", "t1", 3) != 5 {
			t.Fatalf("after the conversion: %+v, offset %d", r, b.committed("g", "t1", 3))
		}
	}
}

func TestUpgradeDuringARebalanceRespectsOwnedPartitions(t *testing.T) {
	b := newConsumerBench(t)
	id := b.classicOwner(nil)
	b.join(cooperativeJoin(id, 0, 1, 2, 3))
	b.wantListed("classic CompletingRebalance")
	b.consumer("new", "t1").expect("epoch 3")
}

func TestStaticMemberChangesItsProtocolWithoutARebalance(t *testing.T) {
	b := newConsumerBench(t)
	b.classicOwner(nil)
	c := b.consumer("new", "t1")
	c.join.InstanceID, c.join.ServerAssignor = kmsg.StringPtr("i"), nil
	c.expect("epoch 1 t1[0 1 2 3]")
	c.leave(staticLeaveEpoch)
	b.rejoin(cooperativeJoin(""), "generation 1 [0 1 2 3]")
	b.restart()
	b.wantListed("classic Stable")
}

func TestClassicMemberThatDoesNotRejoinIsRemoved(t *testing.T) {
	b := newConsumerBench(t)
	id := b.classicOwner(nil)
	c := b.consumer("new", "t1")
	for range 12 { // the rebalance timeout
		c.expect("epoch 2")
		wantCode(t, "Heartbeat", b.heartbeat("g", id, 1), kerr.RebalanceInProgress.Code)
		b.advance(5 * time.Second)
	}
	c.expect("epoch 3 t1[0 1 2 3]")
}

func TestMigrationPolicy(t *testing.T) {
	const key = "group.consumer.migration.policy"
	for policy, userData := range map[string][]byte{"disabled": nil, "downgrade": nil, "bidirectional": []byte("custom assignor")} {
		b := newConsumerBench(t, key, policy)
		id := b.classicOwner(userData)
		c := b.consumer("new", "t1")
		wantCode(t, policy, c.beat(), kerr.GroupIDNotFound.Code)
		wantCode(t, "Heartbeat", b.heartbeat("g", id, 1), 0)
		b.leave("g", named(id))
		c.expect("epoch 2 t1[0 1 2 3]") // an empty group can always be converted
		if policy == "disabled" {
			wantCode(t, "JoinGroup", b.join(cooperativeJoin("")).ErrorCode, kerr.InconsistentGroupProtocol.Code)
		}
		c.leave(leaveEpoch)
		b.classicOwner(nil)
		b.restart()
		b.wantListed("classic Stable")
	}
	b := newConsumerBench(t, key, "upgrade")
	id := b.classicOwner(nil)
	c := b.consumer("new", "t1")
	c.beat()
	c.leave(leaveEpoch)
	b.rejoin(cooperativeJoin(id, 0, 1, 2, 3), "generation 3 [0 1 2 3]")
	b.wantListed("consumer Stable")
}

func TestAClassicMemberGetsItsIDBeforeItsSubscriptionIsChecked(t *testing.T) {
	b := newConsumerBench(t, "group.consumer.max.size", "2")
	b.consumer("a", "t1").expect("epoch 2 t1[0 1 2 3]")
	r := cooperativeJoin("")
	r.InstanceID, r.Protocols[0].Metadata = nil, nil
	first := b.join(r)
	wantCode(t, "first JoinGroup", first.ErrorCode, kerr.MemberIDRequired.Code)
	if first.MemberID == "" {
		t.Fatal("the response has no member ID")
	}
	r.MemberID = first.MemberID
	wantCode(t, "second JoinGroup", b.join(r).ErrorCode, kerr.InconsistentGroupProtocol.Code)

	b.consumer("b", "t1").expect("epoch 3")
	r.MemberID = ""
	wantCode(t, "first JoinGroup of a full group", b.join(r).ErrorCode, kerr.GroupMaxSizeReached.Code)
}

func TestAConsumerGroupRefusesAClassicMemberWithoutNamingIt(t *testing.T) {
	b := newConsumerBench(t)
	id := b.classicOwner(nil)
	b.consumer("new", "t1").expect("epoch 2")
	otherType, otherID := cooperativeJoin(id), cooperativeJoin("other")
	otherType.ProtocolType = "connect"
	for want, r := range map[*kerr.Error]*kmsg.JoinGroupRequest{kerr.InconsistentGroupProtocol: otherType, kerr.FencedInstanceID: otherID} {
		if resp := b.join(r); resp.ErrorCode != want.Code || resp.MemberID != "" {
			t.Errorf("got error %d and member ID %q, want %s and none", resp.ErrorCode, resp.MemberID, want.Message)
		}
	}
}
