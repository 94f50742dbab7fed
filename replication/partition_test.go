package replication

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/segmenttest"
)

type ackerFunc func(int, error)

func (f ackerFunc) Appended(token int, err error) { f(token, err) }

type countingWatcher struct{ calls atomic.Int32 }

func (c *countingWatcher) Advanced(*Partition) { c.calls.Add(1) }

func withDurability(s isr.PartitionState, d isr.Durability) isr.PartitionState {
	s.Durability = d
	return s
}

// openOnTestDisk opens a partition whose log has one committed record and has its files open.
func openOnTestDisk(t *testing.T, d isr.Durability) (*Partition, *segmenttest.Disk) {
	disk := segmenttest.NewDisk()
	dir := openDir(t, segment.DirOptions{Disk: disk})
	t.Cleanup(disk.Resume)
	p := openIn(t, loneNode(t, NodeOptions{}), dir, withDurability(ledBy(1, 0, 1), d))
	produce(t, p, isr.AcksAll, "first")
	return p, disk
}

func TestASingleReplicaWaitsForItsDiskUnlessItIsAsync(t *testing.T) {
	for _, d := range []isr.Durability{isr.Flush, isr.Replicated, isr.Async} {
		p, disk := openOnTestDisk(t, d)
		disk.Hold()
		local, all := start(t, p, record(t, "a"), isr.AcksLeader), start(t, p, record(t, "b"), isr.AcksAll)
		if d == isr.Async {
			must(t, local.await(t))
			must(t, all.await(t))
			disk.Resume()
		} else {
			local.wantPending(t)
			all.wantPending(t)
			if n := readableBytes(t, p, 1); n != 0 {
				t.Errorf("durability %d: a consumer sees %d bytes that are not on disk", d, n)
			}
			disk.Resume()
			must(t, local.await(t))
			must(t, all.await(t))
		}
		if o := p.Offsets(); o != (Offsets{0, 3, 3, 3}) {
			t.Errorf("durability %d: offsets %+v", d, o)
		}
	}
}

func TestRecordsAreDeletedOnlyAfterTheirFlush(t *testing.T) {
	p, disk := openOnTestDisk(t, isr.Async)
	_, err := p.DeleteRecords(-1)
	must(t, err)
	disk.Hold()
	produce(t, p, isr.AcksAll, "a")
	if _, err := p.DeleteRecords(-1); !errors.Is(err, context.DeadlineExceeded) || p.LogStartOffset() != 1 {
		t.Errorf("before the flush: error %v, log start offset %d", err, p.LogStartOffset())
	}
	disk.Resume()
	if start, err := p.DeleteRecords(-1); err != nil || start != 2 {
		t.Errorf("after the flush: error %v, log start offset %d", err, start)
	}
}

func TestFlushMessagesHoldsBackAnAsyncAcknowledgement(t *testing.T) {
	p, disk := openOnTestDisk(t, isr.Async)
	cfg := logConfig(isr.Async)
	cfg.FlushMessages = 1
	p.Log().SetConfig(cfg)
	disk.Hold()
	r := start(t, p, record(t, "a"), isr.AcksAll)
	r.wantPending(t)
	disk.Resume()
	must(t, r.await(t))
}

func TestAnAppendBetweenTheTwoHalvesOfADurabilityChangeIsAcknowledged(t *testing.T) {
	for _, change := range [][2]isr.Durability{{isr.Async, isr.Flush}, {isr.Flush, isr.Async}} {
		p, _ := openOnTestDisk(t, change[0])
		p.Update(withDurability(p.State(), change[1]))
		r := start(t, p, record(t, "a"), isr.AcksAll)
		p.Log().SetConfig(logConfig(change[1]))
		must(t, r.await(t))
	}
}

func TestAllRecoveredRecordsOfASingleReplicaAreReadableAtOnce(t *testing.T) {
	p := openAlone(t, ledBy(1, 0, 1))
	produce(t, p, isr.AcksAll, "a", "b")
	p.node.Close()
	p.Log().SetHighWatermark(0) // as if the last checkpoint were old
	must(t, p.Log().Dir().Close())

	dir := openDir(t, segment.DirOptions{Path: p.Log().Dir().Path()})
	p = openIn(t, loneNode(t, NodeOptions{}), dir, ledBy(1, 1, 1))
	if latest, err := p.LatestOffset(1); latest != 2 || err != nil {
		t.Errorf("latest offset %d, error %v", latest, err)
	}
}

