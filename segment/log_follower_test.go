package segment_test

import (
	"testing"

	"millrace/net/runtest"
	"millrace/segment"
	"millrace/segment/batch"
)

// Regression: a consumer at the end of the copy's first segment got only errors.
func TestACopyOfALogWithWideGapsCanBeReadFromAnyOffset(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, h *harness) {
		f := h.log(h.open(), "f")
		bases := []int64{0, 1 << 30, 1<<31 + 10}
		for _, base := range bases {
			b := build(t, 1, 100, h.nowMs())
			b.SetBaseOffset(base)
			if err := f.AppendAsFollower(b); err != nil {
				t.Fatal(err)
			}
		}
		f.settle()
		for i, base := range bases[1:] {
			wantNext(t, f, bases[i]+1, base)
		}
	})
}

// wantNext checks that who reads from an offset gets the batch at base first.
func wantNext(t *testing.T, l *watched, from, base int64) {
	t.Helper()
	got := int64(-1)
	err := l.Batches(segment.BatchOptions{Offset: from, UpTo: l.LogEndOffset()}, func(b batch.Batch) error {
		if got < 0 {
			got = b.BaseOffset()
		}
		return nil
	})
	if err != nil || got != base {
		t.Errorf("from offset %d the first batch is at %d, want %d: %v", from, got, base, err)
	}
}

func TestACopyCanBeReadThroughAGapOfBillionsOfOffsets(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Parallel()
	onEach(t, func(t *testing.T, h *harness) {
		const far = 5 << 31
		f := h.log(h.open(), "f")
		for _, base := range []int64{0, far} {
			b := build(t, 1, 100, h.nowMs())
			b.SetBaseOffset(base)
			if err := f.AppendAsFollower(b); err != nil {
				t.Fatal(err)
			}
		}
		f.settle()
		wantNext(t, f, 1, 1) // a batch without records
		wantNext(t, f, far-1, far)
		h.crash()
		f = h.log(h.open(), "f")
		wantNext(t, f, 1, 1)
		wantNext(t, f, far-1, far)
	})
}
