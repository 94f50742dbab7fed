package segment_test

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"millrace/segment"
)

// flipBit changes one bit of a file.
func flipBit(t *testing.T, path string, pos int64, bit uint) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err == nil {
		data[pos] ^= 1 << bit
		err = os.WriteFile(path, data, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (w *watched) awaitCorruptRange() segment.CorruptRange {
	w.t.Helper()
	waitFor(w.t, func() bool { return len(w.CorruptRanges()) > 0 })
	return w.CorruptRanges()[0]
}

// The base offset, the length and the leader epoch are not covered by the CRC.
func TestAReplicatedLogServesNoFlippedBitAndIsPatched(t *testing.T) {
	t.Parallel()
	for name, flip := range map[string]struct {
		pos int64
		bit uint
	}{
		"base offset down": {7, 1}, "base offset up": {7, 0}, "base offset far up": {2, 0}, "length": {11, 0},
		"leader epoch": {15, 1}, "magic": {16, 0}, "CRC": {18, 3}, "last offset delta": {26, 0}, "record": {63, 5},
	} {
		t.Run(name, func(t *testing.T) {
			h := inMemory(t)
			stoppedLog(t, h)
			path := h.logFile("t", 2, ".log")
			intact, _ := os.ReadFile(path)
			flipBit(t, path, flip.pos, flip.bit)
			d := h.open()
			l := h.log(d, "t")
			l.SetReplicated(true)
			var err error
			for offset := int64(0); offset <= 2 && err == nil; offset++ {
				var ranges []segment.Range
				ranges, _, err = l.Read(nil, segment.ReadOptions{Offset: offset, UpTo: 6, MaxBytes: len(intact) / 2, MinOne: true, Block: true, Mode: segment.ForConsumer})
				_, _ = bytesOf(ranges)
			}
			if !errors.Is(err, segment.ErrCorrupt) || !l.Corrupt() {
				t.Fatalf("the read returned %v; corrupt: %v", err, l.Corrupt())
			}
			l.awaitCorruptRange()

			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
			if l = h.log(h.open(), "t"); !l.Corrupt() || l.Damaged() {
				t.Fatalf("after a restart: corrupt %v, damaged %v", l.Corrupt(), l.Damaged())
			}
			l.SetReplicated(true)
			r := l.awaitCorruptRange()
			if err := l.Patch(r, intact[r.From:r.To]); err != nil {
				t.Fatalf("patch %+v: %v", r, err)
			}
			waitFor(t, func() bool { return !l.Corrupt() })
			if now, _ := os.ReadFile(path); !bytes.Equal(now, intact) || len(l.contents()) != 6 {
				t.Error("the log is not as it was")
			}
		})
	}
}

func TestAPatchMustMatchTheCorruptBatches(t *testing.T) {
	h := inMemory(t)
	size := stoppedLog(t, h)
	flipBit(t, h.logFile("t", 2, ".log"), size-1, 0)
	l := h.log(h.open(), "t")
	l.ScrubAt(2)
	r := l.awaitCorruptRange()
	for name, batches := range map[string][]byte{
		"compacted away": nil, "other size": h.placed(2, 2, 0), "other offset": h.placed(3, 1, 0), "other epoch": h.placed(2, 1, 1),
	} {
		if err := l.Patch(r, batches); !errors.Is(err, segment.ErrPatchMismatch) {
			t.Errorf("%s: %v", name, err)
		}
	}
	l.MarkDamaged(r.FromOffset)
	if err := l.DiscardDamaged(); err != nil {
		t.Fatal(err)
	}
	l.wantOffsets(0, 2)
	if l.Corrupt() || l.Damaged() {
		t.Errorf("corrupt %v, damaged %v", l.Corrupt(), l.Damaged())
	}
}

// A follower would accept the batch, because its CRC is right.
func TestAFollowerIsNotSentACorruptLeaderEpoch(t *testing.T) {
	h := inMemory(t)
	flipBit(t, h.logFile("t", 2, ".log"), stoppedLog(t, h)+15, 0)
	l := h.log(h.open(), "t")
	l.SetReplicated(true)
	if _, _, err := l.Read(nil, segment.ReadOptions{Offset: 2, MaxBytes: 1 << 20, Block: true, Mode: segment.ForReplica}); !errors.Is(err, segment.ErrCorrupt) {
		t.Errorf("the read returned %v", err)
	}
}