func TestAPartitionIsInactiveUntilTheBrokerIsRegistered(t *testing.T) {
	dir := openDir(t, segment.DirOptions{})
	n := NewNode(NodeOptions{ID: 1, Cluster: steadyCluster{}})
	defer n.Close()
	p := openIn(t, n, dir, ledBy(1, 0, 1))
	wantErr(t, p.CheckLeaderEpoch(-1), isr.ErrNotLeader)
	if _, ok := p.LogReport(election.LogQuery{}); ok {
		t.Error("an unregistered broker reports its log")
	}
	n.SetBrokerEpoch(1)
	p.Update(ledBy(1, 0, 1))
	must(t, p.CheckLeaderEpoch(-1))
}

func TestRequestsAreCheckedAgainstRoleAndEpoch(t *testing.T) {
	p := openAlone(t, ledBy(1, 5, 1, 2))
	for _, check := range []func(int32) error{p.CheckLeaderEpoch, p.CheckFollowerRead} {
		must(t, check(5))
		must(t, check(-7))
		wantErr(t, check(4), isr.ErrFencedLeaderEpoch)
		wantErr(t, check(6), isr.ErrUnknownLeaderEpoch)
	}
	_, err := p.AppendInEpoch(record(t, "a"), segment.TxnRules{}, 4, nil, 0)
	wantErr(t, err, isr.ErrNotLeader)

	p.Update(ledBy(2, 6, 1, 2))
	wantErr(t, p.CheckLeaderEpoch(6), isr.ErrNotLeader)
	must(t, p.CheckFollowerRead(6))
	wantErr(t, p.CheckFollowerRead(5), isr.ErrFencedLeaderEpoch)
	_, err = p.AppendAsLeader(record(t, "a"), segment.TxnRules{}, isr.AcksLeader, nil, 0)
	wantErr(t, err, isr.ErrNotLeader)
	_, err = p.DeleteRecords(-1)
	wantErr(t, err, isr.ErrNotLeader)

	p.Update(ledBy(isr.NoLeader, 7, 1, 2))
	wantErr(t, p.CheckFollowerRead(7), isr.ErrNotLeader)
}

func TestTheEndOfALeadershipFailsEveryWaiter(t *testing.T) {
	var changes []string
	dir := openDir(t, segment.DirOptions{})
	n := loneNode(t, NodeOptions{OnLeadership: func(p *Partition, epoch int32, leader bool) {
		changes = append(changes, fmt.Sprint(epoch, leader, p.State().LeaderEpoch)) // State needs the partition's lock
	}})
	p := openIn(t, n, dir, ledBy(1, 0, 1, 2))
	r, loaded, watcher := start(t, p, record(t, "a"), isr.AcksAll), make(result, 1), new(countingWatcher)
	go func() { loaded <- p.AwaitHighWatermark(t.Context(), 0, 1) }()
	p.Watch(watcher)

	p.Update(ledBy(1, 1, 1, 2))
	wantErr(t, r.await(t), isr.ErrNotLeader)
	wantErr(t, loaded.await(t), isr.ErrNotLeader)
	_, err := p.LatestOffset(1)
	wantErr(t, err, isr.ErrOffsetNotAvailable)
	p.Unwatch(watcher)
	p.Stop()
	if want := []string{"0 true 0", "0 false 1", "1 true 1", "1 false 1"}; !slices.Equal(changes, want) {
		t.Errorf("leadership changes %q, want %q", changes, want)
	}
	if calls := watcher.calls.Load(); calls != 1 || p.Watched() != 0 {
		t.Errorf("the watcher was called %d times, and %d are left", calls, p.Watched())
	}
}

func TestAnISRBelowTheMinimumFailsOnlyAcksAll(t *testing.T) {
	s := ledBy(1, 0, 1, 2)
	s.MinISR = 2
	p := openAlone(t, s)
	r := start(t, p, record(t, "a"), isr.AcksAll)
	s.ISR, s.PartitionEpoch = []int32{1}, 1
	p.Update(s)
	wantErr(t, r.await(t), isr.ErrNotEnoughReplicasAfterAppend)
	_, err := p.AppendAsLeader(record(t, "b"), segment.TxnRules{}, isr.AcksAll, nil, 0)
	wantErr(t, err, isr.ErrNotEnoughReplicas)
	produce(t, p, isr.AcksLeader, "c")
	want := Stats{Leaders: 1, UnderReplicated: 1, UnderMinISR: 1, ISRShrinks: 1}
	if got := p.node.Stats(); !reflect.DeepEqual(got, want) || p.HighWatermark() != 0 {
		t.Errorf("stats %+v at high watermark %d", got, p.HighWatermark())
	}
}

