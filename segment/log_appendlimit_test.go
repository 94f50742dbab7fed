package segment_test

import (
	"errors"
	"runtime"
	"testing"
	"time"

	"millrace/segment"
)

func TestAppendLimitCountsOnlyRecordsFromTheLogStartOn(t *testing.T) {
	h := inMemory(t)
	b := build(t, 1, 1000, h.nowMs())
	size := int64(len(b))
	errFull := errors.New("full")
	h.cfg.AppendLimit = segment.AppendLimit{Bytes: 3 * size, Name: "the limit", Err: errFull}
	l := h.log(h.open(), "t")
	fill := func(room int) {
		t.Helper()
		for range room {
			l.append(b)
		}
		if _, err := l.Append(b, 0); !errors.Is(err, errFull) {
			t.Fatalf("append to a full log: %v", err)
		}
	}
	fill(3)
	for _, step := range []struct{ start, left int64 }{{1, 2}, {4, 0}, {6, 1}} {
		if err := l.AdvanceStartOffset(step.start); err != nil {
			t.Fatal(err)
		}
		waitFor(t, func() bool { return l.LiveBytes() == step.left*size })
		fill(3 - int(step.left))
	}
}

func TestAppendLimitAppliesToTheOwnersCountAndLaterBatches(t *testing.T) {
	h := inMemory(t)
	b := build(t, 1, 1000, h.nowMs())
	size := int64(len(b))
	h.cfg.AppendLimit = segment.AppendLimit{Bytes: 4 * size, Name: "the limit", Err: errors.New("full")}
	l := h.log(h.open(), "t")
	want := func(batches int64) {
		t.Helper()
		waitFor(t, func() bool { return l.CountedBytes() == batches*size })
	}
	for range 4 {
		l.append(b)
	}
	at, err := l.PositionOf(3)
	if err != nil {
		t.Fatal(err)
	}
	l.SetCountedPrefix(&segment.CountedPrefix{Before: at, Bytes: size})
	want(2)
	l.append(b)
	l.append(b)
	if _, err := l.Append(b, 0); !errors.Is(err, h.cfg.AppendLimit.Err) {
		t.Fatalf("append to a full log: %v", err)
	}
	if err := l.AdvanceStartOffset(5); err != nil {
		t.Fatal(err)
	}
	want(1)
}

func TestMeasuringALimitedLogDoesNotBlockItsTruncation(t *testing.T) {
	h := inMemory(t)
	b := build(t, 1, 1000, h.nowMs())
	h.cfg.AppendLimit = segment.AppendLimit{Bytes: 1 << 30, Name: "the limit", Err: errors.New("full")}
	l := h.log(h.open(), "t")
	l.append(b)
	for start := int64(1); start <= 20; start++ {
		l.append(b)
		l.append(b)
		if err := l.AdvanceStartOffset(start); err != nil {
			t.Fatal(err)
		}
		truncated := make(chan error, 1)
		before := l.Truncations()
		go func() { truncated <- l.Truncate(start + 1) }()
		for l.Truncations() == before && len(truncated) == 0 {
			runtime.Gosched()
		}
		l.LiveBytes() // has the new log start offset located
		select {
		case err := <-truncated:
			if err != nil {
				t.Fatal(err)
			}
		case <-time.After(time.Minute):
			t.Fatal("the truncation does not end")
		}
		waitFor(t, func() bool { return l.LiveBytes() == int64(len(b)) })
	}
}
