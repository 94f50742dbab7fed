package election_test

import (
	"fmt"
	"testing"

	. "millrace/replication/election"
	"millrace/replication/isr"
)

// newLargeFixture also has the active brokers 4 and 5, which hold no replica.
func newLargeFixture(t *testing.T, replicas ...isr.BrokerID) *fixture {
	f := newFixture(t, isr.Flush, replicas...)
	f.restart(4)
	f.restart(5)
	return f
}

func (f *fixture) reassign(target ...isr.BrokerID) {
	f.t.Helper()
	equal(f.t, f.try(f.Reassign(f.image, f.now, id, target)), nil)
}

func (f *fixture) cancel() error { return f.try(f.CancelReassignment(f.image, f.now, id)) }

func (f *fixture) wantReplicas(want string) {
	f.t.Helper()
	p := f.partition()
	equal(f.t, fmt.Sprintf("%v adding=%v removing=%v", p.Replicas, p.Adding, p.Removing), want)
	for i, b := range p.Replicas {
		equal(f.t, p.Directories[i], dirOf(b))
	}
}

func TestARemovedLeaderIsReplacedInTheRecordThatCompletesTheReassignment(t *testing.T) {
	f := newLargeFixture(t, 1, 2, 3)
	f.reassign(4, 2, 3)
	f.wantReplicas("[4 2 3 1] adding=[4] removing=[1]")
	f.want("leader=1 isr=[1 2 3] elr=[]")
	equal(t, f.alter(f.request(1, 2, 3, 4)), nil)
	equal(t, len(f.last.Records), 1)
	f.wantReplicas("[4 2 3] adding=[] removing=[]")
	f.want("leader=4 isr=[4 2 3] elr=[]")
	equal(t, f.cancel(), ErrNoReassignmentInProgress)
}

func TestAReassignmentDoesNotShrinkTheISRWhileATargetReplicaIsDown(t *testing.T) {
	f := newLargeFixture(t, 1, 2, 3)
	f.kill(3)
	f.reassign(2, 3)
	f.wantReplicas("[2 3 1] adding=[] removing=[1]")
	equal(t, f.cancel(), nil)
	f.reassign(2, 3, 4)
	equal(t, f.alter(f.request(1, 2, 4)), nil)
	f.wantReplicas("[2 3 4] adding=[] removing=[]")
	f.want("leader=2 isr=[2 4] elr=[]")
}

func TestAddingReplicasDoNotRaiseTheMinimumISR(t *testing.T) {
	f := newLargeFixture(t, 1)
	f.reassign(1, 4, 5)
	p := f.partition()
	equal(t, p.UnderMinISR(), false)
	equal(t, f.alter(f.request(1, 4, 5)), nil)
	p = f.partition()
	equal(t, p.EffectiveMinISR(), 2)
}

func TestAnOnlyReplicaThatCrashesDuringAReassignmentLeadsAgain(t *testing.T) {
	f := newFixture(t, isr.Async, 1)
	f.restart(4)
	f.reassign(4)
	f.restart(1)
	f.report(1, 0, 10)
	f.report(4, 0, 5)
	f.want("leader=1 isr=[1] elr=[]")
}

func TestReplacingAReassignmentKeepsAnAddedReplicaThatThePartitionDependsOn(t *testing.T) {
	f := newLargeFixture(t, 1, 2)
	f.restart(3)
	f.reassign(4, 5)
	equal(t, f.alter(f.request(1, 2, 4)), nil)
	f.kill(1, 2)
	f.want("leader=4 isr=[4] elr=[2]")
	equal(t, f.cancel(), ErrOriginalReplicasBehind)

	f.reassign(1, 3)
	f.wantReplicas("[1 3 2 4] adding=[3 4] removing=[2 4]")
	f.want("leader=4 isr=[4] elr=[2]")
	f.restart(1)
	equal(t, f.alter(f.request(1, 3, 4)), nil)
	f.wantReplicas("[1 3] adding=[] removing=[]")
	f.want("leader=1 isr=[1 3] elr=[]")
}

func TestRemovingAReplicaStartsALeaderEpoch(t *testing.T) {
	f := newLargeFixture(t, 1, 2, 3)
	f.reassign(1, 2, 4)
	stale := f.request(1, 2, 3, 4)
	equal(t, f.cancel(), nil)
	f.reassign(1, 2, 4)
	stale.PartitionEpoch = f.partition().PartitionEpoch
	equal(t, f.alter(stale), ErrFencedLeaderEpoch)
}

func TestAnOfflinePartitionKeepsItsEligibleLeadersThroughAReassignment(t *testing.T) {
	f := newLargeFixture(t, 1, 2)
	f.kill(2, 1)
	f.reassign(4, 5)
	f.want("leader=-1 isr=[] elr=[1 2]")
	equal(t, f.cancel(), nil)
	f.wantReplicas("[1 2] adding=[] removing=[]")
	f.want("leader=-1 isr=[] elr=[1 2]")
}
