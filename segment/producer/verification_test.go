package producer

import (
	"errors"
	"math"
	"testing"
)

func TestAMarkerDuringVerification(t *testing.T) {
	for name, c := range map[string]struct {
		producer   int64
		epoch      int16
		bumpsEpoch bool
		want       error
	}{
		"of the verified transaction": {1, 5, false, ErrUnverified},
		"of the previous transaction": {1, 5, true, nil},
		"that fences the producer":    {1, 6, true, ErrUnverified},
		"of another producer":         {2, 5, false, nil},
	} {
		l := newLog()
		guard, needed, err := l.BeginVerification(1, 5)
		if !needed || err != nil {
			t.Fatalf("needed %v, %v", needed, err)
		}
		marker := endTxn(c.producer, c.epoch, abort, 0)
		l.Update(marker, 0, 0)
		l.Revoke(marker, c.bumpsEpoch)
		l.BeginVerification(1, 5) // a later verification must not make the guard valid again
		if err := l.CheckTxn(data(t, 1, 5, 0, 1, transactional), TxnRules{Guard: guard}); err != c.want {
			t.Errorf("marker %s: %v, want %v", name, err, c.want)
		}
	}
}

func TestAnOpenTransactionNeedsNoVerificationUntilItEnds(t *testing.T) {
	l := newLog()
	l.append(data(t, 1, 0, 0, 1, transactional))
	guard, needed, err := l.BeginVerification(1, 0)
	next := data(t, 1, 0, 1, 1, transactional)
	if err = errors.Join(err, l.CheckTxn(next, TxnRules{Guard: guard})); needed || err != nil {
		t.Fatalf("needed %v, %v", needed, err)
	}
	l.append(endTxn(1, 0, commit, 0))
	if err := l.CheckTxn(next, TxnRules{Guard: guard}); err != ErrUnverified {
		t.Errorf("after the marker: %v", err)
	}
}

func TestEndedTransactionsAreBoundedAndStayUnstable(t *testing.T) {
	l := newLog()
	for i := range int32(maxEndedTxns + 5) {
		l.append(data(t, 1, 0, i, 1, transactional))
		l.append(endTxn(1, 0, commit, 0))
	}
	restored := New(0)
	if err := restored.DecodeSnapshot(l.AppendSnapshot(nil)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ highWatermark, want int64 }{{1, 0}, {2, 2}, {l.end - 1, 2 * (maxEndedTxns - 1)}, {l.end, math.MaxInt64}} {
		if got, _ := restored.FirstUnstable(c.highWatermark); got != c.want {
			t.Errorf("high watermark %d: first unstable offset %d, want %d", c.highWatermark, got, c.want)
		}
	}
}
