package coordinator

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/segment/batch"
)

// DefaultMaxBatchBytes bounds the uncompressed records of one round, and so of one batch. It is max.message.bytes of the
// internal topics, less room for the batch header.
const DefaultMaxBatchBytes = 1 << 20

// keepBufferBytes is the largest batch buffer that an idle Writer keeps.
const keepBufferBytes = 64 << 10

// Writer appends the records of one coordinator to its partition, using group commit. It submits batches in rounds: one
// round is in flight at a time, and whatever is appended meanwhile forms the next. The number of flushes therefore
// depends on the speed of the disk and not on the number of requests.
//
// Consecutive plain appends share a batch. A transactional append or a marker needs a batch of its own, because the
// producer is named in the batch header.
//
// Any goroutine may call the methods of a Writer. They never block.
type Writer struct {
	part     Partition
	now      func() time.Time
	maxBytes int

	mu     sync.Mutex
	queue  []*write // oldest first; the first may be partly written
	busy   bool     // a round is in flight, or callbacks are running
	closed error    // if not nil, the error for all further appends

	// These fields are owned by the goroutine that set busy.
	builder *batch.Builder
	buf     []byte // holds the batches of the round
	round   []roundBatch
	records []Record // of all batches of the round
	taken   []*write // likewise

	inFlight atomic.Int32 // batches of the round without a result, plus one until all are submitted
}

// Producer identifies the transaction that records belong to.
type Producer struct {
	ID    int64
	Epoch int16
}

// Marker ends a transaction.
type Marker struct {
	batch.Marker
	BumpsEpoch bool // see Partition.AppendMarker
}

// write holds the records of one append. They go into one batch unless they are too large for it.
type write struct {
	records  []Record  // not yet handed to the log
	producer *Producer // set for a transactional append
	marker   *Marker   // set for a marker, which has no records
	err      error     // error of the first batch that failed
	done     func(error)
	noOp     *Record // for Confirm: the record to write if the batch has no other
	partly   bool    // an earlier batch of this write was committed
}

func (x *write) isPlain() bool { return x.producer == nil && x.marker == nil }

// roundBatch is one batch of a round. Its records and writes are the next ones in Writer.records and Writer.taken.
type roundBatch struct {
	records, writes int
	err             error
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
	w.push(&write{records: records, done: done})
}

// Confirm is like an Append without records, but succeeds only if a batch that is submitted after the call is
// committed. It shares that batch with other writes if there are any, and otherwise writes noOp.
func (w *Writer) Confirm(noOp Record, done func(error)) {
	w.push(&write{noOp: &noOp, done: done})
}

func (w *Writer) push(x *write) {
	w.mu.Lock()
	w.queue = append(w.queue, x)
	w.mu.Unlock()
}

// Flush submits the queued records, at once or after the round in flight. The caller must not hold a lock that a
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

// Close fails all appends that have not been submitted, and all later ones, with err. A round in flight completes
// normally.
func (w *Writer) Close(err error) {
	w.mu.Lock()
	w.closed = err
	w.mu.Unlock()
}

// next submits the next round. The caller must have set busy.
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
		if w.submit() {
			return
		}
		w.finish()
	}
}

// submit hands the batches of the round to the log, and reports whether any is still in flight. If so, the last one to
// complete finishes the round. Its callbacks run before the next round is submitted, because that round may complete
// on another goroutine and state must change in log order.
func (w *Writer) submit() bool {
	w.inFlight.Store(1)
	w.buf = w.buf[:0]
	records, writes := w.records, w.taken
	for i := range w.round {
		rb := &w.round[i]
		marker := writes[0].marker
		var b batch.Batch
		b, rb.err = w.build(records[:rb.records], writes[:rb.writes])
		records, writes = records[rb.records:], writes[rb.writes:]
		if b == nil {
			continue
		}
		w.inFlight.Add(1)
		done := func(_ int64, err error) {
			rb.err = err
			if w.inFlight.Add(-1) == 0 {
				w.finish()
				w.next()
			}
		}
		if marker != nil {
			w.part.AppendMarker(b, marker.BumpsEpoch, done)
		} else {
			w.part.Append(b, done)
		}
	}
	return w.inFlight.Add(-1) > 0
}

// build builds one batch of the round. It returns nil for appends without records, which only keep their place in the
// order.
func (w *Writer) build(records []Record, writes []*write) (batch.Batch, error) {
	now := w.now().UnixMilli()
	if m := writes[0].marker; m != nil {
		return m.Batch(now), nil
	}
	for _, x := range writes {
		if x.noOp != nil && len(records) == 0 {
			records = []Record{*x.noOp}
		}
	}
	if len(records) == 0 {
		return nil, nil
	}
	w.builder.Reset()
	w.builder.LeaderEpoch = w.part.LeaderEpoch()
	p, sequence := Producer{batch.NoProducerID, batch.NoProducerEpoch}, batch.NoSequence
	if w.builder.Transactional = writes[0].producer != nil; w.builder.Transactional {
		p, sequence = *writes[0].producer, 0 // the log does not check it: a coordinator never retries a batch
	}
	w.builder.ProducerID, w.builder.ProducerEpoch, w.builder.BaseSequence = p.ID, p.Epoch, sequence
	for _, r := range records {
		w.builder.Add(now, r.Key, r.Value)
	}
	w.buf = slices.Grow(w.buf, w.builder.Size())
	b, err := w.builder.Build(w.buf)
	if err != nil {
		return nil, fmt.Errorf("append %d records: %w", len(records), err)
	}
	w.buf = w.buf[:len(w.buf)+len(b)]
	return b, nil
}

func fail(all []*write, err error) {
	for _, x := range all {
		if x.err == nil { // otherwise done was called when its batch failed
			x.done(err)
		}
	}
}

// take moves records from the queue into the next round, up to maxBytes. A record larger than maxBytes gets a round of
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
			return // start this write in a new round
		}
		if n == 0 && len(x.records) > 0 {
			n = 1
		}
		for _, r := range x.records[:n] {
			size += r.maxSize()
		}
		if len(w.taken) == 0 || !x.isPlain() || !w.taken[len(w.taken)-1].isPlain() {
			w.round = append(w.round, roundBatch{})
		}
		rb := &w.round[len(w.round)-1]
		rb.records += n
		rb.writes++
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

// finish reports the results of the round to its appends, in log order.
func (w *Writer) finish() {
	writes := w.taken
	for _, rb := range w.round {
		for _, x := range writes[:rb.writes] {
			w.report(x, rb.err)
		}
		writes = writes[rb.writes:]
	}
	clear(w.taken)
	clear(w.records)
	w.round, w.taken, w.records = w.round[:0], w.taken[:0], w.records[:0]
}

// report passes the result of a batch to one of its appends. An append that continues in the next round is not reported
// until then, unless this batch failed.
//
// An unknown outcome closes the Writer: later writes were derived from a state that may differ from the log.
func (w *Writer) report(x *write, err error) {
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
}
