package election_test

import (
	"fmt"
	"iter"
	"slices"
	"testing"
	"time"

	. "millrace/replication/election"
	"millrace/replication/isr"
	"millrace/replication/replicationtest"
)

// fixture is a controller with active brokers 1, 2 and 3 and one partition, which broker 1 leads.
type fixture struct {
	*Controller
	t          *testing.T
	image      *replicationtest.Image
	now        time.Duration
	last       Decision
	started    byte
	conditions map[isr.BrokerID]Condition // what the brokers report
}

var id = PartitionID{Index: 7}

func dirOf(broker isr.BrokerID) UUID { return UUID{byte(broker)} }

func newFixture(t *testing.T, d isr.Durability, replicas ...isr.BrokerID) *fixture {
	f := &fixture{t: t, image: &replicationtest.Image{}, conditions: map[isr.BrokerID]Condition{}}
	f.Controller, _ = New(f.image, 0, DefaultTimeouts())
	p := Partition{ID: id, PartitionState: isr.PartitionState{Leader: 1, Replicas: replicas, ISR: replicas, MinISR: 2, Durability: d}}
	for _, b := range replicas {
		f.restart(b)
		p.Directories = append(p.Directories, dirOf(b))
	}
	f.image.SetPartition(p)
	return f
}

func (f *fixture) commit(d Decision) {
	f.last = d
	for _, r := range d.Records {
		f.image.Apply(r)
	}
}

func (f *fixture) try(d Decision, err error) error {
	f.commit(d)
	return err
}

func (f *fixture) member(broker isr.BrokerID) isr.Member {
	b, _ := f.image.Broker(broker)
	return isr.Member{ID: broker, Epoch: b.Epoch}
}

func (f *fixture) partition() Partition {
	p, _ := f.image.Partition(id)
	return p
}

func (f *fixture) registration(broker isr.BrokerID) Registration {
	f.started++
	return Registration{
		ID: broker, Incarnation: UUID{f.started}, LogDirs: []UUID{dirOf(broker)},
		Replaces: f.member(broker).Epoch, CleanShutdownEpoch: isr.NoBrokerEpoch,
	}
}

func (f *fixture) register(r Registration) error {
	_, d, err := f.Register(f.image, f.now, r)
	return f.try(d, err)
}

func (f *fixture) send(h Heartbeat) Status {
	f.t.Helper()
	h.Epoch = f.member(h.ID).Epoch
	status, d, err := f.Heartbeat(f.image, f.now, h)
	equal(f.t, f.try(d, err), nil)
	return status
}

func (f *fixture) heartbeat(broker isr.BrokerID) Status {
	return f.send(Heartbeat{ID: broker, NextMetadataOffset: f.image.NextOffset(), Condition: f.conditions[broker]})
}

func (f *fixture) restart(broker isr.BrokerID) {
	equal(f.t, f.register(f.registration(broker)), nil)
	f.heartbeat(broker)
}

func (f *fixture) kill(brokers ...isr.BrokerID) {
	for _, b := range brokers {
		for range RefusalsToFence {
			f.commit(f.ConnectionRefused(f.image, f.now, b, f.member(b).Epoch))
		}
	}
}

// wait lets time pass, during which the given brokers send heartbeats.
func (f *fixture) wait(d time.Duration, alive ...isr.BrokerID) {
	for end := f.now + d; f.now < end; {
		f.now += 250 * time.Millisecond
		for _, b := range alive {
			f.heartbeat(b)
		}
		f.commit(f.Tick(f.image, f.now))
		if moves := f.MoveLeaders(f.image, f.now, 10); len(moves.Records) > 0 {
			f.commit(moves)
		}
	}
}

func (f *fixture) report(broker isr.BrokerID, epoch isr.LeaderEpoch, end int64) {
	query := LogQuery{broker, id, f.partition().LeaderEpoch}
	f.commit(f.LogReported(f.image, f.now, LogReport{query, f.member(broker).Epoch, isr.Summary{LastEpoch: epoch, EndOffset: end, StoredOffset: end}}))
}

func (f *fixture) request(members ...isr.BrokerID) isr.AlterPartition {
	p := f.partition()
	r := isr.AlterPartition{Leader: f.member(p.Leader), LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch}
	for _, b := range members {
		r.ISR = append(r.ISR, f.member(b))
	}
	return r
}

