package coordinator

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"millrace/segment/batch"
)

// log is a Partition whose appends complete when the test says.
type log struct {
	mu      sync.Mutex
	batches []batch.Batch
	waiting []func()
	err     error
}

func (l *log) LeaderEpoch() int32 { return 4 }

func (l *log) CheckLeader() error { return nil }

func (l *log) AwaitCommitted(done func(error)) { done(nil) }

func (l *log) Append(b batch.Batch, done func(int64, error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b = slices.Clone(b)
	err := l.err
	l.waiting = append(l.waiting, func() {
		if err == nil {
			l.batches = append(l.batches, b)
		}
		done(int64(len(l.batches)), err)
	})
}

func (l *log) AppendMarker(b batch.Batch, _ bool, done func(int64, error)) { l.Append(b, done) }

func (l *log) ReadAll(f func(batch.Batch) error) error {
	for _, b := range l.batches {
		if err := f(b); err != nil {
			return err
		}
	}
	return nil
}

// complete finishes appends until none are left.
func (l *log) complete() {
	for {
		l.mu.Lock()
		w := l.waiting
		l.waiting = nil
		l.mu.Unlock()
		if len(w) == 0 {
			return
		}
		for _, f := range w {
			f()
		}
	}
}

func now() time.Time { return time.UnixMilli(1_700_000_000_000) }

func records(n, size int) []Record {
	out := make([]Record, n)
	for i := range out {
		out[i] = Record{Key: []byte(fmt.Sprint("key", i)), Value: bytes.Repeat([]byte{'x'}, size)}
	}
	return out
}

func TestAppendsThatWaitBecomeOneBatch(t *testing.T) {
	l := &log{}
	w := NewWriter(l, now)
	var order []int
	for i := range 10 {
		w.Append(records(2, 10), func(err error) {
			if err != nil {
				t.Error(err)
			}
			order = append(order, i)
		})
		w.Flush()
	}
	w.Append(nil, func(error) { order = append(order, 10) })
	w.Flush()
	l.complete()
	if !slices.Equal(order, []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10}) {
		t.Fatalf("callbacks in order %v", order)
	}
	if len(l.batches) != 2 || l.batches[0].Count() != 2 || l.batches[1].Count() != 18 {
		t.Fatalf("%d batches", len(l.batches))
	}
	if b := l.batches[1]; b.LeaderEpoch() != 4 || b.BaseTimestamp() != now().UnixMilli() || b.HasProducer() {
		t.Fatalf("header of %v", b[:batch.HeaderSize])
	}
}

// Closed by an upper bound of the bytes, never by an estimate.
func TestBatchesStayBelowTheBound(t *testing.T) {
	l := &log{}
	w := NewWriter(l, now)
	done := 0
	for range 500 {
		w.Append(records(3, 5000), func(err error) {
			if err != nil {
				t.Error(err)
			}
			done++
		})
	}
	w.Flush()
	l.complete()
	total := 0
	for _, b := range l.batches {
		if b.Size() > DefaultMaxBatchBytes+batch.HeaderSize {
			t.Errorf("batch of %d bytes", b.Size())
		}
		if b.Count()%3 != 0 {
			t.Errorf("an append that fits was split: %d records", b.Count())
		}
		total += int(b.Count())
	}
	if done != 500 || total != 1500 || len(l.batches) > 9 {
		t.Fatalf("%d done, %d records in %d batches", done, total, len(l.batches))
	}
}

// Larger than any bound, a record travels alone; larger than a batch, an
// append is cut.
func TestLargeRecordsAndAppends(t *testing.T) {
	l := &log{}
	w := NewWriter(l, now)
	var order []string
	note := func(s string) func(error) {
		return func(err error) {
			if err != nil {
				t.Error(err)
			}
			order = append(order, s)
		}
	}
	w.Append(records(1, 10), note("small"))
	w.Append(records(1, 5<<20), note("huge"))
	w.Append(records(3000, 1000), note("many"))
	w.Append(records(1, 10), note("last"))
	w.Flush()
	l.complete()
	if fmt.Sprint(order) != "[small huge many last]" {
		t.Fatalf("order %v", order)
	}
	n := 0
	if _, err := Load(l, func(key, value []byte) error { n++; return nil }); err != nil || n != 3003 {
		t.Fatalf("loaded %d records, error %v", n, err)
	}
}

func TestFailedBatchFailsItsAppendsAlone(t *testing.T) {
	l := &log{err: errors.New("disk")}
	w := NewWriter(l, now)
	var got []error
	note := func(err error) { got = append(got, err) }
	w.Append(records(3000, 1000), note) // cut: the rest must not be written
	w.Flush()
	l.err = nil
	w.Append(records(1, 1), note)
	l.complete()
	if len(got) != 2 || got[0] == nil || got[1] != nil {
		t.Fatalf("errors %v", got)
	}
	if len(l.batches) != 1 || l.batches[0].Count() != 1 {
		t.Fatalf("%d batches", len(l.batches))
	}
}

