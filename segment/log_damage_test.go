package segment_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"millrace/segment"
	"millrace/segment/batch"
)

// stoppedLog leaves a cleanly closed log with offsets 0 to 6 in three segments, and returns the size of each batch.
func stoppedLog(t *testing.T, h *harness) (batchBytes int64) {
	t.Helper()
	batchBytes = int64(len(h.placed(0, 1, 0)))
	h.cfg.SegmentBytes = int32(2 * batchBytes)
	d := h.open()
	l := h.log(d, "t")
	for base := range int64(6) {
		l.appendRange(h.placed(base, 1, 0))
	}
	l.SetHighWatermark(6)
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	return batchBytes
}

func (w *watched) wantDamage(want int64) {
	w.t.Helper()
	if offset, damaged := w.FirstDamagedOffset(); !damaged || offset != want {
		w.t.Fatalf("first damaged offset %d (%v), want %d", offset, damaged, want)
	}
}

func TestDamageIsRememberedUntilItIsDiscarded(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		damage func(h *harness, batchBytes int64)
		offset int64
	}{
		"short file":        {offset: 5, damage: func(h *harness, n int64) { must(os.Truncate(h.logFile("t", 4, ".log"), n)) }},
		"lost last segment": {offset: 4, damage: func(h *harness, _ int64) { remove(t, h.logFile("t", 4, ".log")) }},
		"lost directory":    {offset: 0, damage: func(h *harness, _ int64) { must(os.RemoveAll(filepath.Join(h.path, "t-0"))) }},
		"below the high watermark": {offset: 5, damage: func(h *harness, n int64) {
			must(os.Truncate(h.logFile("t", 4, ".log"), n))
			remove(t, filepath.Join(h.path, "recovery-point-offset-checkpoint"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			h := inMemory(t)
			c.damage(h, stoppedLog(t, h))
			d := h.open()
			h.log(d, "t")
			must(d.Close())
			d = h.open()
			l := h.log(d, "t")
			l.wantDamage(c.offset)
			must(l.DiscardDamaged())
			l.wantOffsets(0, c.offset)
			must(d.Close())
			l = h.log(h.open(), "t")
			l.wantOffsets(0, c.offset)
			if l.Damaged() {
				t.Error("the log is still damaged")
			}
			l.appendRange(h.placed(c.offset, 1, 0))
			if n := len(l.contents()); int64(n) != c.offset+1 {
				t.Errorf("%d batches", n)
			}
		})
	}
}

func TestDamageEndsWhenItsRecordsAreDeletedOrItIsCleared(t *testing.T) {
	for name, end := range map[string]func(*watched) error{
		"deleted": func(l *watched) error { return l.AdvanceStartOffset(6) },
		"cleared": func(l *watched) error { return l.ClearDamage() },
	} {
		t.Run(name, func(t *testing.T) {
			h := inMemory(t)
			if err := os.Truncate(h.logFile("t", 4, ".log"), stoppedLog(t, h)); err != nil {
				t.Fatal(err)
			}
			remove(t, filepath.Join(h.path, "recovery-point-offset-checkpoint"))
			d := h.open()
			l := h.log(d, "t")
			l.appendRange(h.placed(5, 2, 0))
			l.wantDamage(5)
			if err := errors.Join(end(l), d.Close()); err != nil {
				t.Fatal(err)
			}
			if h.log(h.open(), "t").Damaged() {
				t.Error("the log is still damaged")
			}
		})
	}
}

func TestACorruptBatchCostsAnAsyncLogNoLaterSegment(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		checkpoint string
		crashed    bool
	}{"moved by hand": {"0\n0\n", false}, "corrupt checkpoint": {"garbage", true}, "old checkpoint": {"0\n1\nt 0 1\n", true}} {
		t.Run(name, func(t *testing.T) {
			h := onOne(t)
			batchBytes := stoppedLog(t, h)
			h.cfg.Durability = segment.Async
			marker := filepath.Join(h.path, ".kafka_cleanshutdown")
			err := errors.Join(os.WriteFile(filepath.Join(h.path, "recovery-point-offset-checkpoint"), []byte(tc.checkpoint), 0o644),
				os.WriteFile(marker, nil, 0o644)) // it names no manifest
			if err != nil {
				t.Fatal(err)
			}
			if tc.crashed {
				remove(t, marker)
			}
			corruptAt(t, h.logFile("t", 0, ".log"), batchBytes, batchBytes+20)
			l := h.log(h.open(), "t")
			read := 0
			err = l.Batches(segment.BatchOptions{Offset: 2, UpTo: 6}, func(batch.Batch) error { read++; return nil })
			if err != nil || read != 4 {
				t.Errorf("read %d of the 4 later batches, %v; the log ends at %d", read, err, l.LogEndOffset())
			}
		})
	}
}

// Version 1.0.0 did not flush the writes of an Async log, so a power loss could drop one and keep later ones.
func TestAMissingWriteOfAnAsyncLogIsReportedAndLaterOnesStay(t *testing.T) {
	h := onOne(t)
	batchBytes := stoppedLog(t, h)
	h.cfg.Durability = segment.Async
	remove(t, filepath.Join(h.path, ".kafka_cleanshutdown"))
	first := h.logFile("t", 0, ".log")
	err := errors.Join(os.Truncate(first, batchBytes), os.Truncate(first, 2*batchBytes),
		os.WriteFile(filepath.Join(h.path, "recovery-point-offset-checkpoint"), []byte("0\n1\nt 0 1\n"), 0o644),
		os.WriteFile(filepath.Join(h.path, "replication-offset-checkpoint"), []byte("0\n1\nt 0 1\n"), 0o644))
	if err != nil {
		t.Fatal(err)
	}
	l, read := h.log(h.open(), "t"), 0
	err = l.Batches(segment.BatchOptions{Offset: 2, UpTo: 6}, func(batch.Batch) error { read++; return nil })
	if err != nil || read != 4 || !l.Damaged() {
		t.Errorf("read %d of the 4 later batches, %v; damaged: %v", read, err, l.Damaged())
	}
}

func TestAProducerSnapshotThatCannotBeOpenedIsKept(t *testing.T) {
	h := onOne(t)
	stoppedLog(t, h)
	remove(t, filepath.Join(h.path, ".kafka_cleanshutdown"))
	snapshot := h.logFile("t", 6, ".snapshot")
	remove(t, snapshot)
	if err := os.Symlink(snapshot, snapshot); err != nil { // permissions would not stop root
		t.Fatal(err)
	}
	if _, err := h.tryLog(h.open(), "t"); err == nil || absent(snapshot) {
		t.Errorf("opening the log has returned %v; the snapshot was removed: %v", err, absent(snapshot))
	}
}