func (f *fixture) alter(r isr.AlterPartition) error {
	return f.try(f.AlterPartition(f.image, f.now, id, r))
}

func (f *fixture) want(want string) {
	f.t.Helper()
	p := f.partition()
	equal(f.t, fmt.Sprintf("leader=%d isr=%v elr=%v", p.Leader, p.ISR, slices.Sorted(slices.Values(p.ELR))), want)
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %+v, want %+v", got, want)
	}
}

func TestSilenceFencesAfterTheSessionTimeout(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	f.wait(1250*time.Millisecond, 2, 3)
	f.want("leader=1 isr=[1 2 3] elr=[]")
	f.wait(250*time.Millisecond, 2, 3)
	f.want("leader=2 isr=[2 3] elr=[]")
}

func TestTheControllerIsSteadyUntilABrokerIsLateOrReportsAFault(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	f.wait(time.Second, 1, 2, 3)
	equal(t, f.Steady(f.image, f.now), true)
	f.wait(750*time.Millisecond, 1, 2)
	equal(t, f.Steady(f.image, f.now), false)
	f.wait(time.Second, 1, 2) // broker 3 is fenced
	equal(t, f.Steady(f.image, f.now), true)
	f.Renew(f.image, f.now, Heartbeat{ID: 1, Epoch: f.member(1).Epoch, Condition: Condition{UnwritableDirs: []UUID{dirOf(1)}}})
	equal(t, f.Steady(f.image, f.now), false)
}

func TestAPausedControllerFencesNobodyAtFirst(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	f.now += time.Minute
	f.wait(time.Second)
	f.want("leader=1 isr=[1 2 3] elr=[]")
	f.wait(time.Second)
	f.want("leader=-1 isr=[] elr=[1 2 3]")
}

func TestAControllerWithSlowCommitsFencesOnlyTheSilentBroker(t *testing.T) {
	for commitTime := 250 * time.Millisecond; commitTime <= 5*time.Second; commitTime += 50 * time.Millisecond {
		f := newFixture(t, isr.Flush, 1, 2, 3)
		for range 4 {
			f.heartbeat(3) // the later ones of this broker are read only after the tick
			f.now += commitTime
			f.wait(250*time.Millisecond, 2)
		}
		f.want("leader=2 isr=[2 3] elr=[]")
	}
}

func TestAControllerThatDoesNotEvenHearItsOwnBrokerWaitsLongerBeforeItFencesAll(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	f.HasOwnBroker = true
	f.wait(4 * time.Second)
	f.want("leader=1 isr=[1 2 3] elr=[]")
	f.wait(time.Second)
	f.want("leader=-1 isr=[] elr=[1 2 3]")
}

// withoutPartitions is a State whose partitions must not be listed.
type withoutPartitions struct{ State }

func (withoutPartitions) Partitions() iter.Seq[Partition] { panic("the partitions were listed") }

func (w withoutPartitions) PartitionsWhere(Filter) iter.Seq[Partition] { return w.Partitions() }

func TestTicksAndHeartbeatsDoNotVisitPartitions(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	f.Tick(withoutPartitions{f.image}, f.now)
	f.MoveLeaders(withoutPartitions{f.image}, f.now, 10)
	_, _, err := f.Heartbeat(withoutPartitions{f.image}, f.now, Heartbeat{ID: 1, Epoch: f.member(1).Epoch})
	equal(t, err, nil)
}

func TestTwoRefusedConnectionsFenceAndALateHeartbeatDoesNotUndoIt(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	late := Heartbeat{ID: 1, NextMetadataOffset: f.image.NextOffset()}
	f.commit(f.ConnectionRefused(f.image, f.now, 1, f.member(1).Epoch))
	f.want("leader=1 isr=[1 2 3] elr=[]")
	f.commit(f.ConnectionRefused(f.image, f.now, 1, f.member(1).Epoch))
	f.want("leader=2 isr=[2 3] elr=[]")
	equal(t, f.send(late), Fenced)
	equal(t, f.heartbeat(1), Active)
}

