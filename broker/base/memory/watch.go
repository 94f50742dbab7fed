package memory

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"runtime/metrics"
	"sync/atomic"
	"time"

	"millrace/broker/base/metrics/condition"
	"millrace/net/server"
	"millrace/net/wait"
	"millrace/segment/batch"
)

const (
	// shortageLasts is how long memory must be short before the node says so.
	shortageLasts = 5 * time.Second
	// memoryLogInterval is the time between log lines about a shortage that continues.
	memoryLogInterval = time.Minute
)

// Watch holds the latest conditions of the node's memory. They take samples over time, so probes cannot find them.
type Watch struct {
	conditions atomic.Pointer[condition.List]
	server     atomic.Pointer[server.Server]
}

// WatchServer adds the request memory of s to what is watched.
func (w *Watch) WatchServer(s *server.Server) { w.server.Store(s) }

// Check adds the latest conditions to l.
func (w *Watch) Check(l *condition.List) {
	latest := w.conditions.Load()
	if latest != nil {
		*l = append(*l, *latest...)
	}
}

// Run samples the node's memory every second until ctx ends, and logs what is short. The heap is watched
// only if the node has a memory limit.
func (w *Watch) Run(ctx context.Context, hasLimit bool, log *slog.Logger) {
	var heap heapWatch
	logged := map[condition.Condition]time.Time{}
	for range wait.Ticks(ctx.Done(), time.Second) {
		var l condition.List
		now := time.Now()
		if s := w.server.Load(); s != nil {
			checkRequestMemory(&l, s.Shortage())
		}
		if hasLimit {
			heap.check(&l, now, readHeap())
			heap.refresh(now)
		}
		w.conditions.Store(&l)
		for _, c := range l {
			key := condition.Condition{Kind: c.Kind, Severity: c.Severity}
			if now.Sub(logged[key]) >= memoryLogInterval {
				logged[key] = now
				log.Warn("short of memory", "severity", c.Severity, "reason", c.Message)
			}
		}
	}
}

// checkRequestMemory finds that requests are not being read. Anybody can read the message of an unready node at /readyz,
// so only the warning names a user.
func checkRequestMemory(l *condition.List, s server.Shortage) {
	if s.Waiting < shortageLasts && s.Exhausted < shortageLasts {
		return
	}
	l.Add(condition.New(condition.Warning, condition.RequestMemoryShort,
		"connections wait for request memory, of which %s holds the most (%d MiB); check that user's clients, and the disks", s.User, s.UserBytes>>20))
	if s.Exhausted >= shortageLasts {
		l.Add(condition.New(condition.Unready, condition.RequestMemoryFull,
			"requests cannot be read, because their memory is used up; the node's log names the user who holds the most"))
	}
}

// heapSample is the live heap after the last garbage collection, and the limit that LimitHeap has set, in bytes.
type heapSample struct{ live, limit uint64 }

func readHeap() heapSample {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(samples)
	return heapSample{samples[0].Value.Uint64(), samples[1].Value.Uint64()}
}

// heapCheckBytes is how much a coordinator loads between two checks of the heap. A smaller partition is always loaded.
const heapCheckBytes = 256 << 10

// WhileHeapHasRoom returns a function that calls load, and fails once the live heap is above three quarters of its limit.
// A larger node may have accepted more state than this one can hold. It is better that some groups have no coordinator
// than that the kernel ends the node at every start.
func WhileHeapHasRoom(load func(batch.Batch) error) func(batch.Batch) error {
	unchecked := 0
	return func(b batch.Batch) error {
		if unchecked += len(b); unchecked < heapCheckBytes {
			return load(b)
		}
		unchecked = 0
		if readHeap().crowded() {
			runtime.GC() // the sample may count the state of a load that has failed since
			if s := readHeap(); s.crowded() {
				return fmt.Errorf("the stored state does not fit: the heap holds %d MiB of the %d MiB that the memory limit leaves for it; raise the limit",
					s.live>>20, s.limit>>20)
			}
		}
		return load(b)
	}
}

func (s heapSample) crowded() bool { return s.live > s.limit/4*3 }

// heapWatch finds a heap that stays near or above its limit.
type heapWatch struct {
	lastLow, lastWithin time.Time // when the heap was last below nine tenths of its limit, and below the limit
	collected           time.Time // by refresh
}

func (w *heapWatch) check(l *condition.List, now time.Time, s heapSample) {
	if s.live < s.limit/10*9 || w.lastLow.IsZero() {
		w.lastLow = now
	}
	if s.live < s.limit || w.lastWithin.IsZero() {
		w.lastWithin = now
	}
	severity := condition.Warning
	if now.Sub(w.lastWithin) >= 2*shortageLasts {
		severity = condition.Unready
	}
	if now.Sub(w.lastLow) >= 2*shortageLasts {
		l.Add(condition.New(severity, condition.HeapFull,
			"the heap holds %d MiB of the %d MiB that the memory limit leaves for it; raise the limit, or move partitions away", s.live>>20, s.limit>>20))
	}
}

// refresh collects garbage while the heap seems to be full. An idle process would keep its last sample for two minutes.
func (w *heapWatch) refresh(now time.Time) {
	if now.Sub(w.lastLow) >= shortageLasts && now.Sub(w.collected) >= shortageLasts {
		w.collected = now
		runtime.GC()
	}
}
