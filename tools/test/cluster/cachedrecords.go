package cluster

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"millrace/net/wait"
	"millrace/tools/test/rig"
)

const (
	cachedTopic = "cached-records"
	// cachedValueBytes makes about 0.8 MB/s.
	cachedValueBytes = 32 << 10
	// A consumer reads up to rereadRecords old records in each rereadInterval.
	rereadRecords  = 500
	rereadInterval = time.Second
)

// cacheSettings make records leave the slabs for the cache after about ten seconds, and leave the cache after a minute.
var cacheSettings = []string{"log.slab.bytes=16777216", "log.cache.bytes=16777216"}

// cachedClients are topicClients with a consumer that is behind by random amounts. It gets each record from the slabs, the
// cache or the files of different leaders, and must get the same every time.
type cachedClients struct {
	*topicClients
	reading background
	reread  atomic.Int64
	found   rig.Findings
}

func startCachedClients(ctx context.Context, c *cluster, seed uint64) (*cachedClients, error) {
	writers, err := startTopicClients(ctx, c, cachedTopic, nil, cachedValueBytes, seed)
	if err != nil {
		return nil, err
	}
	w := &cachedClients{topicClients: writers}
	w.reading.start(ctx, func(ctx context.Context) { w.found.Fail(w.read(ctx, rand.New(rand.NewPCG(seed, 0)))) })
	return w, nil
}

// read returns when ctx ends, or with the first record that has changed or is missing.
func (w *cachedClients) read(ctx context.Context, rng *rand.Rand) error {
	type position struct {
		partition int32
		offset    int64
	}
	sums := map[position]uint32{}
	for range wait.Ticks(ctx.Done(), rereadInterval) {
		at := position{partition: rng.Int32N(topicPartitions)}
		end := w.history.AcknowledgedEnd(at.partition)
		at.offset = rng.Int64N(end + 1)
		attempt, cancel := context.WithTimeout(ctx, shortRequestTimeout)
		var unavailable error // is expected during a fault
		for r := range rig.ReadRecords(attempt, w.cluster.bootstrap(), w.topic, at.partition, at.offset, min(end, at.offset+rereadRecords), &unavailable) {
			sum := crc32.ChecksumIEEE(r.Value)
			if earlier, ok := sums[at]; r.Offset != at.offset || ok && earlier != sum {
				cancel()
				return fmt.Errorf("%w: the record at offset %d of %s-%d has changed or is missing; the consumer got offset %d",
					rig.ErrAnomaly, at.offset, w.topic, at.partition, r.Offset)
			}
			sums[at] = sum
			at.offset++
			w.reread.Add(1)
		}
		cancel()
	}
	return nil
}

func (w *cachedClients) Failures() error {
	return errors.Join(w.found.Err(), w.producer.Failure())
}

func (w *cachedClients) Finish(ctx context.Context) error {
	w.reading.stop()
	return errors.Join(w.Failures(), w.topicClients.Finish(ctx))
}

func (w *cachedClients) Summary() string {
	return fmt.Sprintf("%s; %d read from behind", w.topicClients.Summary(), w.reread.Load())
}