func TestADuplicateIsAcknowledgedWhenItsOriginalIsCommitted(t *testing.T) {
	w := batch.NewBuilder()
	w.ProducerID, w.ProducerEpoch, w.BaseSequence = 7, 0, 0
	w.Add(1, nil, []byte("v"))
	b, err := w.Build(nil)
	must(t, err)
	s := ledBy(1, 0, 1, 2)
	p := openAlone(t, s)
	must(t, start(t, p, b, isr.AcksLeader).await(t))
	duplicate := start(t, p, b, isr.AcksAll)
	duplicate.wantPending(t)
	s.ISR, s.PartitionEpoch = []int32{1}, 1
	p.Update(s)
	must(t, duplicate.await(t))
	must(t, start(t, p, b, isr.AcksAll).await(t))
	if end := p.LogEndOffset(); end != 1 {
		t.Errorf("log end offset %d", end)
	}
}

func TestACoordinatorWaitsForTheHighWatermarkOfAnAsyncTopic(t *testing.T) {
	s := withDurability(ledBy(1, 0, 1, 2), isr.Async)
	p := openAlone(t, s)
	produce(t, p, isr.AcksAll, "a")
	r := make(result, 1)
	must(t, retry(p, func() (segment.AppendInfo, error) {
		return p.AppendInEpoch(record(t, "b"), segment.TxnRules{}, 0, r, 0)
	}))
	r.wantPending(t)
	end, err := p.LogEndOffsetInEpoch(0)
	must(t, err)
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	wantErr(t, p.AwaitHighWatermark(canceled, 0, end), context.Canceled)
	s.ISR, s.PartitionEpoch = []int32{1}, 1
	p.Update(s)
	must(t, r.await(t))
	must(t, p.AwaitHighWatermark(canceled, 0, end))
}

func TestAnAcknowledgementThatTimedOutIsNotDeliveredAgain(t *testing.T) {
	s := ledBy(1, 0, 1, 2)
	p := openAlone(t, s)
	first, second := start(t, p, record(t, "a"), isr.AcksAll), start(t, p, record(t, "b"), isr.AcksAll)
	p.TimeOutAck(first, 0)
	wantErr(t, first.await(t), ErrAckTimeout)
	s.ISR, s.PartitionEpoch = []int32{1}, 1
	p.Update(s)
	must(t, second.await(t))
	p.TimeOutAck(second, 0)
	first.wantPending(t)
	second.wantPending(t)
}

// With durability=async the second append is acknowledged while the first acknowledgement is being delivered.
func TestAnAckerMayAppend(t *testing.T) {
	p, _ := openOnTestDisk(t, isr.Async)
	b, second := record(t, "a"), make(result, 1)
	_, err := p.AppendAsLeader(b, segment.TxnRules{}, isr.AcksAll, ackerFunc(func(int, error) {
		if _, err := p.AppendAsLeader(b, segment.TxnRules{}, isr.AcksAll, second, 0); err != nil {
			second <- err
		}
	}), 0)
	must(t, err)
	must(t, second.await(t))
}

func TestAFollowerThatNeverSubscribesIsProposedForRemoval(t *testing.T) {
	proposals := make(chan election.Proposal, 100)
	timeouts := isr.DefaultTimeouts()
	timeouts.SlowFollowerTimeout, timeouts.MaxLag = 8*time.Millisecond, 40*time.Millisecond
	dir := openDir(t, segment.DirOptions{})
	n := loneNode(t, NodeOptions{Timeouts: timeouts, Propose: func(p election.Proposal) { proposals <- p }})
	p := openIn(t, n, dir, ledBy(1, 0, 1, 2))
	if got := <-proposals; got.Partition != p.ID() || len(got.ISR) != 1 {
		t.Errorf("proposal %+v", got)
	}
}

func TestAFailedLogStopsTheReplicaUntilACopyReplacesIt(t *testing.T) {
	p, disk := openOnTestDisk(t, isr.Flush)
	target := openDir(t, segment.DirOptions{})
	disk.Hold()
	disk.FailNext(syscall.EIO)
	r := start(t, p, record(t, "a"), isr.AcksAll)
	swap, err := p.BeginSwap(0)
	must(t, err)
	copyLog(t, p, target)
	disk.Resume()
	if r.await(t) == nil || p.Role() != isr.Stopped {
		t.Fatalf("role %v after a failed write", p.Role())
	}
	wantErr(t, p.CheckLeaderEpoch(0), segment.ErrDirOffline)

	_, err = swap.Finish(target, logConfig(isr.Flush))
	must(t, err)
	produce(t, p, isr.AcksAll, "b")
	if o := p.Offsets(); o != (Offsets{0, 3, 3, 3}) {
		t.Errorf("offsets %+v", o)
	}
}

