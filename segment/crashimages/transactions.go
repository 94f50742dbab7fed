package crashimages

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"millrace/segment"
	"millrace/segment/batch"
)

// transactions interleaves the transactions of three producers across rolls, checkpoints, truncations and restarts.
func transactions(w *world) {
	w.open()
	a, b := w.create("a", config(4000)), w.create("b", config(64<<10))
	for range 9 {
		l := w.pick(a, b)
		for range 2 + w.rnd.IntN(5) {
			l.appendTransactional(20 + int64(w.rnd.IntN(3)))
		}
		l.appendSome()
		switch w.rnd.IntN(6) {
		case 0:
			l.truncate(l.randomOffset())
		case 1:
			w.closeCleanly()
			w.open()
		default:
			l.awaitDurable()
		}
	}
}

// appendTransactional appends a record to the producer's transaction, or a marker that aborts or commits it.
func (l *liveLog) appendTransactional(producer int64) {
	rnd, sequence := l.w.rnd, l.facts.nextSequence(producer)
	build := batch.NewBuilder()
	build.ProducerID, build.ProducerEpoch, build.Transactional = producer, 0, true
	if rnd.IntN(2) == 0 {
		build.BaseSequence = sequence
		build.Add(1_700_000_000_000, nil, fmt.Appendf(make([]byte, 300), "%x", rnd.Uint64()))
		l.appendBuilt(build, sequence)
		return
	}
	build.Control = true
	build.Add(1_700_000_000_000, []byte{0, 0, 0, byte(rnd.IntN(3) / 2)}, make([]byte, 6)) // type 0 aborts, 1 commits
	l.appendBuilt(build, sequence-1)
}

// txnModel derives the aborted transactions of a log from its batches, which must include the first of each
// transaction.
type txnModel struct {
	open    map[int64]int64 // first offset by producer ID
	aborted []segment.AbortedTxn
}

func (m *txnModel) add(b batch.Batch) {
	id := b.ProducerID()
	first, open := m.open[id]
	switch {
	case !b.IsTransactional():
	case !b.IsControl() && !open:
		m.open[id] = b.BaseOffset()
	case b.IsControl() && open:
		delete(m.open, id)
		stable := b.NextOffset()
		for _, other := range m.open {
			stable = min(stable, other)
		}
		if marker, _ := b.Marker(); !marker.Commit {
			m.aborted = append(m.aborted, segment.AbortedTxn{
				ProducerID: id, FirstOffset: first, LastOffset: b.BaseOffset(), LastStableOffset: stable,
			})
		}
	}
}

// check compares the model with what the log tells a read_committed consumer.
func (m *txnModel) check(l *segment.Log) error {
	got, err := l.Aborted(nil, l.LogStartOffset(), math.MaxInt64, true)
	if err != nil {
		return fmt.Errorf("read aborted transactions: %w", err)
	}
	if !slices.Equal(got, m.aborted) {
		return fmt.Errorf("the log reports aborted transactions %+v, but its batches have %+v", got, m.aborted)
	}
	open := map[int64]int64{}
	for _, p := range l.Producers() {
		if first := p.CurrentTxnStartOffset; first >= 0 {
			open[p.ProducerID] = first
			if first < l.FirstUnstableOffset() {
				return fmt.Errorf("first unstable offset %d, but a transaction is open from %d", l.FirstUnstableOffset(), first)
			}
		}
	}
	if !maps.Equal(open, m.open) {
		return fmt.Errorf("the log reports open transactions %v, but its batches have %v", open, m.open)
	}
	return nil
}