func TestARegistrationReplacesOnlyADeadProcess(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	old, delayed, same := f.member(1), f.registration(1), f.registration(1)
	equal(t, f.register(same), nil)
	f.want("leader=2 isr=[2 3] elr=[]")
	equal(t, int64(f.member(1).Epoch), f.image.NextOffset()-1)
	equal(t, f.register(same), nil)
	equal(t, len(f.last.Records), 0)
	equal(t, f.register(delayed), ErrStaleBrokerEpoch)
	_, _, err := f.Heartbeat(f.image, f.now, Heartbeat{ID: 1, Epoch: old.Epoch})
	equal(t, err, ErrStaleBrokerEpoch)

	elsewhere := f.registration(2)
	elsewhere.LogDirs = []UUID{{99}}
	equal(t, f.register(elsewhere), ErrDuplicateBrokerRegistration)
	f.kill(2)
	equal(t, f.register(elsewhere), nil)
}

func TestAReplicaStaysEligibleOnlyIfItHasLostNothing(t *testing.T) {
	for name, c := range map[string]struct {
		durability isr.Durability
		change     func(*Registration)
		eligible   bool
	}{
		"flush, crash":      {isr.Flush, func(*Registration) {}, true},
		"flush, new disk":   {isr.Flush, func(r *Registration) { r.LogDirs = []UUID{{99}} }, false},
		"flush, damaged":    {isr.Flush, func(r *Registration) { r.Damaged = []PartitionID{id} }, false},
		"replicated, crash": {isr.Replicated, func(*Registration) {}, false},
		"async, crash":      {isr.Async, func(*Registration) {}, false},
		"async, clean":      {isr.Async, func(r *Registration) { r.CleanShutdownEpoch = r.Replaces }, true},
		"async, old marker": {isr.Async, func(r *Registration) { r.CleanShutdownEpoch = r.Replaces - 1 }, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, c.durability, 1, 2, 3)
			f.kill(3, 2)
			r := f.registration(2)
			c.change(&r)
			equal(t, f.register(r), nil)
			equal(t, slices.Contains(f.partition().ELR, 2), c.eligible)
		})
	}
}

func TestTheOnlyReplicaAlwaysLeadsAgain(t *testing.T) {
	for d, unclean := range map[isr.Durability]bool{isr.Flush: false, isr.Replicated: false, isr.Async: true} {
		f := newFixture(t, d, 1)
		f.restart(1)
		f.want("leader=1 isr=[1] elr=[]")
		equal(t, f.partition().LeaderEpoch, 2)
		equal(t, f.last.Records[1].(PartitionChange).Unclean, unclean)
	}
}

func TestControlledShutdownHandsOverFirst(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	h := Heartbeat{ID: 1, WantShutdown: true, NextMetadataOffset: f.image.NextOffset()}
	equal(t, f.send(h), Stopping)
	f.want("leader=2 isr=[2 3] elr=[]")
	equal(t, f.alter(f.request(1, 2, 3)), ErrIneligibleReplica)
	equal(t, f.send(h), Stopping)
	h.NextMetadataOffset = f.image.NextOffset()
	equal(t, f.send(h), Stopped)
	equal(t, f.heartbeat(1), Stopped)
}

func TestAReplicaOnAFailedLogDirReturnsOnlyOnAnother(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2)
	r := f.registration(2)
	r.LogDirs = append(r.LogDirs, UUID{99})
	equal(t, f.register(r), nil)
	f.heartbeat(2)
	f.want("leader=1 isr=[1] elr=[2]")
	equal(t, f.send(Heartbeat{ID: 2, FailedLogDirs: []UUID{dirOf(2)}}), Active)
	f.want("leader=1 isr=[1] elr=[]")
	equal(t, f.alter(f.request(1, 2)), ErrIneligibleReplica)
	equal(t, f.try(f.AssignDirectory(f.image, f.now, id, f.member(2), dirOf(2))), ErrLogDirNotFound)
	equal(t, f.try(f.AssignDirectory(f.image, f.now, id, f.member(2), UUID{99})), nil)
	equal(t, f.alter(f.request(1, 2)), nil)
}

