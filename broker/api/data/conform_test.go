package data

import (
	"context"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/segment"
	"millrace/segment/batch"
)

// checkOf returns a function that checks a batch of 100 records, each with two headers, with one check for each of the rules.
func checkOf(t testing.TB, rules ...Rules) func(mayBlock bool) error {
	w := batch.NewBuilder()
	for range 100 {
		w.Add(time.Now().UnixMilli(), nil, make([]byte, 100),
			batch.Header{Key: "trace", Value: []byte("abc")}, batch.Header{Key: "p", Value: []byte("5")})
	}
	b, err := w.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	cfg := &config.Topic{MaxMessageBytes: 1 << 20, TimestampBeforeMaxMs: math.MaxInt64, TimestampAfterMaxMs: math.MaxInt64}
	c, r := &BatchChecker{Now: time.Now}, &server.Request{Header: wire.RequestHeader{APIVersion: 9}}
	for _, r := range rules {
		c.Checks = append(c.Checks, func(Append) Rules { return r })
	}
	s := (&Service{opts: Options{Checker: c}}).newCheckSession()
	return func(mayBlock bool) error {
		defer s.Release()
		err := s.Begin(Append{Config: cfg})
		if err == nil {
			_, _, err = s.FromClient(b, r, mayBlock)
		}
		return err
	}
}

func returning(err error) func(batch.Record) error { return func(batch.Record) error { return err } }

func TestCheckAllocatesNothing(t *testing.T) {
	for _, rules := range []Rules{{}, {Headers: returning(nil), Record: returning(nil)}} {
		check := checkOf(t, Rules{}, rules)
		var err error
		if n := testing.AllocsPerRun(100, func() { err = check(false) }); n > 0 || err != nil {
			t.Errorf("%v allocations for a batch, error %v", n, err)
		}
	}
}

func TestEachRuleRefusesABatchAndOnlyFastOnesRunOnAnEventLoop(t *testing.T) {
	no, passing := errors.New("no"), Rules{Headers: returning(nil), Record: returning(nil)}
	for name, c := range map[string]struct {
		rules           Rules
		onLoop, offLoop error
	}{
		"refusal": {Rules{Refusal: no, Slow: true}, no, no},
		"slow":    {Rules{Slow: true}, segment.ErrWouldBlock, nil},
		"memory":  {Rules{LimitMemory: func(int) {}}, segment.ErrWouldBlock, nil},
		"headers": {Rules{Headers: returning(no)}, no, batch.ErrInvalidRecord},
		"record":  {Rules{Record: returning(no)}, no, no},
		"accept":  {Rules{Accept: func(batch.Batch, int64) error { return no }}, no, no},
		"await": {
			Rules{Record: returning(ErrPending), Await: func(context.Context) error { return no }},
			segment.ErrWouldBlock, kerr.NotEnoughReplicas,
		},
	} {
		check := checkOf(t, passing, c.rules, passing)
		if on, off := check(false), check(true); !errors.Is(on, c.onLoop) || !errors.Is(off, c.offLoop) {
			t.Errorf("%s: got %v on an event loop, and %v elsewhere", name, on, off)
		}
	}
}

func BenchmarkCheck(b *testing.B) {
	for name, rules := range map[string]Rules{"plain": {}, "headers": {Headers: returning(nil)}} {
		b.Run(name, func(b *testing.B) {
			check := checkOf(b, Rules{}, rules)
			b.ReportAllocs()
			for b.Loop() {
				if err := check(false); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
