package group

import (
	"bytes"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// rejoinAll has the members of "g" join and sync. The leader, which must be the first, assigns to all of them. rejoinAll
// checks which members the leader was shown and which ones got its assignment.
func (b *bench) rejoinAll(ids []string, owning bool, wantShown, wantAssigned []string) (generation int32) {
	b.t.Helper()
	var joins []*future[*kmsg.JoinGroupResponse]
	assignments := map[string]string{}
	for _, id := range ids {
		r := joinRequest("g", id)
		if owning {
			owned := kmsg.ConsumerMemberMetadata{Version: 1, Topics: []string{"t1"},
				OwnedPartitions: []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "t1", Partitions: []int32{0}}}}
			r.Protocols[0].Metadata = owned.AppendTo(nil)
		}
		joins, assignments[id] = append(joins, b.joinAsync(r)), "for "+id
	}
	var shown, assigned []string
	for _, m := range joins[0].get().Members {
		shown = append(shown, m.MemberID)
	}
	generation = joins[0].get().Generation
	for _, id := range ids {
		r := b.syncAsync("g", id, generation, assignments).get()
		wantCode(b.t, "SyncGroup", r.ErrorCode, 0)
		if string(r.MemberAssignment) == "for "+id {
			assigned = append(assigned, id)
		} else {
			wantEmptyAssignment(b.t, r.MemberAssignment)
		}
	}
	if !slices.Equal(shown, wantShown) || !slices.Equal(assigned, wantAssigned) {
		b.t.Fatalf("the leader saw %v and %v got partitions, want %v and %v", shown, assigned, wantShown, wantAssigned)
	}
	return generation
}

func wantEmptyAssignment(t testing.TB, got []byte) {
	t.Helper()
	if want := []byte{0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff}; !bytes.Equal(got, want) {
		t.Fatalf("assignment %q, want version 0 without topics or user data", got)
	}
}

func TestClassicGroupFollowsItsExclusiveConfigAcrossFailovers(t *testing.T) {
	b := newConsumerBench(t)
	ids, generation := b.stable("g", 3)
	commit := func(id string) int16 { return b.commit(commitRequest("g", id, generation, "t1", 0, 1)) }

	b.setGroupConfig("g", "exclusive", "true")
	wantCode(t, "heartbeat after the change", b.heartbeat("g", ids[2], generation), kerr.RebalanceInProgress.Code)
	generation = b.rejoinAll(ids, false, ids[:1], ids[:1])

	b.restart()
	wantCode(t, "heartbeat after a failover", b.heartbeat("g", ids[1], generation), 0)
	wantEmptyAssignment(t, b.syncAsync("g", ids[1], generation, nil).get().MemberAssignment)
	wantCode(t, "commit of the active member", commit(ids[0]), 0)
	wantCode(t, "commit of a standby", commit(ids[1]), kerr.IllegalGeneration.Code)

	b.leave("g", named(ids[0]))
	ids = ids[1:]
	wantCode(t, "commit of the successor before the rebalance", commit(ids[0]), kerr.IllegalGeneration.Code)
	generation = b.rejoinAll(ids, false, ids[:1], ids[:1])
	wantCode(t, "commit of the successor", commit(ids[0]), 0)
	if n := b.s.Stats().Promotions; n != 1 {
		t.Errorf("%d promotions", n)
	}

	b.setGroupConfig("g", "exclusive", "false")
	b.restart()
	wantCode(t, "heartbeat after a change during a failover", b.heartbeat("g", ids[0], generation), kerr.RebalanceInProgress.Code)
	generation = b.rejoinAll(ids, false, ids, ids)
	wantCode(t, "commit of a former standby", commit(ids[1]), 0)
}

func TestCooperativeMembersGiveUpTheirPartitionsBeforeTheOldestGetsThem(t *testing.T) {
	b := newConsumerBench(t)
	ids, generation := b.stable("g", 2)
	b.setGroupConfig("g", "exclusive", "true")
	b.heartbeat("g", ids[0], generation)

	generation = b.rejoinAll(ids, true, ids[:1], nil)
	wantCode(t, "commit while revoking", b.commit(commitRequest("g", ids[1], generation, "t1", 0, 1)), 0)
	wantCode(t, "heartbeat", b.heartbeat("g", ids[0], generation), kerr.RebalanceInProgress.Code)
	b.rejoinAll(ids, false, ids[:1], ids[:1])

	// What a standby claims to own does not disturb the active member.
	b.rejoinAll(ids, true, ids[:1], ids[:1])
}

