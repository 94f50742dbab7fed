package segment_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"millrace/segment"
	"millrace/segment/batch"
)

// Types of control records.
const (
	abortMarker  = 0
	commitMarker = 1
)

// appendInTxn appends one record to the transaction of a producer.
func (w *watched) appendInTxn(producer int64, size int) {
	w.t.Helper()
	sequence := int32(0)
	for _, p := range w.Producers() {
		if p.ProducerID == producer {
			sequence = p.LastSequence + 1
		}
	}
	w.append(build(w.t, 1, size, 1_700_000_000_000, func(b *batch.Builder) {
		b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = producer, 0, sequence, true
	}))
}

func (w *watched) endTxn(producer int64, marker byte) {
	w.t.Helper()
	b := batch.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.Transactional, b.Control = producer, 0, true, true
	b.Add(1_700_000_000_000, []byte{0, 0, 0, marker}, make([]byte, 6))
	built, err := b.Build(nil)
	if err != nil {
		w.t.Fatal(err)
	}
	w.append(built)
}

func (w *watched) wantAborted(when string, want ...segment.AbortedTxn) {
	w.t.Helper()
	if got, err := w.Aborted(nil, w.LogStartOffset(), 1<<30, true); err != nil || !slices.Equal(got, want) {
		w.t.Errorf("%s: aborted transactions %+v, %v; want %+v", when, got, err, want)
	}
}

func abortedTxn(producer, first, last, stable int64) segment.AbortedTxn {
	return segment.AbortedTxn{ProducerID: producer, FirstOffset: first, LastOffset: last, LastStableOffset: stable}
}

func (h *harness) restart(d *segment.Dir) (*segment.Dir, *watched) {
	h.t.Helper()
	if err := d.Close(); err != nil {
		h.t.Fatal(err)
	}
	d = h.open()
	return d, h.log(d, "t")
}

// As in Kafka, it is the first offset of the oldest open transaction, or else the offset after the marker.
func TestAnAbortRecordsTheLastStableOffset(t *testing.T) {
	h := onOne(t)
	l := h.log(h.open(), "t")
	l.appendInTxn(7, 100)
	l.appendInTxn(8, 100)
	l.endTxn(7, abortMarker)
	l.endTxn(8, abortMarker)
	l.wantAborted("after two aborts", abortedTxn(7, 0, 2, 1), abortedTxn(8, 1, 3, 4))
}

func TestATruncatedAbortDoesNotHideTheRecordsThatReplaceIt(t *testing.T) {
	t.Parallel()
	for _, segmentBytes := range []int32{1 << 20, 1000} { // the abort is in the active segment, or in a sealed one
		h := onOne(t)
		h.cfg.SegmentBytes = segmentBytes
		d := h.open()
		l := h.log(d, "t")
		for range 2 {
			l.appendInTxn(7, 100)
			l.endTxn(7, abortMarker)
		}
		l.append(build(t, 1, 900, h.nowMs()))
		d, l = h.restart(d)
		l.truncate(2)
		l.appendInTxn(7, 100)
		l.endTxn(7, commitMarker)
		l.settle()
		kept := abortedTxn(7, 0, 1, 2)
		l.wantAborted("after the truncation", kept)
		_, l = h.restart(d)
		l.wantAborted("after a restart", kept)
	}
}

func TestRecoveryRebuildsTheTransactionIndex(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(path string) error{
		"lost":  os.RemoveAll,
		"torn":  func(path string) error { return os.WriteFile(path, make([]byte, 20), 0o644) },
		"zeros": func(path string) error { return os.WriteFile(path, make([]byte, 68), 0o644) },
	} {
		t.Run(name, func(t *testing.T) {
			h := onOne(t)
			d := h.open()
			l := h.log(d, "t")
			l.appendInTxn(7, 100) // open across the restart, so that only the producer snapshot knows where it began
			_, l = h.restart(d)
			l.appendInTxn(8, 100)
			l.endTxn(8, commitMarker)
			l.appendInTxn(7, 100)
			l.endTxn(7, abortMarker)
			l.settle()
			h.crash()
			if err := damage(h.logFile("t", 0, ".txnindex")); err != nil {
				t.Fatal(err)
			}
			d = h.open()
			l = h.log(d, "t")
			l.wantAborted("after recovery", abortedTxn(7, 0, 4, 5))
			_, l = h.restart(d)
			l.wantAborted("after a restart", abortedTxn(7, 0, 4, 5))
		})
	}
}

