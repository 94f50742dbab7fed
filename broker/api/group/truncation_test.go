package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/naming"
	"millrace/broker/meta"
	"millrace/net/server"
)

// beginEpoch begins a leader epoch in partition 0 of a topic, and returns it.
func (b *bench) beginEpoch(topic string, unclean bool) int32 {
	t := b.image.Topic(topic)
	b.changeImage(&meta.PartitionChangeRecord{TopicID: t.ID, Leader: t.Partitions[0].Leader, LeaderRecoveryState: -1, Unclean: unclean})
	return b.image.Topic(topic).Partitions[0].LeaderEpoch
}

func (b *bench) rewind(r Rewind) (code int16) {
	b.s.OffsetCommit(server.Client{}, NewRewindRequest("g", b.image.Topic("t1").ID, 0, r), func(resp *kmsg.OffsetCommitResponse) {
		code = resp.Topics[0].Partitions[0].ErrorCode
	})
	b.settle()
	return code
}

func (b *bench) wantPosition(topic string, offset int64, logEpoch int32) {
	b.t.Helper()
	req := fetchRequest(topic, 0, "g")
	AskForLogEpochs(&req.Groups[0])
	p := b.fetch(req).Groups[0].Topics[0].Partitions[0]
	if got := LogEpoch(&p.UnknownTags); p.Offset != offset || got != logEpoch {
		b.t.Fatalf("offset %d in log epoch %d, want %d in %d", p.Offset, got, offset, logEpoch)
	}
}

func TestAGroupThatRunsThroughUncleanElectionsIsMovedBackWhenItStops(t *testing.T) {
	b := newQueueBench(t)
	ids, generation := b.stable("g", 1)
	commit := func(offset int64) { b.commit(commitRequest("g", ids[0], generation, "t1", 0, offset)) }
	before := b.beginEpoch("t1", false)
	commit(5)
	unclean := b.beginEpoch("t1", true)
	commit(7)
	wantCode(t, "with a member", b.rewind(Rewind{From: 7, To: 1, LogEpoch: unclean}), kerr.NonEmptyGroup.Code)
	wantCode(t, "forced", b.rewind(Rewind{From: 7, To: 1, LogEpoch: unclean, Force: true}), 0)
	b.wantPosition("t1", 1, before)

	b.beginEpoch("t1", true)
	last := b.beginEpoch("t1", false)
	b.restart()
	commit(9)
	b.wantPosition("t1", 9, before)
	b.leave("g", kmsg.LeaveGroupRequestMember{MemberID: ids[0]})
	wantCode(t, "from another offset", b.rewind(Rewind{From: 7, To: 1, LogEpoch: last}), kerr.UnstableOffsetCommit.Code)
	wantCode(t, "without members", b.rewind(Rewind{From: 9, To: 1, LogEpoch: last}), 0)
	b.restart()
	wantCode(t, "again", b.rewind(Rewind{From: 1, To: 1, LogEpoch: last}), kerr.NonEmptyGroup.Code)
	ids, generation = b.stable("g", 1)
	commit(9)
	b.wantPosition("t1", 9, last)
	wantCode(t, "after the next commit", b.rewind(Rewind{From: 9, To: 1, LogEpoch: last}), kerr.UnstableOffsetCommit.Code)
}

func TestAGroupThatContinuesFromBeyondTheLogEndIsNotConfirmedUntilItStops(t *testing.T) {
	b := newQueueBench(t)
	ids, generation := b.stable("g", 1)
	commit := func(offset int64) { b.commit(commitRequest("g", ids[0], generation, "t1", 0, offset)) }
	epoch := b.beginEpoch("t1", false)
	commit(6)
	wantCode(t, "an earlier leader", b.rewind(Rewind{From: 6, LogEpoch: epoch - 1, BeyondEnd: true}), kerr.UnstableOffsetCommit.Code)
	wantCode(t, "it has moved back", b.rewind(Rewind{From: 7, LogEpoch: epoch, BeyondEnd: true}), kerr.UnstableOffsetCommit.Code)
	wantCode(t, "it has continued", b.rewind(Rewind{From: 5, To: 1, LogEpoch: epoch, BeyondEnd: true}), 0)
	b.wantPosition("t1", 1, NoLogEpoch)
	b.restart()
	commit(7)
	commit(8)
	b.wantPosition("t1", 8, NoLogEpoch)
	b.leave("g", kmsg.LeaveGroupRequestMember{MemberID: ids[0]})
	wantCode(t, "without members", b.rewind(Rewind{From: 8, To: 1, LogEpoch: epoch}), 0)
	ids, generation = b.stable("g", 1)
	commit(2)
	b.wantPosition("t1", 2, epoch)
}

func TestAConsumerWithoutMembershipIsNotTakenForStopped(t *testing.T) {
	b := newQueueBench(t)
	ids, generation := b.stable("g", 1)
	b.commit(commitRequest("g", ids[0], generation, "t1", 0, 5))
	b.leave("g", kmsg.LeaveGroupRequestMember{MemberID: ids[0]})
	unclean := b.beginEpoch("t1", true)
	wantCode(t, "before its first commit", b.rewind(Rewind{From: 5, To: 1, LogEpoch: unclean}), 0)
	b.commit(commitRequest("g", "", -1, "t1", 0, 1)) // only then may it pass a member's offset
	b.commit(commitRequest("g", "", -1, "t1", 0, 9))
	b.restart()
	b.wantPosition("t1", 9, 0)
	wantCode(t, "after it", b.rewind(Rewind{From: 9, To: 1, LogEpoch: unclean}), kerr.NonEmptyGroup.Code)
}

func TestAFirstPositionAfterAnUncleanElectionIsNeitherTrustedNorMoved(t *testing.T) {
	b := newQueueBench(t)
	unclean := b.beginEpoch("t1", true)
	ids, generation := b.stable("g", 1)
	b.commit(commitRequest("g", ids[0], generation, "t1", 0, 5))
	b.commit(commitRequest("g", ids[0], generation, "t1", 0, 6))
	b.leave("g", kmsg.LeaveGroupRequestMember{MemberID: ids[0]})
	wantCode(t, "rewind", b.rewind(Rewind{From: 6, LogEpoch: unclean, Force: true}), kerr.NonEmptyGroup.Code)
	b.wantPosition("t1", 6, 0)
}

func TestOnlyACheckedCommitWithALeaderEpochSinceTheElectionConfirmsAPosition(t *testing.T) {
	b := newQueueBench(t)
	commit := func(topic string, offset int64, leaderEpoch int32, checked bool) {
		req := commitRequest("g", "", -1, topic, 0, offset)
		if checked {
			req.UnknownTags.Set(naming.CheckedTag, []byte{1})
		}
		req.Topics[0].Partitions[0].LeaderEpoch = leaderEpoch
		wantCode(t, "commit", b.commit(req), 0)
	}
	before := b.beginEpoch("t1", false)
	commit("t1", 5, -1, false)
	unclean := b.beginEpoch("t1", true)
	commit("t1", 7, unclean, false)
	for _, epoch := range []int32{-1, before, unclean + 1} {
		commit("t1", 7, epoch, true)
		b.wantPosition("t1", 7, before)
	}
	wantCode(t, "a group that never had members", b.rewind(Rewind{From: 7, To: 1, LogEpoch: unclean}), kerr.NonEmptyGroup.Code)
	commit("t1", 7, unclean, true)
	b.wantPosition("t1", 7, unclean)

	unclean = b.beginEpoch("t2", true) // the topic does not name the group, and may do so later
	commit("t2", 7, -1, false)
	b.wantPosition("t2", 7, unclean)
}
