package window

import (
	"slices"
	"testing"
	"time"

	"millrace/net/runtest"
)

var testLimits = Limits{MaxUnfinished: 2000, DeliveryLimit: 5, LockDuration: time.Minute}

// cycle acquires and accepts the next batch of 500 records.
func cycle(t testing.TB, w *Window, dst []Delivery) {
	first, _ := w.Next(0)
	got := w.Acquire(dst, &Request{Owner: 2, MaxRecords: 500}, first, first+499, time.Time{})
	if len(got) != 1 {
		t.Fatalf("got %v at offset %d", got, first)
	}
	if err := (&Set{windows: []*Window{w}}).Acknowledge(2, []Ack{{got[0].First, got[0].Last, Accept}}, time.Time{}); err != nil {
		t.Fatal(err)
	}
}

func TestRecordsBehindAHeldRecordTakeNoMemory(t *testing.T) {
	w := New(0)
	w.Limits = testLimits
	w.Acquire(nil, &Request{Owner: 1, MaxRecords: 1, Exact: true}, 0, 0, time.Time{})
	dst := make([]Delivery, 0, 1)
	if n := testing.AllocsPerRun(1000, func() { cycle(t, w, dst) }); n != 0 {
		t.Errorf("%v allocations for each batch", n)
	}
	if u := w.TakeUpdate(); u.Start != 0 || len(u.Ranges) != 1 || u.Ranges[0].Last != 1001*500 || len(w.runs) != 1 {
		t.Errorf("update %+v, runs %+v", u, w.runs)
	}
}

// The consumer has always fetched once more when it begins to process a response, and crashes on one record.
func TestOnlyTheRecordThatCrashesItsConsumerIsGivenUp(t *testing.T) {
	for poison := range int64(100) {
		w := New(0)
		w.Limits = testLimits
		w.Limits.DeadLetters = true
		fetch := func() []Delivery { return w.Acquire(nil, &Request{Owner: 1, MaxRecords: 500}, 0, 99, time.Time{}) }
		for current := fetch(); len(current) > 0; {
			next, d := fetch(), current[0]
			if d.First <= poison && poison <= d.Last {
				w.ReleaseAll(1, time.Time{})
				next = nil
			} else if err := (&Set{windows: []*Window{w}}).Acknowledge(1, []Ack{{d.First, d.Last, Accept}}, time.Time{}); err != nil {
				t.Fatal(err)
			}
			if current = next; len(current) == 0 {
				current = fetch()
			}
		}
		if w.Start() != poison || w.Count(Archiving) != 1 || w.unfinished() != 1 {
			t.Fatalf("with a crash at offset %d, these remain: %+v", poison, w.runs)
		}
	}
}

func TestLocksAreBoundedWhateverTheSizeOfABatch(t *testing.T) {
	const records, most = 300_000, 12_000
	for name, w := range map[string]*Window{
		"new":      New(0),
		"restored": Restore(0, []Stored{{First: 0, Last: records - 1, Deliveries: 1}}),
	} {
		w.Limits = testLimits
		for next := int64(0); next < records; next += most {
			got := w.Acquire(nil, &Request{Owner: 1, MaxRecords: 1}, 0, records-1, time.Time{})
			if len(got) != 1 || got[0].First != next || got[0].Last != next+most-1 {
				t.Fatalf("%s: got %v, want %d records from offset %d", name, got, most, next)
			}
			if offset, ok := w.Next(0); ok {
				t.Fatalf("%s: offset %d is offered beyond the limit", name, offset)
			}
			if err := (&Set{windows: []*Window{w}}).Acknowledge(1, []Ack{{next, got[0].Last, Accept}}, time.Time{}); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// The window is far larger than any config allows, so that quadratic work would take many minutes.
func TestWorkInAFragmentedWindowIsLinear(t *testing.T) {
	runtest.SkipIfShort(t)
	const records = 600_000
	w := New(0)
	w.Limits = testLimits
	w.Limits.MaxUnfinished, w.Limits.Renewable = records, true
	w.Acquire(nil, &Request{Owner: 1, MaxRecords: records}, 0, records-1, time.Time{})
	for _, first := range []int64{records / 2, 0} {
		var acks []Ack
		for offset := first; offset < first+records/2; offset += 2 {
			acks = append(acks, Ack{offset, offset, Release})
		}
		if err := (&Set{windows: []*Window{w}}).Acknowledge(1, acks, time.Time{}); err != nil {
			t.Fatal(err)
		}
	}
	if got := w.Acquire(nil, &Request{Owner: 2, MaxRecords: records}, 0, records-1, time.Time{}); len(got) != records/2 {
		t.Errorf("got %d ranges", len(got))
	}
}

func TestRedeliveriesHalveInSizeWhateverTheBatchSize(t *testing.T) {
	for limit, want := range map[int16][]int64{5: {100, 100, 100, 50, 1}, 10: {100, 100, 100, 100, 100, 50, 25, 12, 6, 1}} {
		for _, batchRecords := range []int64{1, 10, 100} {
			for _, markers := range []int64{0, 1} { // the offsets between two batches
				w := New(0)
				w.Limits = testLimits
				w.Limits.DeliveryLimit = limit
				var got []int64
				for range want {
					req := &Request{Owner: 1, MaxRecords: 500}
					for i := range 100 / batchRecords {
						first := i * (batchRecords + markers)
						w.Skip(first-min(markers, first), first-1)
						w.Acquire(nil, req, first, first+batchRecords-1, time.Time{})
					}
					got = append(got, req.Records)
					w.ReleaseAll(1, time.Time{})
				}
				if !slices.Equal(got, want) {
					t.Errorf("batches of %d records with %d markers: the fetches got %v, want %v", batchRecords, markers, got, want)
				}
			}
		}
	}
}