// Rolling a segment writes a producer snapshot, which may reach the disk before the recovery point moves. The abort
// markers below that snapshot must be replayed too.
func TestRecoveryFindsAbortsBelowTheNewestSnapshot(t *testing.T) {
	h := onOne(t)
	h.cfg.SegmentBytes = 1000
	d := h.open()
	l := h.log(d, "t")
	l.appendInTxn(7, 100)
	l.endTxn(7, abortMarker)
	l.append(build(t, 1, 900, h.nowMs()))
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	remove(t, h.logFile("t", 0, ".txnindex"), filepath.Join(h.path, "recovery-point-offset-checkpoint"),
		filepath.Join(h.path, ".kafka_cleanshutdown"))
	h.log(h.open(), "t").wantAborted("after recovery", abortedTxn(7, 0, 1, 2))
}

func TestAbortsSurviveCleanRestartsBetweenThem(t *testing.T) {
	t.Parallel()
	h := onOne(t)
	d := h.open()
	l := h.log(d, "t")
	var want []segment.AbortedTxn
	for i := range int64(3) {
		l.appendInTxn(7, 100)
		l.endTxn(7, abortMarker)
		want = append(want, abortedTxn(7, 2*i, 2*i+1, 2*i+2))
		d, l = h.restart(d)
		l.wantAborted(fmt.Sprint("after restart ", i), want...)
	}
}

func TestAnAbortIsNotLostWhenItsIndexCannotBeWritten(t *testing.T) {
	t.Parallel()
	h := onOne(t)
	h.cfg.SegmentBytes = 1000
	d := h.open()
	l := h.log(d, "t")
	l.appendInTxn(7, 100)
	obstacle := h.logFile("t", 0, ".txnindex")
	if err := os.Mkdir(obstacle, 0o755); err != nil {
		t.Fatal(err)
	}
	l.endTxn(7, abortMarker)
	for range 3 {
		l.append(build(t, 1, 900, h.nowMs()))
	}
	l.settle()
	l.wantAborted("without the index", abortedTxn(7, 0, 1, 2))
	if err := d.Close(); err == nil {
		t.Error("the shutdown counts as clean")
	}
	remove(t, obstacle)
	h.log(h.open(), "t").wantAborted("after recovery", abortedTxn(7, 0, 1, 2))
}

// txnIndexDisk counts how often transaction indexes are opened for writing.
type txnIndexDisk struct {
	segment.RealDisk
	opened atomic.Int64
}

func (d *txnIndexDisk) Open(path string, flags int) (int, error) {
	if strings.Contains(path, ".txnindex") {
		d.opened.Add(1)
	}
	return d.RealDisk.Open(path, flags)
}

// Event loops append markers and serve fetches, and must not wait for a file.
func TestAbortsOfTheActiveSegmentNeedNoFile(t *testing.T) {
	h := onOne(t)
	disk := &txnIndexDisk{}
	h.opts.Disk = disk
	l := h.log(h.open(), "t")
	l.appendInTxn(7, 100)
	l.endTxn(7, abortMarker)
	if _, err := os.Stat(h.logFile("t", 0, ".txnindex")); err == nil || disk.opened.Load() > 0 {
		t.Error("the append wrote the transaction index")
	}
	if got, err := l.Aborted(nil, 0, 1<<20, false); len(got) != 1 || err != nil {
		t.Errorf("a reader that may not block gets %+v, %v", got, err)
	}
}

