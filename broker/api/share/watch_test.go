package share

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/replication/election"
)

func TestWatchesKeepNeitherEndedSessionsNorClosedPartitionsInMemory(t *testing.T) {
	s := New(Options{})
	x := &session{group: "g", done: make(chan struct{}), cancelClose: func() {}}
	s.ensureGroup("g").sessions[x.key] = x
	x.watches.reset(&[]election.PartitionID{{Index: 0}, {Index: 1}})
	first, second := &x.watches.all[0], &x.watches.all[1]
	closing, open := newPartition(s, "g", first.id, nil, 0), newPartition(s, "g", second.id, nil, 0)
	closing.enlist(first)
	open.enlist(second)

	closing.close(nil)
	if first.enlisted.Load() != nil || !first.pending.Load() {
		t.Error("the closed partition has not delisted and marked its watch")
	}
	s.endSession(x)
	<-*x.lastTurn.Load()
	if len(open.watches) > 0 {
		t.Error("the ended session is still enlisted")
	}
}

func TestAPartitionThatFailsWhileItIsIdleIsVisitedAgain(t *testing.T) {
	f := &fetch{s: New(Options{}), session: &session{}}
	set := &f.session.watches
	set.reset(&[]election.PartitionID{{}})
	set.all[0].mark()
	for w := range set.pass {
		p := newPartition(f.s, "g", w.id, nil, 0)
		p.position(w, true) // as after a failed read, during which the partition has stopped being active
		f.fail(&fetchEntry{watch: w, partition: p}, kerr.CoordinatorNotAvailable)
	}
	if !set.all[0].pending.Load() {
		t.Error("the watch is neither enlisted nor pending")
	}
}
