package isr

import (
	"errors"
	"slices"
	"testing"
	"time"
)

func TestDurabilityDecidesWhatAnAppendWaitsFor(t *testing.T) {
	for _, c := range []struct {
		durability Durability
		isr        []BrokerID
		wait       Acks
		stored     int64
	}{
		{Flush, []BrokerID{1, 2, 3}, AcksAll, 12},
		{Replicated, []BrokerID{1, 2, 3}, AcksAll, 15},
		{Replicated, []BrokerID{1}, AcksAll, 12},
		{Async, []BrokerID{1, 2, 3}, AcksLeader, 15},
	} {
		f := newLeader(t, c.durability)
		f.meta.MinISR = 1
		f.commitISR(c.isr...)
		_, wait, err := f.CheckAppend(AcksAll)
		equal(t, err, nil)
		equal(t, wait, c.wait)
		f.grow(12, 15)
		equal(t, f.want(AcknowledgeLocal).Offset, c.stored)
		f.progress(2, 15)
		f.progress(3, 15)
		equal(t, f.Acknowledged(AcksLeader), c.stored)
		equal(t, f.Acknowledged(AcksAll), c.stored)
	}
}

func TestHighWatermarkWaitsForTheMaximalISRUntilTheMetadataDecides(t *testing.T) {
	f := newLeader(t, Flush)
	f.commitISR(1, 2)
	f.wantProposal(1, 2, 3)
	f.grow(11, 11)
	f.progress(2, 11)
	f.wait(time.Minute)
	f.wantProposal(1, 2, 3)
	equal(t, f.HighWatermark(), 10)
	f.commitISR(1, 2) // refused
	equal(t, f.HighWatermark(), 11)

	f.progress(3, 11)
	f.wantNo(Propose)
	f.wait(f.cfg.ProposalRetryInterval)
	f.wantProposal(1, 2, 3)
}

func TestBelowTheMinimumISRNothingIsCommitted(t *testing.T) {
	f := newLeader(t, Flush)
	f.grow(11, 11)
	f.commitISR(1)
	failure := f.want(FailAppends)
	equal(t, failure.Acks, AcksAll)
	equal(t, failure.Err, ErrNotEnoughReplicasAfterAppend)
	_, _, err := f.CheckAppend(AcksAll)
	equal(t, err, ErrNotEnoughReplicas)
	_, _, err = f.CheckAppend(AcksLeader)
	equal(t, err, nil)
	f.progress(2, 11)
	f.progress(3, 11)
	equal(t, f.HighWatermark(), 10)
}

func TestAFollowerWithoutAStreamLeavesAtOnceIfTwoMembersRemain(t *testing.T) {
	f := newLeader(t, Flush)
	f.meta.MinISR = 1
	f.update()
	f.lose(3)
	f.wantProposal(1, 2)
	f.commitISR(1, 2)
	f.lose(2)
	f.wait(f.cfg.LastFollowerTimeout - 1)
	f.wantNo(Propose)
	f.wait(1)
	f.wantProposal(1)
}

func TestASlowFollowerLeavesIfTheOtherKeepsUp(t *testing.T) {
	f := newLeader(t, Flush)
	f.grow(11, 11)
	f.progress(2, 11)
	f.wait(f.cfg.SlowFollowerTimeout - 1)
	f.wantNo(Propose)
	f.wait(1)
	f.wantProposal(1, 2)
}

func TestAFollowerOnASlowDiskStaysOutUntilItRecoversOrIsNeeded(t *testing.T) {
	for name, event := range map[string]func(*fixture){
		"the disk recovers":          func(f *fixture) { f.progress(3, 11) },
		"the other follower is lost": func(f *fixture) { f.lose(2) },
		"the other disk is slow too": func(f *fixture) { f.progressOnSlowDisk(2, 11) },
		"the other follower stalls":  func(f *fixture) { f.grow(12, 12); f.wait(f.cfg.SlowFollowerTimeout / 2); f.progressOnSlowDisk(3, 12) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newLeader(t, Flush)
			f.progressOnSlowDisk(3, 10)
			f.wantNo(Propose)
			f.grow(11, 11)
			f.wantProposal(1, 2)
			f.commitISR(1, 2)
			f.progress(2, 11)
			equal(t, f.HighWatermark(), 11)
			f.progressOnSlowDisk(3, 11)
			f.wantNo(Propose)
			event(f)
			f.wantProposal(1, 2, 3)
			f.commitISR(1, 2, 3)
			equal(t, f.lead.follower(3).membership, inSync)
		})
	}
}

func TestFollowersStayIfAllOfTheirDisksAreSlow(t *testing.T) {
	f := newLeader(t, Flush)
	f.progressOnSlowDisk(2, 10)
	f.progressOnSlowDisk(3, 10)
	f.grow(11, 11)
	f.wantNo(Propose)
	f.lose(2)
	f.wantProposal(1, 3)
}

