package decompress

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	"millrace/net/server"
	"millrace/segment/batch"
)

func compressed(t *testing.T, valueBytes int) batch.Batch {
	w := batch.NewBuilder()
	w.Codec = batch.Zstd
	w.Add(0, nil, make([]byte, valueBytes))
	b, err := w.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// keep opens b and keeps the slot.
func keep(s *Slot, b batch.Batch) error {
	return s.Open(b, func(*batch.RecordIter) error { s.Keep(); return nil })
}

func TestAUserAndTheNodeLeaveASlotForOrdinaryBatches(t *testing.T) {
	slots := New(1<<30, 2, nil)
	ordinary, bomb := compressed(t, 100), compressed(t, SmallBytes+1)
	hostile, quiet := server.Client{Host: "hostile"}, server.Client{Host: "quiet"}
	for _, held := range []struct {
		client server.Client
		b      batch.Batch
	}{{hostile, bomb}, {hostile, ordinary}, {hostile, ordinary}, {server.Client{}, ordinary}, {server.Client{}, ordinary}} {
		if err := keep(new(slots.For(t.Context(), held.client)), held.b); err != nil {
			t.Fatal(err)
		}
	}
	ctx, leave := context.WithCancel(t.Context())
	results := make(chan error)
	for size, b := range map[size]batch.Batch{small: ordinary, large: bomb} {
		c := map[bool]server.Client{true: hostile, false: {Host: "other"}}[size == small]
		go func() { results <- keep(new(slots.For(ctx, c)), b) }()
		for waiting := 0; waiting == 0; runtime.Gosched() {
			_, waiting = slots.semaphores[size].Usage()
		}
	}
	s := slots.For(t.Context(), quiet)
	if err := s.ForEach(ordinary, func(*batch.Record) error { return nil }); err != nil {
		t.Fatal(err)
	}
	leave()
	for range 2 {
		if err := <-results; !errors.Is(err, context.Canceled) {
			t.Errorf("a wait of a client that has gone ended with %v", err)
		}
	}
}

func TestASlotIsReleasedAndItsTimeReported(t *testing.T) {
	var reported time.Duration
	slots := New(1<<30, 2, func(_ server.Client, before, after time.Duration) { reported += after - before })
	s := slots.For(t.Context(), server.Client{Host: "h"})
	for _, valueBytes := range []int{1, SmallBytes + 1, 1} {
		if err := keep(&s, compressed(t, valueBytes)); err != nil {
			t.Fatal(err)
		}
	}
	s.Release()
	for _, semaphore := range slots.semaphores[small:] {
		if taken, _ := semaphore.Usage(); taken != 0 {
			t.Errorf("%d slots are still taken", taken)
		}
	}
	if reported == 0 || reported != s.Busy() || s.Bytes() < SmallBytes {
		t.Errorf("reported %v of %v for %d bytes", reported, s.Busy(), s.Bytes())
	}
}

func TestAnOrdinaryBatchAllocatesNothing(t *testing.T) {
	s, b := New(0, 2, nil).For(t.Context(), server.Client{Host: "h"}), compressed(t, 1)
	calls := 0
	if n := testing.AllocsPerRun(100, func() { _ = s.Do(b, func(int) error { calls++; return nil }) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
