package isr

import (
	"errors"
	"testing"
	"time"
)

func TestAFollowerReportsOnlyWhatIsDurable(t *testing.T) {
	f := newStreamingFollower(t)
	f.step(frame(1, 10, 12))
	f.want(Append)
	f.log.end = 12
	f.done()
	f.wantNo(Send)
	f.grow(12, 12)
	equal(t, f.want(Send).Message, Message{Kind: Progress, From: 1, To: 2, Subscription: subscription(1), Offset: 12})
}

func TestAnUnansweredSubscriptionIsRepeatedUnchanged(t *testing.T) {
	f := newFixture(t, 2, Flush)
	f.update()
	first := f.want(Send).Message
	equal(t, first.LastEpoch, 1)
	f.wait(f.cfg.MinBackoff)
	equal(t, f.want(Send).Message, first)
}

func TestAGapBetweenFramesStartsANewSubscription(t *testing.T) {
	f := newStreamingFollower(t)
	f.step(frame(1, 11, 12))
	f.wantNo(Append)
	f.wait(f.cfg.MinBackoff)
	equal(t, f.want(Send).Message.Subscription, subscription(2))
	f.step(frame(1, 10, 11))
	f.wantNo(Append)
	f.step(frame(2, 10, 11))
	f.want(Append)
}

func TestAnElectionWaitsForTheTruncationInProgress(t *testing.T) {
	f := newFixture(t, 2, Flush)
	f.update()
	f.step(Message{Kind: Diverged, From: 2, Subscription: subscription(1), LastEpoch: 1, EndOffset: 7})
	equal(t, f.want(Truncate).Offset, 7)
	f.meta.Leader, f.meta.LeaderEpoch = 1, testLeaderEpoch+1
	f.update()
	f.wantNo(BeginEpoch)
	f.log.durable, f.log.end = 7, 7
	f.done()
	f.want(BeginEpoch)
	f.actions = f.LogOperationDone(nil, f.time, errors.New("disk full"))
	equal(t, f.Role(), BecomingLeader)
	f.wait(f.cfg.MinBackoff)
	f.want(BeginEpoch)
}

func TestAFollowerBehindTheLeadersLogStartBeginsThere(t *testing.T) {
	f := newStreamingFollower(t)
	f.step(Message{Kind: OutOfRange, From: 2, Subscription: subscription(1), LogStartOffset: 40})
	f.wait(f.cfg.MinBackoff)
	f.step(Message{Kind: OutOfRange, From: 2, Subscription: f.want(Send).Message.Subscription, LogStartOffset: 50})
	equal(t, f.want(Restart).Offset, 50)
	*f.log = fakeLog{start: 50, durable: 50, end: 50}
	f.done()
	equal(t, f.HighWatermark(), 50)
	m := f.want(Send).Message
	equal(t, m.Offset, 50)
	equal(t, m.LastEpoch, NoLeaderEpoch)
}

func TestAnEmptyLogBeginsWhereTheLeaderSaysUnlessItIsEligible(t *testing.T) {
	f := newFixture(t, 2, Flush)
	f.log.start = 10
	f.update()
	equal(t, f.want(Send).Message.Offset, 10)

	f = newFixture(t, 2, Flush)
	f.log.start = 10
	f.commitISR(2, 3)
	equal(t, f.want(Send).Message.Offset, beyondEveryLog)
	f.step(Message{Kind: OutOfRange, From: 2, Subscription: subscription(1), LogStartOffset: 4})
	equal(t, f.want(Restart).Offset, 4)
	f.actions = f.LogOperationDone(nil, f.time, errors.New("the leader does not answer"))
	f.wait(f.cfg.MaxBackoff)
	equal(t, f.want(Send).Message.Offset, beyondEveryLog)
	f.step(Message{Kind: OutOfRange, From: 2, Subscription: subscription(2), LogStartOffset: 4})
	*f.log = fakeLog{start: 4, durable: 4, end: 4}
	f.done()
	equal(t, f.want(Send).Message.Offset, 4)
}

func TestAStoppedFollowerUnsubscribes(t *testing.T) {
	f := newStreamingFollower(t)
	f.actions = f.Stop(nil, f.time, ErrNotLeader)
	equal(t, f.want(Send).Message.Kind, Unsubscribe)
	f.update()
	equal(t, f.Role(), Stopped)
}

func TestADamagedFollowerDiscardsTheDamageOnceBeforeItSubscribes(t *testing.T) {
	f := newFixture(t, 2, Flush)
	f.MarkDamaged()
	f.commitISR(2, 3)
	f.want(DiscardDamaged)
	f.wantNo(Send)
	f.log.durable, f.log.end = 4, 4
	f.done()
	equal(t, f.want(Send).Message.Offset, 4)
}

func TestADamagedReplicaKeepsItsLogIfItLeadsOrIsInTheISR(t *testing.T) {
	f := newFixture(t, 2, Flush)
	f.MarkDamaged()
	f.update()
	equal(t, f.want(Send).Message.Offset, 10)
	f.commitISR(2, 3) // the replica may be in the ELR now
	f.wait(f.cfg.MaxBackoff)
	f.wantNo(DiscardDamaged)

	f = newFixture(t, 1, Flush)
	f.MarkDamaged()
	f.elect()
	f.want(AcceptDamage)
}

