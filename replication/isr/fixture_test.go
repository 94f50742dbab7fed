package isr

import (
	"slices"
	"testing"
	"time"

	"millrace/segment/epoch"
)

type fakeLog struct {
	start, durable, end int64
	epochs              epoch.Cache
	disk                Disk
}

func (l *fakeLog) LogStartOffset() int64                    { return l.start }
func (l *fakeLog) DurableStartOffset() int64                { return l.start }
func (l *fakeLog) LogEndOffset() int64                      { return l.end }
func (l *fakeLog) NeedsFlush() bool                         { return false }
func (l *fakeLog) Disk() Disk                               { return l.disk }
func (l *fakeLog) AsyncOffset() int64                       { return l.end }
func (l *fakeLog) DurableOffset() int64                     { return l.durable }
func (l *fakeLog) LeaderEpoch() int32                       { return l.epochs.Latest() }
func (l *fakeLog) EpochForOffset(offset int64) int32        { return l.epochs.At(offset) }
func (l *fakeLog) EndOffsetForEpoch(e int32) (int32, int64) { return l.epochs.EndOffsetFor(e, l.end) }

const (
	testBrokerEpoch BrokerEpoch = 100 // of every broker
	testLeaderEpoch LeaderEpoch = 5
)

// fixture is the replica on broker 1 of a partition on brokers 1, 2 and 3, with min.insync.replicas=2.
type fixture struct {
	*Replica
	t        testing.TB
	log      *fakeLog
	meta     PartitionState
	time     time.Duration
	actions  []Action // of the last event
	fenced   BrokerID
	standing Standing
	silent   bool // the broker has missed its heartbeats for a session
}

func (f *fixture) Broker(id BrokerID) (BrokerEpoch, bool) { return testBrokerEpoch, id != f.fenced }
func (f *fixture) Standing() Standing                     { return f.standing }
func (f *fixture) InSession() bool                        { return f.standing == Current && !f.silent }

// newFixture returns an inactive replica with ten durable records of epoch 1.
func newFixture(t testing.TB, leader BrokerID, d Durability) *fixture {
	f := &fixture{t: t, log: &fakeLog{durable: 10, end: 10}}
	f.log.epochs.Assign(1, 0)
	f.meta = PartitionState{
		Leader: leader, LeaderEpoch: testLeaderEpoch, PartitionEpoch: 20,
		Replicas: []BrokerID{1, 2, 3}, ISR: []BrokerID{1, 2, 3}, MinISR: 2, Durability: d,
	}
	f.Replica = New(&Config{1, testBrokerEpoch, f, DefaultTimeouts()}, f.log, 0)
	return f
}

// newLeader returns a leader whose followers have caught up.
func newLeader(t testing.TB, d Durability) *fixture {
	f := newFixture(t, 1, d)
	f.elect()
	for _, id := range []BrokerID{2, 3} {
		f.subscribeFrom(id)
		f.progress(id, 10)
	}
	return f
}

// newStreamingFollower returns a follower of broker 2 whose subscription was accepted.
func newStreamingFollower(t testing.TB) *fixture {
	f := newFixture(t, 2, Flush)
	f.update()
	f.step(frame(1, 10, 10))
	return f
}

func subscription(number uint64) Subscription {
	return Subscription{testLeaderEpoch, testBrokerEpoch, number}
}

func frame(number uint64, offset, end int64) Message {
	return Message{Kind: Frame, From: 2, Subscription: subscription(number), Offset: offset, EndOffset: end, HighWatermark: offset}
}

func (f *fixture) update()          { f.actions = f.Update(f.actions[:0], f.time, f.meta) }
func (f *fixture) step(m Message)   { f.actions = f.Step(f.actions[:0], f.time, m) }
func (f *fixture) done()            { f.actions = f.LogOperationDone(f.actions[:0], f.time, nil) }
func (f *fixture) lose(id BrokerID) { f.actions = f.StreamLost(f.actions[:0], f.time, id) }

func (f *fixture) elect() {
	f.update()
	f.log.epochs.Assign(int32(f.want(BeginEpoch).LeaderEpoch), f.log.end)
	f.done()
}

func (f *fixture) subscribeFrom(id BrokerID) {
	f.step(Message{Kind: Subscribe, From: id, Subscription: subscription(1), Offset: 10, LastEpoch: 1})
}

func (f *fixture) progress(id BrokerID, offset int64) {
	f.step(Message{Kind: Progress, From: id, Subscription: subscription(1), Offset: offset})
}

func (f *fixture) progressOnSlowDisk(id BrokerID, offset int64) {
	f.step(Message{Kind: Progress, From: id, Subscription: subscription(1), Offset: offset, Disk: Disk{Slow: true}})
}

func (f *fixture) grow(durable, end int64) {
	f.log.durable, f.log.end = durable, end
	f.actions = f.LogAdvanced(f.actions[:0], f.time)
}

func (f *fixture) commitISR(members ...BrokerID) {
	f.meta.ISR = members
	f.meta.PartitionEpoch++
	f.update()
}

// wait lets time pass, and fires the timer when it is due. It keeps the actions of all those ticks.
func (f *fixture) wait(d time.Duration) {
	f.actions = f.actions[:0]
	for f.time += d; f.nextTickAt <= f.time; {
		f.actions = f.Tick(f.actions, f.nextTickAt)
	}
}

func (f *fixture) find(kind ActionKind) int {
	return slices.IndexFunc(f.actions, func(a Action) bool { return a.Kind == kind })
}

func (f *fixture) want(kind ActionKind) Action {
	f.t.Helper()
	if f.find(kind) < 0 {
		f.t.Fatalf("no action of kind %d in %+v", kind, f.actions)
	}
	return f.actions[f.find(kind)]
}

func (f *fixture) wantNo(kind ActionKind) {
	f.t.Helper()
	if i := f.find(kind); i >= 0 {
		f.t.Fatalf("unexpected action %+v", f.actions[i])
	}
}

func (f *fixture) wantProposal(want ...BrokerID) {
	f.t.Helper()
	var got []BrokerID
	for _, m := range f.want(Propose).Proposal.ISR {
		got = append(got, m.ID)
	}
	if !slices.Equal(got, want) {
		f.t.Fatalf("proposed ISR %v, want %v", got, want)
	}
}

func equal[T comparable](t testing.TB, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %+v, want %+v", got, want)
	}
}
