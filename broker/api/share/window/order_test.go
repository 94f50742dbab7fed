package window

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

// orderedQueue is a Set on a log whose records are described by functions.
type orderedQueue struct {
	*Set
	t    testing.TB
	end  int64
	key  func(offset int64) Key
	kind Kind
	in   Range
	read int64 // records
	acks []Ack
}

const recordsPerRead = 256

func newOrderedQueue(t testing.TB, end int64, key func(int64) Key) *orderedQueue {
	q := &orderedQueue{Set: NewSet(0), t: t, end: end, key: key}
	q.Configure(Limits{MaxUnfinished: 2000, DeliveryLimit: 5, LockDuration: time.Hour, Ordered: true}, false)
	q.accept(1, nil) // a new set is stored before it delivers
	return q
}

func (q *orderedQueue) fetch(owner Owner, n int64) []Delivery {
	req, r := Request{Owner: owner, MaxRecords: n, Exact: true}, q.Begin(q.end)
	for offset, ok := r.Next(); ok && !req.Done(); offset, ok = r.Next() {
		r.Offer(&req, q.readAt(offset), time.Unix(0, 0))
	}
	r.End()
	return r.Deliveries
}

func (q *orderedQueue) readAt(offset int64) Range {
	last := min(offset+recordsPerRead, q.end) - 1
	q.in = Range{offset, last, append(q.in.Records[:0], Records{offset, last, 0, q.kind}), q.in.Keys[:0]}
	for o := offset; o <= last; o++ {
		q.in.Keys = append(q.in.Keys, q.key(o))
	}
	q.read += last - offset + 1
	return q.in
}

// accept accepts the deliveries and stores that. It returns the number of records.
func (q *orderedQueue) accept(owner Owner, deliveries []Delivery) (n int64) {
	q.acks = q.acks[:0]
	for _, d := range deliveries {
		q.acks, n = append(q.acks, Ack{d.First, d.Last, Accept}), n+d.Last-d.First+1
	}
	if err := q.Acknowledge(owner, q.acks, time.Unix(0, 0)); err != nil {
		q.t.Fatal(err)
	}
	q.TakeUpdates()
	q.Written()
	return n
}

// acceptAll works until nothing is delivered, and returns the number of records.
func (q *orderedQueue) acceptAll() (total int64) {
	for n := int64(1); n > 0; total += n {
		n = q.accept(2, q.fetch(2, 500))
	}
	return total
}

const stuck Key = math.MaxUint64

// stuckEvery gives every nth record the key stuck, and each of the others a key of its own.
func stuckEvery(n int64) func(int64) Key {
	return func(offset int64) Key {
		if offset%n == 0 {
			return stuck
		}
		return Key(offset)
	}
}

func TestBlockedRecordsHaveALimitOfTheirOwn(t *testing.T) {
	q := newOrderedQueue(t, 4*MaxOrdered, stuckEvery(2))
	held := q.fetch(1, 1)
	if others := q.acceptAll(); others < MaxOrdered-1 || !q.Stalled() || len(q.Single().runs) > MaxOrdered {
		t.Fatalf("%d records got past a stuck key, in %d runs; stalled: %v", others, len(q.Single().runs), q.Stalled())
	}
	if _, ok := q.Next(q.end); ok {
		t.Error("a fetch would read although it can get nothing")
	}
	if q.Bytes() > MaxOrdered*orderedBytes {
		t.Errorf("the set takes %d bytes", q.Bytes())
	}
	q.accept(1, held)
	if next := q.fetch(1, 1); len(next) != 1 || next[0].First != 2 {
		t.Errorf("after the stuck record came %v", next)
	}
}

func TestLittleMemoryLowersTheLimitOfBlockedRecords(t *testing.T) {
	const bytes = 100 << 10
	q := newOrderedQueue(t, MaxOrdered, stuckEvery(2))
	q.LimitBytes(bytes)
	q.fetch(1, 1)
	q.acceptAll()
	if q.Bytes() > bytes || !q.Stalled() {
		t.Errorf("the set takes %d bytes; stalled: %v", q.Bytes(), q.Stalled())
	}
}

