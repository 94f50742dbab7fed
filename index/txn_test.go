package index

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

func TestTxnIndex(t *testing.T) {
	path := filepath.Join(t.TempDir(), "00.txnindex")
	x, err := ReadTxns(path, 0)
	if err != nil {
		t.Fatal(err)
	}
	if found, complete := x.Collect(nil, 0, 100); len(found) != 0 || complete {
		t.Errorf("empty: %v, %v", found, complete)
	}
	// Two transactions that overlap, then one alone.
	a := AbortedTxn{ProducerID: 1, FirstOffset: 0, LastOffset: 10, LastStableOffset: 5}
	b := AbortedTxn{ProducerID: 2, FirstOffset: 5, LastOffset: 20, LastStableOffset: 21}
	c := AbortedTxn{ProducerID: 1, FirstOffset: 30, LastOffset: 40, LastStableOffset: 41}
	if err := os.WriteFile(path, Txns{a, b, c}.Encode(), 0o644); err != nil {
		t.Fatal(err)
	}
	if x, err = ReadTxns(path, 0); err != nil {
		t.Fatal(err)
	}
	for _, q := range []struct {
		from, to int64
		want     []AbortedTxn
		complete bool
	}{
		{0, 100, []AbortedTxn{a, b, c}, false},
		{0, 20, []AbortedTxn{a, b}, true},
		{11, 21, []AbortedTxn{b}, true},
		{21, 35, []AbortedTxn{c}, true},
		{41, 100, nil, false},
	} {
		found, complete := x.Collect(nil, q.from, q.to)
		if !reflect.DeepEqual(found, q.want) || complete != q.complete {
			t.Errorf("Collect(%d, %d) = %v, %v; want %v, %v", q.from, q.to, found, complete, q.want, q.complete)
		}
	}
	if got := x.Below(20); !reflect.DeepEqual(got, Txns{a}) || got.EndOffset() != 11 {
		t.Errorf("Below(20) = %v, which ends at %d", got, got.EndOffset())
	}
	if got := x.Below(0); len(got) != 0 || got.EndOffset() != 0 {
		t.Errorf("Below(0) = %v", got)
	}
}

func TestReadTxnsChecksTheFile(t *testing.T) {
	e := appendTxn(nil, AbortedTxn{1, 5, 10, 11})
	version := append([]byte{0, 1}, e[2:]...)
	below := filepath.Join(t.TempDir(), "11.txnindex")
	if err := os.WriteFile(below, e, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadTxns(below, 11); !errors.Is(err, ErrCorrupt) {
		t.Errorf("marker below the base offset: %v", err)
	}
	for name, content := range map[string][]byte{
		"torn":          e[:33],
		"version":       version,
		"repeated":      append(append([]byte{}, e...), e...),
		"ends too soon": appendTxn(nil, AbortedTxn{1, 5, 4, 11}),
		"zeros":         make([]byte, 34),
	} {
		path := filepath.Join(t.TempDir(), "00.txnindex")
		if err := os.WriteFile(path, content, 0o644); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadTxns(path, 0); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