func TestFollowersThatStallTogetherStayUntilMaxLagAndDoNotRejoin(t *testing.T) {
	f := newLeader(t, Flush)
	f.grow(11, 11)
	f.wait(f.cfg.MaxLag - 1)
	f.wantNo(Propose)
	f.wait(1)
	f.wantProposal(1)
	f.commitISR(1)
	f.wantNo(Propose)
	f.progress(2, 11)
	f.wantProposal(1, 2)
}

func TestAFollowerThatIsAlwaysALittleBehindStays(t *testing.T) {
	f := newLeader(t, Flush)
	for end := int64(11); end < 1000; end++ {
		f.grow(end, end)
		f.progress(2, end)
		f.progress(3, end-1)
		f.wait(100 * time.Millisecond)
		equal(t, f.lead.proposal, nil)
	}
}

func TestTheLeadersOwnStallIsNotLag(t *testing.T) {
	f := newLeader(t, Flush)
	f.grow(10, 11) // the disk stands still
	f.wait(time.Hour)
	f.wantNo(Propose)

	clock := Clock{MaxStep: 200 * time.Millisecond}
	clock.Advance(100 * time.Millisecond)
	equal(t, clock.Advance(time.Hour), 300*time.Millisecond) // the process stood still
}

func TestAFencedFollowerIsProposedOnlyOnceItIsActive(t *testing.T) {
	f := newLeader(t, Flush)
	f.fenced = 3
	f.commitISR(1, 2)
	f.wantNo(Propose)
	f.fenced = 0
	f.update()
	f.wantProposal(1, 2, 3)
}

func TestANewLeaderDoesNotKnowTheLatestOffset(t *testing.T) {
	f := newFixture(t, 1, Flush)
	f.elect()
	f.subscribeFrom(2)
	f.subscribeFrom(3)
	f.progress(2, 10)
	f.progress(3, 9)
	_, err := f.LatestOffset(NoLeaderEpoch)
	equal(t, err, ErrOffsetNotAvailable)
	f.progress(3, 10)
	latest, err := f.LatestOffset(testLeaderEpoch)
	equal(t, err, nil)
	equal(t, latest, 10)
	equal(t, f.CheckLeader(testLeaderEpoch-1), ErrFencedLeaderEpoch)
	equal(t, f.CheckLeader(testLeaderEpoch+1), ErrUnknownLeaderEpoch)
}

func (f *fixture) setStanding(s Standing) {
	f.standing = s
	f.actions = f.Tick(nil, f.time)
}

func (f *fixture) emitted(kind ActionKind) bool {
	return slices.ContainsFunc(f.actions, func(a Action) bool { return a.Kind == kind })
}

func TestALeaderServesUntilItHasLostBothItsLeaseAndAFollower(t *testing.T) {
	for name, loseFollower := range map[string]func(*fixture){
		"stream lost":  func(f *fixture) { f.lose(2) },
		"unsubscribed": func(f *fixture) { f.step(Message{Kind: Unsubscribe, From: 2, Subscription: subscription(1)}) },
		"slow": func(f *fixture) {
			f.grow(11, 11)
			f.time += f.cfg.SlowFollowerTimeout
			f.setStanding(f.standing)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newLeader(t, Flush)
			f.setStanding(Outdated)
			equal(t, f.CheckLeader(NoLeaderEpoch), nil)
			loseFollower(f)
			equal(t, f.CheckLeader(NoLeaderEpoch), ErrNotLeader)
			equal(t, f.emitted(FailAppends), true)
			f.setStanding(Current)
			equal(t, f.CheckLeader(NoLeaderEpoch), nil)
		})
	}
}

func TestALeaderNeedsItsSessionAndItsFollowersToDenyAnOffset(t *testing.T) {
	for name, doubt := range map[string]func(*fixture){
		"stream lost":       func(f *fixture) { f.lose(2) },
		"unsubscribed":      func(f *fixture) { f.step(Message{Kind: Unsubscribe, From: 2, Subscription: subscription(1)}) },
		"heartbeats missed": func(f *fixture) { f.silent = true },
	} {
		t.Run(name, func(t *testing.T) {
			f := newLeader(t, Flush)
			equal(t, f.CheckLogEnd(), nil)
			doubt(f)
			equal(t, f.CheckLeader(NoLeaderEpoch), nil)
			equal(t, f.CheckLogEnd(), ErrNotLeader)
		})
	}
}

func TestAFencedLeaderRefusesWhateverItsFollowersSay(t *testing.T) {
	f := newLeader(t, Flush)
	f.setStanding(Fenced)
	equal(t, f.CheckLeader(NoLeaderEpoch), ErrNotLeader)
}