func TestExclusiveConfigDoesNotAffectOtherProtocolTypes(t *testing.T) {
	b := newConsumerBench(t)
	b.setGroupConfig("g", "exclusive", "true")
	var joins []*future[*kmsg.JoinGroupResponse]
	for _, instance := range []string{"a", "b"} {
		r := staticJoin("g", instance)
		r.ProtocolType = "connect"
		joins = append(joins, b.joinAsync(r))
	}
	b.advance(2 * ms(b.cfg.InitialRebalanceDelayMs))
	if n := len(joins[0].get().Members); n != 2 {
		t.Errorf("the leader saw %d members", n)
	}
}

func TestOldestMemberOfAnExclusiveConsumerGroupHasEveryPartition(t *testing.T) {
	b := newConsumerBench(t)
	b.setGroupConfig("g", "exclusive", "true")
	commit := func(c *consumer) int16 {
		r := commitRequest("g", c.join.MemberID, c.epoch, "t1", 0, 1)
		r.Version = 9
		return b.commit(r)
	}
	first, second, third := b.consumer("z", "t1"), b.consumer("y", "t1"), b.consumer("x", "t1", "t2")
	first.expect("epoch 2 t1[0 1 2 3]")
	second.expect("epoch 3")
	third.expect("epoch 4")
	b.restart()
	first.expect("epoch 4 t1[0 1 2 3]")
	second.expect("epoch 4")
	wantCode(t, "commit of the active member", commit(first), 0)

	first.leave(leaveEpoch)
	second.expect("epoch 5 t1[0 1 2 3]")
	first = b.consumer("z", "t1")
	first.expect("epoch 6")
	wantCode(t, "commit of the deposed member after it has rejoined", commit(first), kerr.StaleMemberEpoch.Code)
	if n := b.s.Stats().Promotions; n != 1 {
		t.Errorf("%d promotions", n)
	}
}

func TestConsumerGroupFollowsItsExclusiveConfig(t *testing.T) {
	b := newConsumerBench(t)
	first, second := b.twoConsumers()
	b.setGroupConfig("g", "exclusive", "true")
	first.expect("epoch 4 t1[0 1]")
	second.expect("epoch 3")
	first.expect("epoch 4 t1[0 1]") // b has not confirmed that it has stopped
	second.expect("epoch 4")
	first.expect("epoch 4 t1[0 1 2 3]")

	b.setGroupConfig("g", "exclusive", "false")
	b.restart()
	first.expect("epoch 4 t1[0 1]")
	first.expect("epoch 5 t1[0 1]")
	second.expect("epoch 5 t1[2 3]")
}

// Compaction keeps only the latest record of a member, so a load can meet the members in any order.
func TestRanksSurviveALoadInAnotherOrder(t *testing.T) {
	for _, groupType := range []Type{ConsumerType, ShareType} {
		g := newMembership(&group{}, groupType)
		for id, rank := range map[string]int64{"a": 0, "b": 7, "c": 3} {
			var value []byte
			base := heartbeatMember{seniority: seniority{rank: rank}}
			switch g := g.(type) {
			case *consumerGroup:
				value = g.encode(newValue(), memberPart, &consumerMember{heartbeatMember: base})
			case *shareGroup:
				value = g.encode(newValue(), memberPart, &shareMember{heartbeatMember: base})
			}
			if err := g.replay(recordKey{part: memberPart, name: id}, value); err != nil {
				t.Fatal(err)
			}
		}
		order := ""
		switch g := g.(type) {
		case *consumerGroup:
			order = joinOrder(&g.heartbeatGroup)
		case *shareGroup:
			order = joinOrder(&g.heartbeatGroup)
		}
		if order != "cba" {
			t.Errorf("%v group: the order is %s", groupType, order)
		}
	}
}

func joinOrder[M protocolMember](g *heartbeatGroup[M]) (ids string) {
	for _, m := range g.membersInJoinOrder() {
		ids += m.base().id
	}
	return ids
}