func TestALeaderThatCannotWriteHandsOverToAReplicaThatCan(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	report := func(brokers ...isr.BrokerID) {
		clear(f.conditions)
		for _, b := range brokers {
			f.conditions[b] = Condition{UnwritableDirs: []UUID{dirOf(b)}}
		}
		f.wait(250*time.Millisecond, 1, 2, 3)
	}
	report(1, 2, 3)
	f.want("leader=1 isr=[1 2 3] elr=[]")
	report(1, 2)
	f.want("leader=3 isr=[2 3] elr=[]")
	report(3)
	f.want("leader=2 isr=[2] elr=[3]")
	report(2)
	for _, b := range []isr.BrokerID{1, 2, 3} {
		f.report(b, 0, int64(b/2))
	}
	f.want("leader=3 isr=[3] elr=[2]")
}

func TestAlterPartitionIsACompareAndSet(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	for want, change := range map[error]func(*isr.AlterPartition){
		ErrStaleBrokerEpoch:     func(r *isr.AlterPartition) { r.Leader.Epoch-- },
		ErrFencedLeaderEpoch:    func(r *isr.AlterPartition) { r.LeaderEpoch-- },
		ErrInvalidUpdateVersion: func(r *isr.AlterPartition) { r.PartitionEpoch-- },
	} {
		r := f.request(1)
		change(&r)
		equal(t, f.alter(r), want)
		equal(t, len(f.last.Records), 0)
	}
	equal(t, f.alter(f.request(2, 3)), ErrInvalidRequest)
	equal(t, f.alter(f.request(1, 1)), ErrInvalidRequest)
	equal(t, f.alter(f.request(1, 4)), ErrInvalidRequest)
	equal(t, f.alter(f.request(1)), nil)
	f.want("leader=1 isr=[1] elr=[2 3]")
	equal(t, f.alter(f.request(1, 2)), nil)
	f.want("leader=1 isr=[1 2] elr=[]")
}

func TestARefusedRequestCannotSucceedLater(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	f.kill(3)
	r := f.request(1, 2, 3)
	equal(t, f.alter(r), ErrIneligibleReplica)
	f.heartbeat(3)
	equal(t, f.alter(r), ErrInvalidUpdateVersion)

	r = f.request(1, 2, 3)
	f.restart(3)
	equal(t, f.alter(r), ErrIneligibleReplica)
}

func TestAnElectionFromTheELRTakesTheHighestEpochAndOffset(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	f.wait(2 * time.Second)
	for _, b := range []isr.BrokerID{1, 2, 3} {
		f.restart(b)
		equal(t, len(f.last.Queries), 1)
	}
	f.report(1, 4, 100)
	f.report(2, 5, 50)
	f.wait(250*time.Millisecond, 1, 2, 3)
	equal(t, len(f.last.Queries), 1)
	f.report(3, 5, 51)
	f.want("leader=3 isr=[3] elr=[1 2]")
}

func TestAnElectionSurvivesAFailoverAndDoesNotWaitForEver(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	f.kill(1, 2, 3)
	f.heartbeat(2) // it was only cut off
	var d Decision
	f.Controller, d = New(f.image, f.now, DefaultTimeouts())
	equal(t, len(d.Queries), 1)
	f.report(2, 0, 1)
	f.wait(750*time.Millisecond, 2)
	f.want("leader=-1 isr=[] elr=[2 3]")
	f.wait(250*time.Millisecond, 2)
	f.want("leader=2 isr=[2] elr=[3]")
}

func TestANewControllerCountsTheSilenceBeforeItsTerm(t *testing.T) {
	for silent, remaining := range map[time.Duration]time.Duration{
		0: 1500 * time.Millisecond, 750 * time.Millisecond: 750 * time.Millisecond, time.Hour: 500 * time.Millisecond,
	} {
		f := newFixture(t, isr.Flush, 1, 2, 3)
		f.Controller, _ = New(f.image, f.now, DefaultTimeouts())
		f.Backdate(1, f.now, silent)
		f.Backdate(2, f.now, silent)
		f.wait(remaining-250*time.Millisecond, 2, 3)
		equal(t, f.partition().Leader, 1)
		f.wait(250*time.Millisecond, 2, 3)
		f.want("leader=2 isr=[2 3] elr=[]")
	}
}