func TestAppendsWaitForASwapAndElectionsDoNot(t *testing.T) {
	target := openDir(t, segment.DirOptions{})
	p := openAlone(t, ledBy(1, 0, 1))
	produce(t, p, isr.AcksAll, "a")
	swap, err := p.BeginSwap(0)
	must(t, err)
	copyLog(t, p, target)
	p.Update(ledBy(1, 1, 1))
	must(t, p.CheckLeaderEpoch(1))
	_, err = p.AppendAsLeader(record(t, "b"), segment.TxnRules{}, isr.AcksAll, nil, 0)
	wantErr(t, err, segment.ErrWouldBlock)
	if p.Await(err, time.Millisecond) {
		t.Error("the wait ended during the swap")
	}
	_, err = swap.Finish(target, logConfig(isr.Flush))
	must(t, err)
	if epoch := p.Log().LeaderEpoch(); epoch != 1 || p.Log().Dir() != target {
		t.Errorf("the log in %s has epoch %d", p.Log().Dir().Path(), epoch)
	}
	produce(t, p, isr.AcksAll, "b")
}

func TestAFailedSwapTakesThePartitionOffline(t *testing.T) {
	p := openAlone(t, ledBy(1, 0, 1, 2))
	r := start(t, p, record(t, "a"), isr.AcksAll)
	swap, err := p.BeginSwap(0)
	must(t, err)
	swap.Fail(syscall.EIO)
	_, err = p.AppendAsLeader(record(t, "b"), segment.TxnRules{}, isr.AcksAll, nil, 0)
	for _, err := range []error{err, r.await(t), p.Err()} {
		wantErr(t, err, syscall.EIO)
	}
}

func TestOffsetsStayInOrderWhileRecordsAreAppendedAndDeleted(t *testing.T) {
	p := openAlone(t, ledBy(1, 0, 1))
	var stop atomic.Bool
	done := make(chan struct{})
	go func() {
		defer close(done)
		for !stop.Load() {
			if o := p.Offsets(); !slices.IsSorted([]int64{o.LogStart, o.LastStable, o.HighWatermark, o.LogEnd}) {
				t.Errorf("offsets out of order: %+v", o)
				return
			}
			runtime.Gosched()
		}
	}()
	defer func() { stop.Store(true); <-done }()
	for range 20 {
		produce(t, p, isr.AcksAll, "a")
		_, err := p.DeleteRecords(-1)
		must(t, err)
	}
}

// During a restart of the log, the log start offset rises before the replica learns of it.
func TestTheHighWatermarkIsNeverBelowTheLogStartOffset(t *testing.T) {
	p := openAlone(t, ledBy(isr.NoLeader, 0, 1))
	must(t, p.Log().Restart(5))
	if o := p.Offsets(); o != (Offsets{5, 5, 5, 5}) || p.HighWatermark() != 5 {
		t.Errorf("offsets %+v, want all at 5", o)
	}
}

func TestIdlePartitionsNeedNoGoroutineAndNoTimer(t *testing.T) {
	dir, n := openDir(t, segment.DirOptions{}), loneNode(t, NodeOptions{})
	const count = 500
	before := runtime.NumGoroutine()
	for i := range int32(count) {
		p, err := n.Open(dir, "t", testTopicID, i, logConfig(isr.Flush))
		must(t, err)
		p.Update(ledBy(1, 0, 1))
	}
	_, wait := n.timers.popDue()
	if added := runtime.NumGoroutine() - before; added > count/10 || wait != 0 || n.Stats().Leaders != count {
		t.Errorf("%d more goroutines, next timer in %v, stats %+v", added, wait, n.Stats())
	}
}

// BenchmarkAppendAsLeader measures an append to a single replica and its acknowledgement: 0 allocs/op.
func BenchmarkAppendAsLeader(b *testing.B) {
	for name, d := range map[string]isr.Durability{"flush": isr.Flush, "async": isr.Async} {
		b.Run(name, func(b *testing.B) {
			p := openAlone(b, withDurability(ledBy(1, 0, 1), d))
			one, ack := record(b, "value"), Acker(ackerFunc(func(int, error) {}))
			b.ReportAllocs()
			for b.Loop() {
				if err := retry(p, func() (segment.AppendInfo, error) {
					return p.AppendAsLeader(one, segment.TxnRules{}, isr.AcksAll, ack, 0)
				}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func BenchmarkCheckLeaderEpoch(b *testing.B) {
	p := openAlone(b, ledBy(1, 0, 1))
	b.ReportAllocs()
	for b.Loop() {
		if err := p.CheckLeaderEpoch(0); err != nil {
			b.Fatal(err)
		}
	}
}