func TestNeighborsWithOneKeyTakeNoMemory(t *testing.T) {
	const burst = 10 * MaxOrdered
	q := newOrderedQueue(t, burst+1, func(offset int64) Key { return Key(1 + offset/burst) })
	if got := q.fetch(1, 10); len(got) != 2 || got[1].First != burst || q.Count(Blocked) != burst-1 || q.Bytes() > 2048 {
		t.Errorf("got %v, with %d blocked records in %d bytes", got, q.Count(Blocked), q.Bytes())
	}
}

func TestFreedRecordIsReadWithoutThoseInBetween(t *testing.T) {
	q := newOrderedQueue(t, 100_000, stuckEvery(40_000))
	held := q.fetch(1, 1)
	q.acceptAll()
	if state, _, _ := q.Lookup(80_000, 0); state != Blocked || q.Blocker(80_000) != 0 {
		t.Fatalf("the last record of the key has the state %d", state)
	}
	q.accept(1, held)
	q.read = 0
	if n := q.acceptAll(); n != 2 || q.read > 2*recordsPerRead {
		t.Errorf("%d records were read to deliver %d", q.read, n)
	}
}

func TestBlockedRecordsExpireTogether(t *testing.T) {
	for name, key := range map[string]func(int64) Key{
		"neighbors": func(int64) Key { return 1 }, "alternating": func(offset int64) Key { return Key(1 + offset%2) },
	} {
		q := newOrderedQueue(t, 10_000, key)
		held := q.fetch(1, 10)
		q.kind = PastTTL
		q.accept(1, held)
		for writes := 0; q.Start() < q.end; writes++ {
			if q.accept(1, q.fetch(1, 10)) > 0 || writes > int(q.end/recordsPerRead)+1 {
				t.Fatalf("%s: the start offset is %d after %d writes", name, q.Start(), writes)
			}
		}
	}
}

func TestSweepGetsPastARestoredRecordWhoseKeyIsUnknown(t *testing.T) {
	q := newOrderedQueue(t, 1000, stuckEvery(2))
	q.Set, q.kind = RestoreSet([]Update{{Ranges: []Stored{{State: Archiving}}}}), PastTTL
	q.Configure(Limits{MaxUnfinished: 2000, Ordered: true}, false)
	r := q.Begin(q.end)
	for offset, ok := r.NextToSweep(0); ok; offset, ok = r.NextToSweep(q.in.Last + 1) {
		r.Sweep(q.readAt(offset), time.Unix(0, 0))
	}
	if r.Expired != q.end-1 {
		t.Errorf("%d records have expired", r.Expired)
	}
}

// BenchmarkOrder has 16 workers on 10,000 random keys. An operation is one record.
func BenchmarkOrder(b *testing.B) {
	const workers, keyCount = 16, 10_000
	rng, keys := rand.New(rand.NewPCG(1, 2)), make([]Key, 1<<20)
	for i := range keys {
		keys[i] = Key(1 + rng.IntN(keyCount))
	}
	for _, name := range []string{"unordered", "ordered", "one key stuck"} {
		b.Run(name, func(b *testing.B) {
			q := newOrderedQueue(b, math.MaxInt64/2, func(offset int64) Key { return keys[offset%int64(len(keys))] })
			q.Configure(Limits{MaxUnfinished: 2000, DeliveryLimit: 5, Ordered: name != "unordered"}, false)
			if name == "one key stuck" {
				q.fetch(workers+1, 1)
			}
			var held [workers][]Delivery
			b.ReportAllocs()
			for i, done := 0, int64(0); done < int64(b.N) && !q.Stalled(); i = (i + 1) % workers {
				done += q.accept(Owner(1+i), held[i])
				held[i] = q.fetch(Owner(1+i), 2000/workers)
			}
			if q.Stalled() {
				b.Fatal("the stuck key has reached the limit; use a shorter -benchtime")
			}
		})
	}
}