func TestAnUncleanElectionNeedsARequestOrTheConfig(t *testing.T) {
	for _, byRequest := range []bool{true, false} {
		f := newFixture(t, isr.Flush, 1, 2, 3)
		equal(t, f.try(f.ElectUnclean(f.image, f.now, id)), ErrElectionNotNeeded)
		f.kill(1, 2, 3)
		equal(t, f.try(f.ElectUnclean(f.image, f.now, id)), ErrEligibleLeadersNotAvailable)
		f.restart(1)
		f.wait(time.Minute, 1)
		f.want("leader=-1 isr=[] elr=[2 3]")
		if byRequest {
			equal(t, f.try(f.ElectUnclean(f.image, f.now, id)), nil)
		} else {
			f.image.EditPartition(id).UncleanElection = true
			f.commit(f.ConfigChanged(f.image, f.now, id))
		}
		f.report(1, 0, 1)
		f.wait(DefaultTimeouts().CandidateWait, 1)
		f.want("leader=1 isr=[1] elr=[]")
		equal(t, f.last.Records[0].(PartitionChange).Unclean, true)
	}
}

func TestALowerMinimumClearsTheELROnlyIfTheHighWatermarkCanAdvance(t *testing.T) {
	for want, killed := range map[string][]isr.BrokerID{
		"leader=1 isr=[1] elr=[]":    {3, 2},
		"leader=-1 isr=[] elr=[1 2]": {3, 2, 1},
	} {
		f := newFixture(t, isr.Flush, 1, 2, 3)
		f.kill(killed...)
		f.image.EditPartition(id).MinISR = 1
		f.commit(f.ConfigChanged(f.image, f.now, id))
		f.want(want)
	}
}

func TestThePreferredLeaderIsRestoredOnceItIsInSync(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	equal(t, f.try(f.ElectPreferred(f.image, f.now, id)), ErrElectionNotNeeded)
	f.restart(1)
	equal(t, f.try(f.ElectPreferred(f.image, f.now, id)), ErrPreferredLeaderNotAvailable)
	equal(t, f.alter(f.request(1, 2, 3)), nil)
	equal(t, len(f.RestorePreferredLeaders(f.image, f.now, 0).Records), 0)
	f.commit(f.RestorePreferredLeaders(f.image, f.now, 1))
	f.want("leader=1 isr=[1 2 3] elr=[]")
}

func TestASingleNodeRestartsWithoutElections(t *testing.T) {
	replace := func(f *fixture, damaged ...PartitionID) {
		r := f.registration(1)
		r.PredecessorExited, r.Damaged = true, damaged
		equal(t, f.register(r), nil)
	}
	f := newFixture(t, isr.Flush, 1)
	replace(f)
	equal(t, len(f.last.Records), 1)
	f.want("leader=1 isr=[1] elr=[]")

	replace(f, id)
	f.want("leader=1 isr=[1] elr=[]")
	equal(t, f.partition().LeaderEpoch, 1)

	// The unregistered broker may come back with records of this leader epoch that the leader has lost.
	f = newFixture(t, isr.Flush, 1, 2)
	equal(t, f.try(f.Unregister(f.image, f.now, 2)), nil)
	replace(f)
	f.want("leader=-1 isr=[] elr=[1]")
}

func TestUnregisteredBrokerIsNotEligible(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2)
	equal(t, f.try(f.Unregister(f.image, f.now, 1)), nil)
	p := f.partition()
	equal(t, p.Leader, 2)
	equal(t, len(p.ISR)+len(p.ELR), 1)
	equal(t, f.try(f.Unregister(f.image, f.now, 1)), ErrBrokerIDNotRegistered)
}

func TestRenewExtendsASessionLikeAHeartbeat(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2)
	for range 10 {
		f.wait(250 * time.Millisecond)
		f.Renew(f.image, f.now, Heartbeat{ID: 2, Epoch: f.member(2).Epoch})
		f.Renew(f.image, f.now, Heartbeat{ID: 1, Epoch: f.member(1).Epoch + 1})
	}
	equal(t, f.partition().Leader, 2)
	fenced, _ := f.image.Broker(1)
	active, _ := f.image.Broker(2)
	equal(t, Heartbeat{Epoch: fenced.Epoch}.ChangesNothing(fenced), false)
	equal(t, Heartbeat{Epoch: active.Epoch}.ChangesNothing(active), true)
	equal(t, Heartbeat{Epoch: active.Epoch, WantShutdown: true}.ChangesNothing(active), false)
	equal(t, Heartbeat{Epoch: active.Epoch, FailedLogDirs: active.LogDirs}.ChangesNothing(active), false)
}
