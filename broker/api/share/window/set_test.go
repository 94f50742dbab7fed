package window

import (
	"slices"
	"testing"
	"time"

	"millrace/broker/api/share/outcome"
)

// testQueue is a Set over a log that a function describes.
type testQueue struct {
	*Set
	t     testing.TB
	level func(offset int64) int8 // negative: hidden
	end   int64
	read  int64 // the number of offsets that were read
	in    Range
}

func newTestQueue(t testing.TB, end int64, level func(int64) int8) *testQueue {
	q := &testQueue{Set: NewSet(0), t: t, level: level, end: end}
	q.Configure(testLimits, true)
	return q
}

// fetch acquires up to 500 records, reading 250 offsets at a time.
func (q *testQueue) fetch() Round {
	req, r := &Request{Owner: 1, MaxRecords: 500, Exact: true}, q.Begin(q.end)
	for !req.Done() {
		offset, ok := r.Next()
		if !ok {
			break
		}
		q.in = Range{First: offset, Last: min(offset+250, q.end) - 1, Records: q.in.Records[:0]}
		for o := offset; o <= q.in.Last; o, q.read = o+1, q.read+1 {
			if level := q.level(o); level >= 0 {
				q.in.Records = append(q.in.Records, Records{First: o, Last: o, Level: level})
			}
		}
		r.Offer(req, q.in, time.Time{})
	}
	r.End()
	return r
}

// answer acknowledges the deliveries of r, and returns their number.
func (q *testQueue) answer(r Round, t AckType) (n int64) {
	var acks []Ack
	for _, d := range r.Deliveries {
		acks, n = append(acks, Ack{d.First, d.Last, t}), n+d.Last-d.First+1
	}
	if err := q.Acknowledge(1, acks, time.Time{}); err != nil {
		q.t.Fatal(err)
	}
	return n
}

func TestNewRecordOvertakesABacklogThatIsReadOnce(t *testing.T) {
	const backlog = 2_000_000
	q := newTestQueue(t, backlog, func(o int64) int8 {
		switch {
		case o == backlog:
			return 9
		case o%300_000 < 8:
			return int8(1 + o%300_000)
		}
		return 0
	})
	for q.Start() == 0 || q.windows[0].end < 1000 {
		q.answer(q.fetch(), Accept)
	}
	if q.read > backlog*11/10 {
		t.Errorf("%d offsets were read to serve nine levels", q.read)
	}
	q.end, q.read = backlog+1, 0
	if got := q.fetch().Deliveries; !slices.Equal(got, []Delivery{{backlog, backlog, 1}}) || q.read != 1 {
		t.Errorf("got %v after reading %d offsets", got, q.read)
	}
	for level, u := range q.TakeUpdates() {
		if len(u.Ranges) > 0 {
			t.Errorf("level %d stores %+v", level, u)
		}
	}
}

func TestSummaryStaysSmallAndNeverHidesALevel(t *testing.T) {
	var s summary
	const ranges = 100_000
	for i := range int64(ranges) {
		s.add(10*i, 10*i+9, 1<<(i%2)|levelSet(i%25_000/24_999)<<9)
		if len(s.entries) > maxSummaryEntries {
			t.Fatalf("%d entries", len(s.entries))
		}
	}
	candidates := 0
	for i := range int64(ranges) {
		urgent := s.next(9, 10*i) == 10*i
		if s.next(int(i%2), 10*i) != 10*i || i%25_000 == 24_999 && !urgent {
			t.Fatalf("a level at offset %d is passed over", 10*i)
		}
		if urgent {
			candidates++
		}
	}
	if candidates > ranges/20 {
		t.Errorf("level 9 has 4 ranges and must read %d", candidates)
	}
}

func TestTrickleOfUrgentRecordsDoesNotStarveTheOthers(t *testing.T) {
	const backlog = 100_000
	q := newTestQueue(t, backlog, func(o int64) int8 { return int8(o / backlog * 9) })
	for i := range 3 * mixingScore {
		q.end++
		r := q.fetch()
		urgent, want := r.Deliveries[len(r.Deliveries)-1].Last == q.end-1, int64(1)
		if i > mixingScore {
			want = 500
		}
		if n := q.answer(r, Accept); n != want || !urgent {
			t.Fatalf("fetch %d got %v", i, r.Deliveries)
		}
	}
}

