package data

import (
	"math"
	"testing"
	"time"

	"millrace/broker/base/config"
	"millrace/broker/base/decompress"
	"millrace/broker/feature/queue/header"
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/segment/batch"
)

// checkOf returns a function that checks a batch of 100 records, each with two headers, for a topic with the features.
// The check of a plain topic may not block.
func checkOf(t testing.TB, features config.Features) func() {
	w := batch.NewBuilder()
	for range 100 {
		w.Add(time.Now().UnixMilli(), nil, make([]byte, 100), batch.Header{Key: "trace", Value: []byte("abc")}, batch.Header{Key: header.Priority, Value: []byte("5")})
	}
	b, err := w.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	cfg := &config.Topic{Features: features, MaxMessageBytes: 1 << 20, TimestampBeforeMaxMs: math.MaxInt64, TimestampAfterMaxMs: math.MaxInt64}
	c, r := &BatchChecker{Now: time.Now}, &server.Request{Header: wire.RequestHeader{APIVersion: 9}}
	var slot *decompress.Slot
	if features != 0 {
		slot = new(decompress.Slot)
	}
	return func() {
		if _, _, err := c.fromClient(cfg, b, r, slot, nil); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCheckAllocatesNothingPerRecord(t *testing.T) {
	for features, limit := range map[config.Features]float64{0: 0, config.FeaturePriority: 2} {
		if n := testing.AllocsPerRun(100, checkOf(t, features)); n > limit {
			t.Errorf("features %b: %v allocations for a batch", features, n)
		}
	}
}

func BenchmarkCheck(b *testing.B) {
	for name, features := range map[string]config.Features{"plain": 0, "priority": config.FeaturePriority} {
		b.Run(name, func(b *testing.B) {
			check := checkOf(b, features)
			b.ReportAllocs()
			for b.Loop() {
				check()
			}
		})
	}
}
