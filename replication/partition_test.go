package replication

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"millrace/segment"
	"millrace/segment/batch"
	"millrace/tools/invariant"
)

// openLeader returns a partition that leads in epoch 0. disk may be nil.
func openLeader(t *testing.T, disk segment.Disk) *Partition {
	t.Helper()
	d, err := segment.OpenDir(segment.DirOptions{
		Path: t.TempDir(), NodeID: 1, ClusterID: "c", RetentionCheckInterval: -1, Disk: disk, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	p, err := Open(d, "t", [16]byte{1}, 0, segment.LogConfig{
		SegmentBytes: 1 << 20, SegmentMs: 1 << 40, SegmentIndexBytes: 1 << 16, IndexIntervalBytes: 4096,
		RetentionMs: -1, RetentionBytes: -1, ProducerExpirationMs: 1 << 40,
	})
	if err == nil {
		err = p.BecomeLeader(0)
	}
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func oneRecord(t *testing.T) batch.Batch {
	t.Helper()
	w := batch.NewBuilder()
	w.Add(1, nil, []byte("v"))
	b, err := w.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func appendCommitted(t *testing.T, p *Partition) {
	t.Helper()
	done := make(chan error, 1)
	ack := ackerFunc(func(_ int, err error) { done <- err })
	_, err := p.AppendAsLeader(oneRecord(t), ack, 0)
	for errors.Is(err, segment.ErrWouldBlock) && p.Await(err, time.Minute) {
		_, err = p.AppendAsLeader(oneRecord(t), ack, 0)
	}
	if err == nil {
		err = <-done
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestAHighWatermarkBeyondTheLogEndViolatesTheInvariant(t *testing.T) {
	p := openLeader(t, nil)
	defer func() {
		if got := recover(); (got != nil) != invariant.Enabled {
			t.Errorf("invariants enabled: %v, panic: %v", invariant.Enabled, got)
		}
	}()
	p.onDurable(1)
}

func TestOffsetsStayInOrderWhileRecordsAreAppendedAndDeleted(t *testing.T) {
	p := openLeader(t, nil)
	var stop atomic.Bool
	done := make(chan struct{})
	go func() {
		defer close(done)
		for !stop.Load() {
			if o := p.Offsets(); !slices.IsSorted([]int64{o.LogStart, o.LastStable, o.HighWatermark, o.LogEnd}) {
				t.Errorf("offsets out of order: %+v", o)
				return
			}
		}
	}()
	defer func() { stop.Store(true); <-done }()
	for range 20 {
		appendCommitted(t, p)
		if _, err := p.DeleteRecords(-1); err != nil {
			t.Fatal(err)
		}
	}
}

// Retention goes by the durable offset, which the writer stores before it reports it.
func TestTheHighWatermarkIsNeverBelowTheLogStartOffset(t *testing.T) {
	p := openLeader(t, nil)
	appendCommitted(t, p)
	if err := p.Log().AdvanceStartOffset(1); err != nil {
		t.Fatal(err)
	}
	p.highWatermark.Store(0)
	if o := p.Offsets(); o != (Offsets{1, 1, 1, 1}) {
		t.Errorf("offsets %+v, want all at 1", o)
	}
}

// hungEpochFile blocks the replacement of the leader epoch file while hang is set.
type hungEpochFile struct {
	segment.RealDisk
	hang             atomic.Bool
	entered, release chan struct{}
}

func (d *hungEpochFile) Rename(from, to string) error {
	if strings.HasSuffix(to, "leader-epoch-checkpoint") && d.hang.CompareAndSwap(true, false) {
		close(d.entered)
		<-d.release
	}
	return d.RealDisk.Rename(from, to)
}

func TestEventLoopsDoNotWaitWhileANewEpochIsWritten(t *testing.T) {
	disk := &hungEpochFile{entered: make(chan struct{}), release: make(chan struct{})}
	p := openLeader(t, disk)
	appendCommitted(t, p)
	disk.hang.Store(true)
	elected := make(chan error, 1)
	go func() { elected <- p.BecomeLeader(1) }()
	<-disk.entered

	b, answered := oneRecord(t), make(chan struct{})
	go func() {
		defer close(answered)
		if err := p.CheckLeaderEpoch(0); err != nil {
			t.Errorf("fetch in the old epoch: %v", err)
		}
		if _, err := p.AppendAsLeader(b, nil, 0); !errors.Is(err, segment.ErrWouldBlock) || p.Await(err, time.Millisecond) {
			t.Errorf("append: %v, want ErrWouldBlock and a wait that times out", err)
		}
	}()
	select {
	case <-answered:
	case <-time.After(10 * time.Second):
		t.Error("an event loop waits for the disk")
	}
	close(disk.release)
	<-answered
	if err := <-elected; err != nil {
		t.Fatal(err)
	}
	appendCommitted(t, p)
	if epoch := p.Log().EpochForOffset(1); epoch != 1 {
		t.Errorf("the next record is in epoch %d", epoch)
	}
}

func TestAnAcknowledgementThatTimedOutIsNotDeliveredAgain(t *testing.T) {
	p, r := &Partition{}, &recorder{}
	for i := range 3 {
		p.waiters.add(&p.highWatermark, int64(i+1), r, i)
	}
	p.TimeOutAck(r, 1)
	p.advanceHighWatermark(3)
	p.TimeOutAck(r, 2)
	if !slices.Equal(r.tokens, []int{1, 0, 2}) || len(r.errs) != 1 || r.errs[1] != ErrAckTimeout {
		t.Errorf("outcomes %v with errors %v", r.tokens, r.errs)
	}
}