func TestClosedWriterFailsAppendsThatAreNotInFlight(t *testing.T) {
	l := &log{}
	w := NewWriter(l, now)
	gone := errors.New("gone")
	var got []error
	for range 3 {
		w.Append(records(1, 1), func(err error) { got = append(got, err) })
		w.Flush()
	}
	w.Close(gone)
	l.complete()
	w.Append(records(1, 1), func(err error) { got = append(got, err) })
	w.Flush()
	if fmt.Sprint(got) != "[<nil> gone gone gone]" {
		t.Fatalf("errors %v", got)
	}
}

func TestConcurrentAppendsKeepTheirOrder(t *testing.T) {
	l := &log{}
	w := NewWriter(l, now)
	var mu sync.Mutex
	var queued, called []int
	var wg sync.WaitGroup
	for g := range 8 {
		wg.Go(func() {
			for i := range 200 {
				id := g*1000 + i
				mu.Lock()
				queued = append(queued, id)
				w.Append(records(1, 1), func(error) { called = append(called, id) })
				mu.Unlock()
				w.Flush()
			}
		})
	}
	stop := make(chan struct{})
	var disk sync.WaitGroup
	disk.Go(func() {
		for {
			l.complete()
			select {
			case <-stop:
				return
			default:
			}
		}
	})
	wg.Wait()
	close(stop)
	disk.Wait()
	l.complete()
	if !slices.Equal(queued, called) {
		t.Fatalf("%d queued, %d called, or in another order", len(queued), len(called))
	}
}

func BenchmarkWriter(b *testing.B) {
	l := &log{}
	w := NewWriter(l, now)
	r := records(1, 60)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		w.Append(r, func(error) {})
		if i%64 == 0 {
			w.Flush()
			l.complete()
			l.batches = nil
		}
	}
}

// The log has the first half of the write, which the coordinator has not applied.
func TestWriteThatFailsHalfwayHasAnUnknownOutcomeAndEndsTheWriter(t *testing.T) {
	l := &log{}
	w := NewWriter(l, now)
	var split, next error
	w.Append(records(2, DefaultMaxBatchBytes*2/3), func(err error) { split = err })
	w.Flush()
	l.err = errors.New("refused")
	l.complete()
	l.err = nil
	w.Append(records(1, 1), func(err error) { next = err })
	w.Flush()
	l.complete()
	if !errors.Is(split, ErrOutcomeUnknown) || next == nil || len(l.batches) != 1 {
		t.Errorf("errors %v and %v, %d batches", split, next, len(l.batches))
	}
}

func TestTransactionsThatWaitAreSubmittedTogether(t *testing.T) {
	l := &log{}
	w := NewWriter(l, now)
	var results []error
	done := func(i int) func(error) {
		return func(err error) {
			if i != len(results) {
				t.Errorf("callback %d ran in position %d", i, len(results))
			}
			results = append(results, err)
		}
	}
	w.AppendTransactional(Producer{7, 1}, records(2, 10), done(0))
	w.AppendTransactional(Producer{8, 2}, records(1, 10), done(1))
	w.Append(records(1, 10), done(2))
	w.Append(records(2, 10), done(3))
	w.push(&write{marker: &Marker{Marker: batch.Marker{ProducerID: 7, ProducerEpoch: 1, Commit: true}}, done: done(4)})
	w.Flush()
	if len(l.waiting) != 4 {
		t.Fatalf("%d batches in flight, want 4", len(l.waiting))
	}
	slices.Reverse(l.waiting) // the results may arrive in any order
	l.complete()
	slices.Reverse(l.batches)
	var got []string
	for _, b := range l.batches {
		got = append(got, fmt.Sprint(b.ProducerID(), b.ProducerEpoch(), b.Count(), b.IsTransactional(), b.IsControl()))
	}
	if want := []string{"7 1 2 true false", "8 2 1 true false", "-1 -1 3 false false", "7 1 1 true true"}; !slices.Equal(got, want) {
		t.Errorf("batches %q, want %q", got, want)
	}
	if len(results) != 5 || errors.Join(results...) != nil {
		t.Errorf("results %v", results)
	}
}

// fencingLog refuses the batches of producer 7.
type fencingLog struct{ *log }

var errFenced = errors.New("fenced")

func (l fencingLog) Append(b batch.Batch, done func(int64, error)) {
	if b.ProducerID() == 7 {
		done(-1, errFenced)
		return
	}
	l.log.Append(b, done)
}

func TestRefusedTransactionDoesNotFailTheOtherWrites(t *testing.T) {
	l := &log{}
	w := NewWriter(fencingLog{l}, now)
	var results []error
	done := func(err error) { results = append(results, err) }
	w.AppendTransactional(Producer{8, 0}, records(1, 10), done)
	w.AppendTransactional(Producer{7, 0}, records(1, 10), done)
	w.Confirm(Record{Key: []byte("no-op")}, done)
	w.Flush()
	l.complete()
	if !slices.Equal(results, []error{nil, errFenced, nil}) || len(l.batches) != 2 {
		t.Errorf("results %v with %d batches", results, len(l.batches))
	}
}

// AppendTransactional is like Append for records that take effect only if the producer's transaction commits.
func (w *Writer) AppendTransactional(p Producer, records []Record, done func(error)) {
	w.push(&write{records: records, producer: &p, done: done})
}
