package replica

import (
	"fmt"
	"io"
	"log/slog"
	"testing"

	"millrace/segment"
	"millrace/segment/batch"
)

// A crash can take from a log what its copy has, and other records come in their place.
func TestADivergedCopyIsNotAPrefixOfItsLog(t *testing.T) {
	d, err := segment.OpenDir(segment.DirOptions{Path: t.TempDir(), NodeID: 1, ClusterID: "c", RetentionCheckInterval: -1, Logger: slog.New(slog.NewTextHandler(io.Discard, nil))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	config := segment.LogConfig{SegmentBytes: 1 << 20, SegmentMs: 1 << 40, SegmentIndexBytes: 1 << 16, IndexIntervalBytes: 4096, RetentionMs: -1, RetentionBytes: -1}
	logs, batches := 0, map[string]batch.Batch{}
	log := func(values ...string) *segment.Log {
		logs++
		l, err := d.OpenLog(fmt.Sprint("log", logs), 0, segment.LogOptions{Config: config})
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range values {
			if batches[v] == nil {
				batches[v] = oneRecord(t, v)
			}
			if _, err := l.Append(batches[v], 0); err != nil {
				t.Fatal(err)
			}
		}
		return l
	}
	l := log("a", "b", "c")
	for _, c := range []struct {
		copied *segment.Log
		want   bool
	}{
		{log(), true},
		{log("a", "b"), true},
		{log("a", "b", "c"), true},
		{log("a", "x"), false},
		{log("a", "b", "c", "d"), false},
	} {
		if got := isPrefix(c.copied, l); got != c.want {
			t.Errorf("a copy with %d records: %v", c.copied.LogEndOffset(), got)
		}
	}
}

// The index of aborted transactions may not be what it was in a copy that a crash has interrupted: records that were aborted would be read
// as committed.
func TestACopyOfALogWithAbortedTransactionsIsNotResumed(t *testing.T) {
	d, err := segment.OpenDir(segment.DirOptions{Path: t.TempDir(), NodeID: 1, ClusterID: "c", RetentionCheckInterval: -1, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	config := segment.LogConfig{SegmentBytes: 1 << 20, SegmentMs: 1 << 40, SegmentIndexBytes: 1 << 16, IndexIntervalBytes: 4096, RetentionMs: -1, RetentionBytes: -1}
	l, err := d.OpenLog("t", 0, segment.LogOptions{Config: config})
	if err != nil {
		t.Fatal(err)
	}
	append := func(value []byte, change func(*batch.Builder)) {
		w := batch.NewBuilder()
		w.ProducerID, w.Transactional = 9, true
		change(w)
		w.Add(1, []byte{0, 0, 0, 0}, value)
		b, err := w.Build(nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.Append(b, 0); err != nil {
			t.Fatal(err)
		}
	}
	append([]byte("x"), func(w *batch.Builder) { w.BaseSequence = 0 })
	if !appendOnly(l) {
		t.Error("a log without aborted transactions")
	}
	append(make([]byte, 6), func(w *batch.Builder) { w.Control = true })
	if appendOnly(l) {
		t.Error("a log with one")
	}
}

func oneRecord(t *testing.T, value string) batch.Batch {
	t.Helper()
	w := batch.NewBuilder()
	w.Add(1, nil, []byte(value))
	b, err := w.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
