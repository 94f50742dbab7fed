package segment_test

import (
	"encoding/binary"
	"errors"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/vfs"
)

const (
	smallDiskBytes    = 64 << 20
	smallDiskHeadroom = smallDiskBytes / 8
	headroomTestBatch = 300 << 10 // too large for the reserve, even if it is hidden
)

// smallDisk has a free space that only allocations lower, and only the test raises.
type smallDisk struct {
	vfs.OS
	free atomic.Int64
}

func (d *smallDisk) Statfs(_ string, st *unix.Statfs_t) error {
	free := uint64(d.free.Load())
	*st = unix.Statfs_t{Bsize: 1, Blocks: smallDiskBytes, Bfree: free, Bavail: free}
	return nil
}

func (d *smallDisk) Fallocate(fd int, off, size int64) error {
	for {
		free := d.free.Load()
		if free < size {
			return unix.ENOSPC
		}
		if d.free.CompareAndSwap(free, free-size) {
			return d.OS.Fallocate(fd, off, size)
		}
	}
}

// onSmallDisk returns a log dir on which producers have 1 MiB left if it keeps headroom.
func onSmallDisk(t *testing.T) (*harness, *segment.Dir, *smallDisk) {
	h, disk := onOne(t), new(smallDisk)
	disk.free.Store(smallDiskHeadroom + 5<<20) // with the reserve
	h.opts.Disk, h.cfg.SegmentBytes = disk, 32<<20
	return h, h.open(), disk
}

// fillWith appends until the log has no space, and returns the number of bytes.
func fillWith(t *testing.T, b batch.Batch, add func(batch.Batch) error) (bytes int) {
	t.Helper()
	for bytes < smallDiskBytes {
		err := add(b)
		if errors.Is(err, segment.ErrNoSpace) {
			return bytes
		}
		if err != nil {
			t.Fatal(err)
		}
		bytes += len(b)
	}
	t.Fatal("the disk did not become full")
	return bytes
}

func asLeader(l *watched, rules segment.TxnRules) func(batch.Batch) error {
	return func(b batch.Batch) error {
		for {
			_, err := l.TryAppendInTxn(b, 0, rules)
			if err != segment.ErrWouldBlock && err != segment.ErrBusy {
				return err
			}
			l.settle()
			l.AwaitAppends()
		}
	}
}

func asFollower(l *watched) func(batch.Batch) error {
	return func(b batch.Batch) error {
		binary.BigEndian.PutUint64(b, uint64(l.LogEndOffset()))
		binary.BigEndian.PutUint32(b[12:], 0) // the leader epoch
		return l.AppendAsFollower(b)
	}
}

func TestProducersLeaveHeadroomForTheBrokersWritesToQueues(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"dead letters", "delayed messages"} {
		for _, role := range []string{"leader", "follower"} {
			t.Run(kind+" on a "+role, func(t *testing.T) {
				h, d, disk := onSmallDisk(t)
				other := h.log(d, "other")
				h.cfg.DeadLetters, h.cfg.CopiesRecords = kind == "dead letters", kind == "delayed messages"
				queue, records := h.log(d, "queue"), build(t, 1, headroomTestBatch, h.nowMs())
				own, write := build(t, 1, headroomTestBatch, h.nowMs()), asLeader(queue, segment.TxnRules{FromBroker: h.cfg.DeadLetters})
				if h.cfg.CopiesRecords {
					own = build(t, 1, headroomTestBatch, h.nowMs(), func(b *batch.Builder) { b.ProducerID = batch.BrokerProducerID })
				}
				if role == "follower" {
					write = asFollower(queue)
				}
				fillWith(t, records, asLeader(queue, segment.TxnRules{}))
				fillWith(t, records, asLeader(other, segment.TxnRules{FromBroker: true})) // as for the audit log
				if n := fillWith(t, own, write); n < smallDiskHeadroom-len(own) {
					t.Errorf("the broker could write only %d bytes", n)
				}
				if err := asLeader(queue, segment.TxnRules{})(build(t, 1, 1, h.nowMs())); !errors.Is(err, segment.ErrNoSpace) {
					t.Errorf("a producer in the preallocated headroom: %v", err)
				}

				disk.free.Add(smallDiskHeadroom / 2)
				if n := fillWith(t, records, asLeader(other, segment.TxnRules{})); n > 0 {
					t.Errorf("a producer has taken %d bytes of the freed space", n)
				}
				if err := write(own); err != nil {
					t.Errorf("the broker's write after space was freed: %v", err)
				}
			})
		}
	}
}

func TestAFollowerTakesHalfOfTheHeadroomForRecordsOfProducers(t *testing.T) {
	h, d, disk := onSmallDisk(t)
	h.cfg.CopiesRecords = true
	fillWith(t, build(t, 1, headroomTestBatch, h.nowMs()), asFollower(h.log(d, "queue")))
	if left := disk.free.Load() - smallDiskHeadroom/2; left < 0 || left > 2*headroomTestBatch {
		t.Errorf("%d bytes are free", disk.free.Load())
	}
}

func TestALogDirWithoutQueuesKeepsNoHeadroom(t *testing.T) {
	t.Parallel()
	h, d, disk := onSmallDisk(t)
	fillWith(t, build(t, 1, headroomTestBatch, h.nowMs()), asLeader(h.log(d, "t"), segment.TxnRules{}))
	if free := disk.free.Load(); free > 2*headroomTestBatch {
		t.Errorf("%d bytes are free", free)
	}
}