func TestAResumedFollowerSubscribesWithTheNewestMetadata(t *testing.T) {
	f := newStreamingFollower(t)
	f.actions = f.Stop(nil, f.time, ErrNotLeader)
	f.meta.Leader, f.meta.LeaderEpoch = 3, testLeaderEpoch+1
	f.update()
	f.actions = f.Resume(nil, f.time)
	m := f.want(Send).Message
	equal(t, m.To, 3)
	equal(t, m.Subscription, Subscription{testLeaderEpoch + 1, testBrokerEpoch, 2})
}

func TestACorruptFollowerDiscardsOnlyOnceTheLeaderHasForgottenItsProgress(t *testing.T) {
	f := newStreamingFollower(t)
	f.actions = f.SetCorruption(nil, f.time, Unpatchable)
	f.wantNo(DiscardCorrupt)
	f.wait(f.cfg.MaxBackoff)
	equal(t, f.want(Send).Message.Subscription, subscription(2))
	f.step(frame(2, 10, 10))
	f.want(DiscardCorrupt)
	equal(t, f.want(Send).Message.Kind, Unsubscribe)
}

func TestACorruptFollowerReportsProgressOnceItIsRepaired(t *testing.T) {
	f := newStreamingFollower(t)
	f.actions = f.SetCorruption(nil, f.time, Patching)
	f.wait(f.cfg.MaxBackoff)
	f.step(frame(2, 10, 10))
	f.wantNo(Send)
	f.actions = f.SetCorruption(nil, f.time, Intact)
	equal(t, f.want(Send).Message.Kind, Progress)
}

func TestAFollowerGivesUpCommittedRecordsOnlyAfterAnUncleanElection(t *testing.T) {
	for _, unclean := range []bool{false, true} {
		f := newStreamingFollower(t)
		committed := frame(1, 10, 10)
		committed.HighWatermark = 10
		f.step(committed)
		f.meta.Leader, f.meta.LeaderEpoch, f.meta.PartitionEpoch = 3, testLeaderEpoch+1, f.meta.PartitionEpoch+1
		if unclean {
			f.meta.UncleanEpoch = f.meta.LeaderEpoch
		}
		f.update()
		equal(t, f.actions[0].Message.Kind, Unsubscribe)
		equal(t, f.actions[0].Message.To, 2)
		f.step(Message{Kind: Diverged, From: 3, Subscription: f.follow.subscription, LastEpoch: 1, EndOffset: 7})
		equal(t, f.emitted(Truncate), unclean)
		equal(t, f.emitted(KeepCommitted), !unclean)
		equal(t, f.Conflicts(), !unclean)
	}
}

func TestAFollowerServesConsumersOnlyWhileItCanExpectNewRecords(t *testing.T) {
	f := newStreamingFollower(t)
	for standing, want := range map[Standing]bool{Current: true, Unconfirmed: true, Isolated: false, Outdated: false, Fenced: false} {
		f.setStanding(standing)
		equal(t, f.ServesAsFollower(), want)
	}
	f.setStanding(Current)
	f.meta.ISR, f.meta.PartitionEpoch = []BrokerID{2, 3}, f.meta.PartitionEpoch+1
	f.update()
	equal(t, f.ServesAsFollower(), false)
}

func TestACompactedReplicaThatWasAddedAgainStartsEmptyUnlessItIsEligible(t *testing.T) {
	for _, eligible := range []bool{false, true} {
		f := newFixture(t, 2, Flush)
		f.meta.Compacted = true
		f.update()
		f.step(frame(1, 10, 10))

		// The versions without the replica are skipped, and the first one with it has no leader.
		f.meta.Adding, f.meta.Leader, f.meta.LeaderEpoch = []BrokerID{1}, NoLeader, testLeaderEpoch+2
		f.commitISR()
		f.wantNo(DiscardCopy)
		f.meta.Leader, f.meta.LeaderEpoch = 2, testLeaderEpoch+3
		if eligible {
			f.meta.ELR = []BrokerID{1}
		}
		f.commitISR(2)
		equal(t, f.find(DiscardCopy) < 0, eligible)
	}
}

func TestADeletionDoesNotMakeAnIncompleteCompactedCopyLookComplete(t *testing.T) {
	for _, durable := range []int64{4, 10} {
		f := newFixture(t, 2, Flush)
		f.meta.Compacted = true
		f.log.durable = durable
		f.update()
		m := frame(1, 10, 10)
		m.LogStartOffset, m.HighWatermark = 9, 100
		f.step(m)
		equal(t, f.HighWatermark(), min(9, durable))
	}
}

func TestACompactedReplicaThatWasOnlyOutOfSyncKeepsItsLog(t *testing.T) {
	f := newFixture(t, 2, Flush)
	f.meta.Compacted = true
	f.update()
	f.step(frame(1, 10, 10))
	f.meta.Leader, f.meta.LeaderEpoch = 3, testLeaderEpoch+1
	f.commitISR(2, 3)
	f.wantNo(DiscardCopy)
}

func TestAnIdleFollowerReportsThatItsDiskHasRecovered(t *testing.T) {
	f := newStreamingFollower(t)
	f.log.disk.Slow = true
	f.grow(10, 10)
	equal(t, f.want(Send).Message.Disk.Slow, true)
	f.wait(time.Minute)
	f.wantNo(Send)
	f.log.disk.Slow = false
	f.wait(f.cfg.SlowFollowerTimeout)
	equal(t, f.want(Send).Message, Message{Kind: Progress, From: 1, To: 2, Subscription: subscription(1), Offset: 10})
	equal(t, f.nextTickAt, never)
}
