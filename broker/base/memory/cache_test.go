package memory

import (
	"fmt"
	"testing"
	"time"

	"millrace/broker/base/config"
)

const gib = 1 << 30

// fullCache always has as much data as its limit allows.
type fullCache struct{ bytes, most int64 }

func (c *fullCache) Size() (bytes, limit int64) { return c.bytes, c.bytes }
func (c *fullCache) SetLimit(bytes int64)       { c.bytes = min(bytes, c.most) }

func TestNodesOnOneMachineLeaveAReserveAndYieldToOtherPrograms(t *testing.T) {
	nodes := []*fullCache{{most: 8 * gib}, {most: 8 * gib}, {most: 8 * gib}}
	machine := func(others int64) supply {
		return supply{16 * gib, 16*gib - others - nodes[0].bytes - nodes[1].bytes - nodes[2].bytes}
	}
	step := func(others int64) {
		seen := []supply{machine(others)} // all sample at the same moment
		for _, n := range nodes {
			resize(n, 8*gib, seen)
		}
	}
	for range 20 {
		step(gib)
		if machine(gib).available < 4*gib {
			t.Fatalf("the caches have left %d MiB", machine(gib).available>>20)
		}
	}
	if left := machine(gib).available; left > 5*gib {
		t.Errorf("%d MiB stay unused", left>>20)
	}
	step(4 * gib)
	if machine(4*gib).available < 4*gib {
		t.Errorf("%d MiB are available one sample after another program has grown", machine(4*gib).available>>20)
	}
}

func TestTheTightestLimitSizesTheCacheAndItsSampling(t *testing.T) {
	busy := &fullCache{bytes: 3 * gib, most: 4 * gib}
	interval := resize(busy, 4*gib, []supply{{256 * gib, 200 * gib}, {8 * gib, gib}})
	if busy.bytes != 2*gib || interval > 100*time.Millisecond {
		t.Errorf("a cache of %d MiB, sampled after %v", busy.bytes>>20, interval)
	}
	resize(busy, 4*gib, nil)
	if busy.bytes != 0 {
		t.Errorf("%d MiB are cached although the available memory is unknown", busy.bytes>>20)
	}
}

func TestTheCacheTakesHalfOfTheMemoryBeyondOneGiB(t *testing.T) {
	for _, c := range []struct{ configured, limit, want int64 }{
		{-1, 0, 0}, {-1, gib, 0}, {-1, 9 * gib, 4 * gib}, {-1, 512 * gib, 32 * gib}, {0, 9 * gib, 0}, {64 * gib, 9 * gib, 6 * gib},
	} {
		cfg, _, _ := config.NewTable().Load(map[string]string{
			"log.cache.bytes": fmt.Sprint(c.configured), "log.slab.bytes": "128MiB", "socket.request.max.bytes": "8MiB",
		})
		b := NewBudget(cfg, c.limit)
		if b.Cache != c.want {
			t.Errorf("%+v: %d", c, b.Cache)
		}
		if w := b.Warnings(cfg.WithCeilings(b.Ceilings(cfg, 0))); (len(w) > 0) != (c.configured > c.want) {
			t.Errorf("%+v: the warnings are %q", c, w)
		}
	}
}