func TestRecordsInBackoffHaveALimitOfTheirOwn(t *testing.T) {
	q := newTestQueue(t, 1_000_000, func(int64) int8 { return 0 })
	limits := testLimits
	limits.Backoff = Backoff{Initial: time.Second, Max: time.Second, Multiplier: 1}
	q.Configure(limits, true)
	for q.answer(q.fetch(), Release) > 0 {
	}
	if n := q.Count(BackingOff); n != MaxBackingOff {
		t.Fatalf("%d records are in back-off", n)
	}
	q.level, q.end = func(o int64) int8 { return int8(o / 1_000_000) }, q.end+1
	if n := q.answer(q.fetch(), Accept); n != 1 {
		t.Errorf("got %d records of a higher level", n)
	}
	q.Expire(time.Time{}.Add(time.Second))
	if got := q.fetch().Deliveries; !slices.Equal(got, []Delivery{{0, 499, 2}}) {
		t.Errorf("got %v after the back-off", got)
	}
}

func TestHiddenRangeBehindAHeldRecordIsStoredAsOneRange(t *testing.T) {
	q := newTestQueue(t, 1_000_000, func(o int64) int8 { return int8(-min(o, 1)) })
	q.Configure(testLimits, false)
	q.TakeUpdates()
	q.Single()
	q.fetch()
	q.fetch()
	want := []Stored{{First: 1, Last: q.end - 1, State: Archived, Deliveries: finishedDeliveries}}
	if u := q.TakeUpdates(); len(u) != 1 || u[0].Start != 0 || !slices.Equal(u[0].Ranges, want) {
		t.Errorf("stored %+v", u)
	}
}

// One operation is one record of a backlog in which the ten levels alternate.
func BenchmarkMixedLevels(b *testing.B) {
	q := newTestQueue(b, int64(b.N), func(o int64) int8 { return int8(o % Levels) })
	b.ReportAllocs()
	for q.answer(q.fetch(), Accept) > 0 {
		q.TakeUpdates()
	}
}

// A failover forgets the first delivery of offsets 0 and 1. They are then inside the window, and count as never delivered.
func TestAFilteredRecordInsideTheWindowIsNotTakenForAccepted(t *testing.T) {
	s := RestoreSet([]Update{{Ranges: []Stored{{First: 2, Last: 2, State: Archived}}}})
	s.Configure(testLimits, false)
	r := s.Begin(4)
	r.Sweep(Range{First: 0, Last: 3, Records: []Records{{First: 0, Last: 3, Kind: Filtered}}}, time.Time{})
	noted := s.TakeOutcomes()
	for offset, want := range []outcome.Outcome{outcome.Filtered, outcome.Filtered, outcome.Accepted, outcome.Filtered} {
		if got, _ := noted.Lookup(int64(offset)); got.Outcome != want {
			t.Errorf("offset %d is %v, want %v", offset, got.Outcome, want)
		}
	}
	if r.Filtered != 3 {
		t.Errorf("%d records count as filtered, want 3", r.Filtered)
	}
}

func TestAFilteredRecordIsStoredAsFinishedWithItsOutcome(t *testing.T) {
	s := NewSet(0)
	s.Configure(testLimits, false)
	r := s.Begin(3)
	r.Next()
	in := Range{First: 0, Last: 2, Records: []Records{{First: 0, Last: 0}, {First: 1, Last: 1, Kind: Filtered}, {First: 2, Last: 2}}}
	r.Offer(&Request{Owner: 1, MaxRecords: 10, Exact: true}, in, time.Time{})
	r.End()
	restored := RestoreSet(s.TakeUpdates())
	for offset, want := range []State{Available, Archived, Available} {
		if got, _, _ := restored.Lookup(int64(offset), 0); got != want {
			t.Errorf("after a failover, offset %d is %v, want %v", offset, got, want)
		}
	}
}
