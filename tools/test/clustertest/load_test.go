package clustertest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// load has one idempotent producer for each partition of a topic, and remembers what was acknowledged.
type load struct {
	cluster *Cluster
	topic   string
	stop    func()

	mu    sync.Mutex
	acked [][]*kgo.Record // by partition
}

func (c *Cluster) startLoad(topic string, partitions int) *load {
	ctx, cancel := context.WithCancel(c.t.Context())
	l := &load{cluster: c, topic: topic, acked: make([][]*kgo.Record, partitions)}
	var running sync.WaitGroup
	for p := range partitions {
		client := c.Client()
		context.AfterFunc(ctx, client.Close)
		running.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				r := &kgo.Record{Topic: topic, Partition: int32(p), Value: fmt.Appendf(nil, "%d-%d", p, i)}
				if client.ProduceSync(ctx, r).FirstErr() == nil {
					l.mu.Lock()
					l.acked[p] = append(l.acked[p], r)
					l.mu.Unlock()
				}
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	l.stop = func() {
		cancel()
		running.Wait()
	}
	c.t.Cleanup(l.stop)
	return l
}

func (l *load) snapshot() [][]*kgo.Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.acked)
}

// awaitProgress waits for n more acknowledgements in every partition.
func (l *load) awaitProgress(n int) {
	l.cluster.t.Helper()
	for p, before := range l.snapshot() {
		l.cluster.Await(fmt.Sprintf("%s-%d acknowledges records", l.topic, p), func() bool { return len(l.snapshot()[p]) >= len(before)+n })
	}
}

// verify stops the load. It checks that every replica has each acknowledged record at its offset, and no record twice.
func (l *load) verify() {
	t := l.cluster.t
	t.Helper()
	l.stop()
	for p, acked := range l.acked {
		stored := l.cluster.AwaitIdentical(l.topic, int32(p), 0).Values()
		for _, r := range acked {
			if r.Offset >= int64(len(stored)) || stored[r.Offset] != string(r.Value) {
				t.Fatalf("%s-%d has lost %q at offset %d; it has %d records", l.topic, p, r.Value, r.Offset, len(stored))
			}
		}
		if distinct := slices.Compact(slices.Sorted(slices.Values(stored))); len(distinct) != len(stored) {
			t.Fatalf("%s-%d has %d duplicates", l.topic, p, len(stored)-len(distinct))
		}
	}
}

// spread places three partitions on all brokers, each with another preferred leader.
var spread = [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}
