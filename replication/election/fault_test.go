package election_test

import (
	"testing"

	. "millrace/replication/election"
	"millrace/replication/isr"
)

func (f *fixture) fault(broker isr.Member, damaged bool) error {
	return f.try(f.ReplicaFaulted(f.image, f.now, broker, ReplicaFault{Partition: f.partition().ID, Damaged: damaged}))
}

func TestADamagedReplicaIsDisqualifiedEvenIfItIsTheLast(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	equal(t, f.fault(isr.Member{ID: 1, Epoch: f.member(1).Epoch + 1}, true), ErrStaleBrokerEpoch)
	equal(t, f.fault(f.member(1), true), nil)
	f.want("leader=2 isr=[2 3] elr=[]")
	equal(t, f.fault(f.member(2), false), nil)
	f.want("leader=3 isr=[3] elr=[2]")
	equal(t, f.fault(f.member(2), true), nil)
	f.want("leader=3 isr=[3] elr=[]")
	equal(t, f.fault(f.member(3), false), nil)
	f.want("leader=3 isr=[3] elr=[]")
	equal(t, f.fault(f.member(3), true), nil)
	f.want("leader=-1 isr=[] elr=[]")
}

func TestAnUnusableLeaderGivesWayToAnEligibleReplica(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2)
	equal(t, f.alter(f.request(1)), nil)
	equal(t, f.fault(f.member(1), false), nil)
	f.report(2, 0, 10)
	f.wait(DefaultTimeouts().CandidateWait, 1, 2)
	f.want("leader=2 isr=[2] elr=[1]")
}

func TestARepairableLeaderStaysUnlessAnotherReplicaIsInSync(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	corrupt := func(id isr.BrokerID) {
		equal(t, f.try(f.ReplicaFaulted(f.image, f.now, f.member(id), ReplicaFault{f.partition().ID, true, true})), nil)
	}
	corrupt(1)
	f.want("leader=2 isr=[2 3] elr=[]")
	equal(t, f.fault(f.member(3), false), nil)
	corrupt(2)
	f.want("leader=2 isr=[2] elr=[3]")
}