func TestTheLeaderIgnoresStaleMessages(t *testing.T) {
	f := newLeader(t, Flush)
	f.grow(11, 11)
	f.progress(2, 11)
	for _, m := range []Message{
		{Kind: Progress, Subscription: subscription(0), Offset: 11},
		{Kind: Progress, Subscription: subscription(1), Offset: 12},
		{Kind: Progress, Subscription: Subscription{testLeaderEpoch, testBrokerEpoch - 1, 1}, Offset: 11},
		{Kind: Subscribe, Subscription: subscription(0)},
		{Kind: Subscribe, Subscription: subscription(1)},
		{Kind: Subscribe, Subscription: Subscription{testLeaderEpoch, testBrokerEpoch - 1, 9}},
		{Kind: Subscribe, Subscription: Subscription{testLeaderEpoch - 1, testBrokerEpoch, 9}},
		{Kind: Subscribe, Subscription: Subscription{testLeaderEpoch + 1, testBrokerEpoch, 9}},
		{Kind: Unsubscribe, Subscription: subscription(0)},
	} {
		m.From = 3
		f.step(m)
		if len(f.actions) > 0 {
			t.Errorf("%+v caused %+v", m, f.actions)
		}
	}
}

func TestFramesEndWithTheSubscription(t *testing.T) {
	f := newLeader(t, Flush)
	m, _ := f.Frame(2, subscription(1), 10, 10)
	equal(t, m.HighWatermark, 10)
	f.log.start = 5
	m, _ = f.Frame(2, subscription(1), 4, 6)
	equal(t, m.Kind, OutOfRange)
	failure := errors.New("disk error")
	f.actions = f.Stop(nil, f.time, failure)
	f.want(StopSending)
	equal(t, f.want(FailAppends).Err, failure)
	_, ok := f.Frame(2, subscription(1), 10, 10)
	equal(t, ok, false)
}

func TestMetadataAboutAnEarlierRunIsIgnored(t *testing.T) {
	f := newFixture(t, 1, Flush)
	f.cfg.BrokerEpoch++
	f.update()
	equal(t, f.Role(), Inactive)
}

func TestAnIdleReplicaHasNoTimer(t *testing.T) {
	for _, f := range []*fixture{newLeader(t, Flush), newStreamingFollower(t)} {
		f.wait(f.cfg.SlowFollowerTimeout)
		equal(t, len(f.actions), 0)
		equal(t, f.nextTickAt, never)
	}
}

func TestAReplicaObeysACutBeforeItLeads(t *testing.T) {
	for _, c := range []struct {
		start, cutTo int64
		kind         ActionKind
		end          int64
	}{{0, 7, Truncate, 7}, {8, 7, Restart, 0}} {
		f := newLeader(t, Flush)
		f.log.start = c.start
		f.meta.LeaderEpoch, f.meta.PartitionEpoch = f.meta.LeaderEpoch+1, f.meta.PartitionEpoch+1
		f.meta.UncleanEpoch, f.meta.CutTo = f.meta.LeaderEpoch, &c.cutTo
		f.update()
		equal(t, f.want(c.kind).Offset, c.end)
		equal(t, f.HighWatermark(), c.end)
		equal(t, f.Role(), BecomingLeader)
		f.wantNo(BeginEpoch)
		f.log.start, f.log.end, f.log.durable = 0, c.end, c.end
		f.done()
		f.want(BeginEpoch)
	}
}

func TestALeaderKeepsRecordsForARestartingFollowerWhileItCatchesUp(t *testing.T) {
	f := newLeader(t, Flush)
	f.lose(3)
	f.commitISR(1, 2)
	f.log.start = 6
	subscribe := func(number uint64, offset int64) {
		f.step(Message{Kind: Subscribe, From: 3, Subscription: subscription(number), Offset: offset, LastEpoch: NoLeaderEpoch})
	}
	subscribe(2, 0)
	equal(t, f.want(KeepFrom).Offset, 6)
	subscribe(3, 6)
	f.step(Message{Kind: Progress, From: 3, Subscription: subscription(3), Offset: 8})
	equal(t, f.want(KeepFrom).Offset, 8)
	f.wait(2 * f.cfg.MaxLag)
	equal(t, f.want(KeepFrom).Offset, KeepNothing)

	// A follower that fails to restart cannot hold the same records for ever.
	subscribe(4, 0)
	f.wantNo(KeepFrom)
	f.log.start = 9
	subscribe(5, 0)
	equal(t, f.want(KeepFrom).Offset, 9)
	f.actions = f.Stop(nil, f.time, ErrNotLeader)
	equal(t, f.want(KeepFrom).Offset, KeepNothing)
}

func TestFollowersAreFullOnlyIfTheMinimumISRNeedsThem(t *testing.T) {
	f := newLeader(t, Flush)
	report := func(id BrokerID, full bool) {
		f.step(Message{Kind: Progress, From: id, Subscription: subscription(1), Offset: 10, Disk: Disk{NearlyFull: full}})
	}
	report(2, true)
	equal(t, f.FollowersAreFull(), false)
	report(3, true)
	equal(t, f.FollowersAreFull(), true)
	report(2, false)
	equal(t, f.FollowersAreFull(), false)
	f.commitISR(1, 3)
	equal(t, f.FollowersAreFull(), true)
}