func TestACommittedReadListsOnlyItsOwnAbortsAndReadsTheIndexOnce(t *testing.T) {
	h := inMemory(t)
	h.cfg.SegmentBytes = 100 << 10
	d := h.open()
	l := h.log(d, "t")
	for range 200 {
		l.appendInTxn(7, 1000)
		l.endTxn(7, abortMarker)
	}
	_, l = h.restart(d)
	read := func(block bool) ([]segment.AbortedTxn, error) {
		ranges, info, err := l.Read(nil, segment.ReadOptions{Offset: 20, UpTo: l.LogEndOffset(), MaxBytes: 2000, MinOne: true, Block: block, Mode: segment.ForConsumer, Committed: true})
		_, _ = bytesOf(ranges)
		return info.Aborted, err
	}
	want := []segment.AbortedTxn{abortedTxn(7, 20, 21, 22), abortedTxn(7, 22, 23, 24)}
	if got, err := read(true); err != nil || !slices.Equal(got, want) {
		t.Fatalf("aborted transactions %+v, %v", got, err)
	}
	remove(t, h.logFile("t", 0, ".txnindex"))
	if got, err := read(true); err != nil || !slices.Equal(got, want) {
		t.Errorf("the second read lists %+v, %v", got, err)
	}
}

// A patch would bring the marker back, but the transaction would stay open.
func TestAMarkerThatRecoveryCannotReadDamagesTheLog(t *testing.T) {
	h := inMemory(t)
	h.cfg.SegmentBytes = 1000
	d := h.open()
	l := h.log(d, "t")
	l.appendInTxn(7, 100)
	markerPos := l.Size()
	l.endTxn(7, commitMarker)
	l.append(build(t, 1, 900, h.nowMs()))
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	flipBit(t, h.logFile("t", 0, ".log"), markerPos+batch.HeaderSize+8, 0)
	snapshots, _ := filepath.Glob(filepath.Join(h.path, "t-0", "*.snapshot"))
	for _, path := range snapshots {
		remove(t, path)
	}
	remove(t, filepath.Join(h.path, ".millrace_stopped"))
	h.log(h.open(), "t").wantDamage(1)
}

// BenchmarkCommittedRead shows what the list of aborted transactions adds to locating 1 MiB, with 10 % aborted.
func BenchmarkCommittedRead(b *testing.B) {
	h := newHarness(b, combination{"pwritev2", "buffered", "direct"}, b.TempDir())
	h.cfg.SegmentBytes = 16 << 20
	l := h.log(h.open(), "t")
	for i := range 4000 {
		l.appendInTxn(7, 10<<10)
		l.append(batch.Marker{ProducerID: 7, Commit: i%10 > 0}.Batch(h.nowMs()))
		if i%500 == 499 {
			l.settle()
		}
	}
	for _, isolation := range []string{"read_uncommitted", "read_committed"} {
		b.Run(isolation, func(b *testing.B) {
			var ranges []segment.Range
			var info segment.ReadInfo
			var err error
			for offset, end := int64(0), l.LogEndOffset(); b.Loop(); offset = (offset + 202) % end {
				if isolation == "read_committed" {
					ranges, info, err = l.Read(ranges[:0], segment.ReadOptions{Offset: offset, UpTo: end, MaxBytes: 1 << 20, MinOne: true, Block: true, Mode: segment.ForConsumer, Committed: true, Aborted: info.Aborted[:0]})
				} else {
					ranges, _, err = l.Read(ranges[:0], segment.ReadOptions{Offset: offset, UpTo: end, MaxBytes: 1 << 20, MinOne: true, Block: true, Mode: segment.ForConsumer})
				}
				if err != nil {
					b.Fatal(err)
				}
				for _, r := range ranges {
					r.Ref.Release()
				}
			}
		})
	}
}

// The coordinator never repeats an acknowledged marker. If a crash lost it, the transaction would stay open, or the
// producer's next commit would include the aborted records.
func TestAsyncLogFlushesAMarkerBeforeAcknowledgingIt(t *testing.T) {
	h := onOne(t)
	h.cfg.Durability = segment.Async
	l := h.log(h.open(), "t")
	for range 3 {
		l.appendInTxn(7, 10)
		if l.durableSeen() != l.LogEndOffset() {
			t.Fatal("a record has waited for the disk")
		}
		l.endTxn(7, abortMarker)
		l.settle()
		if l.DurableOffset() != l.LogEndOffset() {
			t.Fatalf("acknowledged up to %d, flushed up to %d", l.LogEndOffset(), l.DurableOffset())
		}
	}
}
