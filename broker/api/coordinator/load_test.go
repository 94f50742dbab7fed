package coordinator

import (
	"fmt"
	"testing"

	"millrace/segment/batch"
)

func (l *log) add(t *testing.T, change func(*batch.Builder), pairs ...string) {
	t.Helper()
	w := batch.NewBuilder()
	change(w)
	for i := 0; i < len(pairs); i += 2 {
		value := []byte(pairs[i+1])
		if pairs[i+1] == "-" {
			value = nil
		}
		w.Add(1, []byte(pairs[i]), value)
	}
	b, err := w.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	if n := len(l.batches); n > 0 {
		b.SetBaseOffset(l.batches[n-1].NextOffset())
	}
	l.batches = append(l.batches, b)
}

func plain(*batch.Builder) {}

func transaction(id int64) func(*batch.Builder) {
	return func(w *batch.Builder) {
		w.ProducerID, w.ProducerEpoch, w.BaseSequence, w.Transactional = id, 0, 0, true
	}
}

func marker(id int64) func(*batch.Builder) {
	return func(w *batch.Builder) { w.ProducerID, w.ProducerEpoch, w.Transactional, w.Control = id, 0, true, true }
}

// The keys and the value of markers.
const commit, abort, epoch = "\x00\x00\x00\x01", "\x00\x00\x00\x00", "\x00\x00\x00\x00\x00\x00"

func TestLoadYieldsTheEffectiveRecordsInOrder(t *testing.T) {
	l := &log{}
	l.add(t, plain, "a", "1", "b", "1")
	l.add(t, transaction(7), "a", "7")
	l.add(t, transaction(8), "b", "8")
	l.add(t, plain, "a", "2", "b", "-")
	l.add(t, marker(7), commit, epoch)
	l.add(t, marker(8), abort, epoch)
	l.add(t, transaction(8), "d", "8")
	l.add(t, marker(8), commit, epoch)
	l.add(t, transaction(9), "a", "9")
	l.add(t, func(w *batch.Builder) { w.Codec = batch.Zstd }, "c", "z")
	var got []string
	_, err := Load(l, func(key, value []byte) error {
		if value == nil {
			value = []byte("-")
		}
		got = append(got, string(key)+"="+string(value))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if s := fmt.Sprint(got); s != "[a=1 b=1 a=2 b=- d=8 c=z]" {
		t.Fatalf("loaded %s", s)
	}
}

// After finding damage, Load reads the log again from its start. Transactions that the first pass left open must be dropped.
func TestATransactionLeftOpenByAnEarlierReadingIsForgotten(t *testing.T) {
	l := &log{}
	l.add(t, transaction(7), "a", "1")
	l.add(t, marker(7), commit, epoch)
	l.add(t, transaction(7), "a", "2") // and its marker is damaged
	l.batches = append(l.batches, l.batches...)
	var got []string
	if _, err := Load(l, func(key, value []byte) error {
		got = append(got, string(key)+"="+string(value))
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if s := fmt.Sprint(got); s != "[a=1 a=1]" {
		t.Errorf("loaded %s", s)
	}
}

func FuzzLoad(f *testing.F) {
	l := &log{}
	var t testing.T
	l.add(&t, plain, "a", "1", "b", "-")
	l.add(&t, marker(7), commit, epoch)
	for _, b := range l.batches {
		f.Add([]byte(b))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) < batch.HeaderSize || batch.Batch(b).Size() != len(b) {
			return // the log hands out whole batches
		}
		_, _ = Load(&log{batches: []batch.Batch{b}}, func(key, value []byte) error { return nil })
	})
}

func TestALoadKeepsOneRecordForEachKeyOfAnOpenTransaction(t *testing.T) {
	part := &log{}
	for _, value := range []string{"1", "2", "3"} {
		part.add(t, transaction(7), "k", value)
	}
	open, err := Load(part, func(_, _ []byte) error { return nil })
	if err != nil || len(open) != 1 || string(open[0].Value) != "3" {
		t.Fatalf("got %v, %v", open, err)
	}
}
