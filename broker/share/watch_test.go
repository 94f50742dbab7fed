package share

import (
	"testing"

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
