package election

import (
	"testing"

	"millrace/replication/isr"
)

func TestLeadershipLeavesABrokerThatAvoidsIt(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	f.image.broker(1).AvoidsLeadership = true
	full := map[isr.Member][]UUID{f.member(2): f.image.broker(2).LogDirs, f.member(3): f.image.broker(3).LogDirs}
	equal(t, f.try(f.HandOver(f.image, f.now, full, 10), nil), nil)
	f.want("leader=1 isr=[1 2 3] elr=[]")
	equal(t, f.try(f.HandOver(f.image, f.now, nil, 10), nil), nil)
	f.want("leader=2 isr=[1 2 3] elr=[]")
	equal(t, f.try(f.ElectPreferred(f.image, f.now, f.partition().ID)), ErrPreferredLeaderNotAvailable)
	equal(t, f.fault(f.member(2), false), nil)
	f.want("leader=3 isr=[1 3] elr=[]")
	equal(t, f.fault(f.member(3), false), nil)
	f.want("leader=1 isr=[1] elr=[3]")
}
