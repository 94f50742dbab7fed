package storage

import (
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"millrace/broker/api/coordinator"
	"millrace/replication"
	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
)

func TestTheLogWriterDoesNotWaitForACoordinatorsCallback(t *testing.T) {
	told, goOn := make(chan struct{}), make(chan struct{})
	done := func(int64, error) { close(told); <-goOn }
	returned := make(chan struct{})
	go func() { internalPartition{}.report(done, 0, nil); close(returned) }()
	select {
	case <-returned:
	case <-time.After(10 * time.Second):
		t.Error("it waits")
	}
	<-told
	close(goOn)
}

// oneBroker is a cluster whose only broker is active in broker epoch 1.
type oneBroker struct{}

func (oneBroker) Broker(int32) (isr.BrokerEpoch, bool) { return 1, true }
func (oneBroker) Standing() isr.Standing               { return isr.Current }
func (oneBroker) InSession() bool                      { return true }

// openLed opens a log dir and a partition in it that this node leads.
func openLed(t *testing.T, path string) (*segment.Dir, *replication.Partition) {
	t.Helper()
	dir, err := segment.OpenDir(segment.DirOptions{Path: path, NodeID: 1, ClusterID: "c", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	node := replication.NewNode(replication.NodeOptions{ID: 1, Cluster: oneBroker{}})
	t.Cleanup(node.Close)
	node.SetBrokerEpoch(1)
	p, err := node.Open(dir, "t", [16]byte{1}, 0, segment.LogConfig{SegmentBytes: 1 << 20, SegmentMs: 1 << 40, SegmentIndexBytes: 1 << 16})
	if err == nil {
		p.Update(isr.PartitionState{Leader: 1, Replicas: []int32{1}, ISR: []int32{1}})
	}
	if err != nil {
		dir.Close()
		t.Fatal(err)
	}
	return dir, p
}

func oneRecord(t *testing.T) batch.Batch {
	t.Helper()
	w := batch.NewBuilder()
	w.Add(1, nil, []byte("record"))
	b, err := w.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Coordinators append on event loops too, where a member's connection ended. They must not wait there for a partition that moves.
func TestCoordinatorsAppendWithoutWaiting(t *testing.T) {
	dir, p := openLed(t, t.TempDir())
	defer dir.Close()
	b := oneRecord(t)
	swap, err := p.BeginSwap(0)
	if err != nil {
		t.Fatal(err)
	}
	returned, offsets := make(chan struct{}), make(chan int64, 2)
	go func() {
		internalPartition{p, p.LeaderEpoch(), slog.Default(), &replication.AppendBacklog{}}.Append(b, func(offset int64, err error) {
			if err != nil {
				t.Error(err)
			}
			offsets <- offset
		})
		close(returned)
	}()
	select {
	case <-returned:
	case <-time.After(10 * time.Second):
		t.Error("it waits")
	}
	if len(offsets) > 0 {
		t.Error("appended while the log is replaced")
	}
	swap.Abort()
	if offset := <-offsets; offset != 0 || p.LogEndOffset() != 1 {
		t.Errorf("appended at %d, the log ends at %d", offset, p.LogEndOffset())
	}
}

// A marker must not overtake the offsets of its transaction.
func TestAppendsThatWaitForTheLogKeepTheirOrder(t *testing.T) {
	dir, p := openLed(t, t.TempDir())
	defer dir.Close()
	swap, err := p.BeginSwap(0)
	if err != nil {
		t.Fatal(err)
	}
	part := internalPartition{p, p.LeaderEpoch(), slog.Default(), &replication.AppendBacklog{}}
	var appends sync.WaitGroup
	for i := range int64(40) {
		if i == 20 {
			swap.Abort()
		}
		appends.Add(1)
		part.Append(oneRecord(t), func(offset int64, err error) {
			defer appends.Done()
			if offset != i || err != nil {
				t.Errorf("append %d got offset %d, %v", i, offset, err)
			}
		})
	}
	appends.Wait()
}

// loseFile makes reads of the file that holds offset fail like reads of a bad sector, until the file is reopened. It uses
// the file of the process's own memory, where reading an unmapped address gives the same error.
func loseFile(t *testing.T, l *segment.Log, offset int64) {
	t.Helper()
	ranges, _, err := l.Read(nil, segment.ReadOptions{Offset: offset, UpTo: offset + 1, MaxBytes: 1 << 20, MinOne: true, Block: true})
	if err != nil || len(ranges) != 1 || ranges[0].Mem != nil {
		t.Fatalf("%d ranges, %v", len(ranges), err)
	}
	defer ranges[0].Ref.Release()
	lost, err := unix.Open("/proc/self/mem", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(lost)
	if err := unix.Dup3(lost, ranges[0].Fd, unix.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
}

// Records that are reread before a bad sector must not replace later ones, or groups would revert to old commits.
func TestCoordinatorsAreLoadedThoughASectorIsLost(t *testing.T) {
	path := t.TempDir()
	dir, p := openLed(t, path)
	c := p.Log().Config()
	c.SegmentBytes = int32(len(oneRecord(t)))
	p.Log().SetConfig(c)
	for range 3 {
		written := make(chan error, 1)
		internalPartition{p, p.LeaderEpoch(), slog.Default(), &replication.AppendBacklog{}}.Append(oneRecord(t), func(_ int64, err error) { written <- err })
		if err := <-written; err != nil {
			t.Fatal(err)
		}
	}
	if err := dir.Close(); err != nil { // so that nothing is in memory
		t.Fatal(err)
	}
	dir, p = openLed(t, path)
	defer dir.Close()
	loseFile(t, p.Log(), 1)
	last := int64(-1)
	err := internalPartition{p, p.LeaderEpoch(), slog.New(slog.DiscardHandler), &replication.AppendBacklog{}}.ReadAll(func(b batch.Batch) error { last = b.LastOffset(); return nil })
	if err != nil || last != 2 {
		t.Errorf("the last record was that at %d, %v", last, err)
	}
}

// appendRecord appends one record and returns the channel that receives the outcome.
func appendRecord(t *testing.T, p internalPartition) <-chan error {
	outcome := make(chan error, 1)
	p.Append(oneRecord(t), func(_ int64, err error) { outcome <- err })
	return outcome
}

func TestCoordinatorsAreFencedByTheLeaderEpoch(t *testing.T) {
	dir, p := openLed(t, t.TempDir())
	defer dir.Close()
	lead := func(epoch isr.LeaderEpoch, inSync ...int32) internalPartition {
		p.Update(isr.PartitionState{
			Leader: 1, LeaderEpoch: epoch, PartitionEpoch: isr.PartitionEpoch(epoch), Replicas: []int32{1, 2}, ISR: inSync,
		})
		return internalPartition{p, int32(epoch), slog.Default(), &replication.AppendBacklog{}}
	}
	awaitCommitted := func(p internalPartition) <-chan error {
		outcome := make(chan error, 1)
		p.AwaitCommitted(func(err error) { outcome <- err })
		return outcome
	}

	first := lead(1, 1, 2) // broker 2 never responds
	uncommitted := appendRecord(t, first)
	for p.LogEndOffset() == 0 { // the append may have to wait for the log to be opened
		time.Sleep(time.Millisecond)
	}
	abandoned := awaitCommitted(first)
	second := lead(2, 1)
	if err := <-uncommitted; !errors.Is(err, coordinator.ErrOutcomeUnknown) {
		t.Errorf("append in flight when the epoch ended: %v", err)
	}
	if err := <-abandoned; err == nil || first.CheckLeader() == nil {
		t.Error("the first leadership has not ended")
	}
	if err := <-appendRecord(t, first); !errors.Is(err, isr.ErrNotLeader) || errors.Is(err, coordinator.ErrOutcomeUnknown) {
		t.Errorf("append in the ended epoch: %v", err)
	}
	if err := <-awaitCommitted(second); err != nil || p.HighWatermark() != 1 || p.LogEndOffset() != 1 {
		t.Errorf("high watermark %d, log end offset %d, %v; want 1, 1, nil", p.HighWatermark(), p.LogEndOffset(), err)
	}
}
