package coordinator

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"millrace/segment/batch"
)

// DefaultMaxBatchBytes bounds the uncompressed records of one batch. It is max.message.bytes of the internal topics,
// less room for the batch header.
const DefaultMaxBatchBytes = 1 << 20

// keepBufferBytes is the largest batch buffer that an idle Writer keeps.
const keepBufferBytes = 64 << 10

// Writer appends the records of one coordinator to its partition, using group commit. One batch is in flight at a time,
// and records appended meanwhile go into the next batch. The number of flushes therefore depends on the speed of the
// disk and not on the number of requests.
//
// Any goroutine may call the methods of a Writer. They never block.
type Writer struct {
	part     Partition
	now      func() time.Time
	maxBytes int

	mu     sync.Mutex
	queue  []*write // oldest first; the first may be partly written
	busy   bool     // a batch is in flight, or callbacks are running
	closed error    // if not nil, the error for all further appends

	// These fields are owned by the goroutine that set busy.
	builder *batch.Builder
	buf     []byte
	records []Record
	taken   []*write
}

// write holds the records of one Append. They go into one batch unless they are too large for it.
type write struct {
	records []Record // not yet handed to the log
	err     error    // error of the first batch that failed
	done    func(error)
	noOp    *Record // for Confirm: the record to write if the batch has no other
	partly  bool    // an earlier batch of this write was committed
}

// NewWriter returns a Writer for part. now supplies the record timestamps.
func NewWriter(part Partition, now func() time.Time) *Writer {
	return &Writer{part: part, now: now, maxBytes: DefaultMaxBatchBytes, builder: batch.NewBuilder()}
}

// Append queues records in order, and Flush submits them. Append can therefore be called under a lock that done takes.
//
// done is called once, when the last record is written or a batch with some of the records has failed. Callbacks run
// one at a time in log order, without the Writer's lock, and must not block. The Writer retains records until then.
func (w *Writer) Append(records []Record, done func(error)) {
	w.mu.Lock()
	w.queue = append(w.queue, &write{records: records, done: done})
	w.mu.Unlock()
}

// Confirm is like an Append without records, but succeeds only if a batch that is submitted after the call is
// committed. It shares that batch with other writes if there are any, and otherwise writes noOp.
func (w *Writer) Confirm(noOp Record, done func(error)) {
	w.mu.Lock()
	w.queue = append(w.queue, &write{noOp: &noOp, done: done})
	w.mu.Unlock()
}

// Flush submits the queued records, at once or after the batch in flight. The caller must not hold a lock that a
// callback takes.
func (w *Writer) Flush() {
	w.mu.Lock()
	start := !w.busy && len(w.queue) > 0
	w.busy = w.busy || start
	w.mu.Unlock()
	if start {
		w.next()
	}
}

// Close fails all appends that have not been submitted, and all later ones, with err. A batch in flight completes
// normally.
func (w *Writer) Close(err error) {
	w.mu.Lock()
	w.closed = err
	w.mu.Unlock()
}

// next submits the next batch. The caller must have set busy.
func (w *Writer) next() {
	for {
		w.mu.Lock()
		if w.closed != nil {
			failed, err := w.queue, w.closed
			w.queue, w.busy = nil, false
			w.mu.Unlock()
			fail(failed, err)
			return
		}
		if len(w.queue) == 0 {
			w.busy = false
			if cap(w.buf) > keepBufferBytes {
				w.buf, w.builder = nil, batch.NewBuilder()
			}
			w.mu.Unlock()
			return
		}
		w.take()
		w.mu.Unlock()
		for _, x := range w.taken {
			if x.noOp != nil && len(w.records) == 0 {
				w.records = append(w.records, *x.noOp)
			}
		}
		if len(w.records) == 0 { // appends without records only keep their place in the order
			w.finish(nil)
			continue
		}
		if b, err := w.build(); err != nil {
			w.finish(err)
		} else {
			w.submit(b)
			return
		}
	}
}

// build builds a batch from the records that take has collected.
func (w *Writer) build() (batch.Batch, error) {
	w.builder.Reset()
	w.builder.LeaderEpoch = w.part.LeaderEpoch()
	now := w.now().UnixMilli()
	for _, r := range w.records {
		w.builder.Add(now, r.Key, r.Value)
	}
	b, err := w.builder.Build(w.buf[:0])
	if err != nil {
		return nil, fmt.Errorf("append %d records: %w", len(w.records), err)
	}
	w.buf = b
	return b, nil
}

// submit hands a batch to the log. Its callbacks run before the next batch is submitted, because that batch may
// complete on another goroutine and state must change in log order.
func (w *Writer) submit(b batch.Batch) {
	w.part.Append(b, func(_ int64, err error) {
		w.finish(err)
		w.next()
	})
}

func fail(all []*write, err error) {
	for _, x := range all {
		if x.err == nil { // otherwise done was called when its batch failed
			x.done(err)
		}
	}
}

// take moves records from the queue into the next batch, up to maxBytes. A record larger than maxBytes gets a batch of
// its own. The caller must hold mu.
func (w *Writer) take() {
	size := 0
	for len(w.queue) > 0 {
		x := w.queue[0]
		if x.err != nil { // an earlier batch of this write failed, so drop the rest
			w.queue = w.queue[1:]
			continue
		}
		n := fits(x.records, w.maxBytes-size)
		if n < len(x.records) && len(w.records) > 0 {
			return // start this write in a new batch
		}
		if n == 0 && len(x.records) > 0 {
			n = 1
		}
		for _, r := range x.records[:n] {
			size += r.maxSize()
		}
		w.records = append(w.records, x.records[:n]...)
		w.taken = append(w.taken, x)
		x.records = x.records[n:]
		if len(x.records) > 0 {
			return
		}
		w.queue[0] = nil
		w.queue = w.queue[1:]
	}
	w.queue = nil
}

// fits returns how many leading records fit in room bytes.
func fits(records []Record, room int) int {
	for i, r := range records {
		room -= r.maxSize()
		if room < 0 {
			return i
		}
	}
	return len(records)
}

// finish reports the result of the batch in flight to its appends. An append that continues in the next batch is not
// reported until then, unless this batch failed.
//
// An unknown outcome closes the Writer: later writes were derived from a state that may differ from the log.
func (w *Writer) finish(err error) {
	for i, x := range w.taken {
		x.err = err
		if err != nil && x.partly {
			x.err = fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
		}
		x.partly = true
		if errors.Is(x.err, ErrOutcomeUnknown) {
			w.Close(ErrorCode(x.err))
		}
		if len(x.records) == 0 || x.err != nil {
			x.done(x.err)
		}
		w.taken[i] = nil
	}
	w.taken = w.taken[:0]
	clear(w.records)
	w.records = w.records[:0]
}
