package crash

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/test/rig"
)

const (
	bigTopic = "big"
	bigValue = 1024
	// bigReadLimit is how long reading everything back may take.
	bigReadLimit = 5 * time.Minute
)

// bigLog writes o.bigGB to the given number of partitions, kills the broker under load and returns the time until the
// restarted broker served requests. It fails if any acknowledged record is missing.
func bigLog(ctx context.Context, o *options, dir string, partitions int) (time.Duration, error) {
	b := o.broker(dir)
	defer b.Kill()
	if _, err := b.StartServing(ctx, "", 0); err != nil {
		return 0, err
	}
	if err := rig.CreateTopic(ctx, o.Listen, bigTopic, partitions, nil); err != nil {
		return 0, b.Explain(err)
	}
	acked, err := fill(ctx, o, b)
	if err != nil {
		return 0, b.Explain(err)
	}
	took, err := b.StartServing(ctx, bigTopic, partitions)
	if err != nil {
		return 0, err
	}
	fmt.Printf("%.1f GB in %d partitions: serving %v after kill -9\n", o.bigGB, partitions, took.Round(time.Millisecond))
	err = rig.WithAdmin(o.Listen, func(adm *kadm.Client) error {
		ends, err := rig.EndOffsets(ctx, adm, bigTopic)
		if err != nil {
			return err
		}
		if err := reach(ends, acked); err != nil {
			return err
		}
		return readBig(ctx, o.Listen, ends)
	})
	return took, b.Explain(err)
}

// reach compares the end of each partition with one past its highest acknowledged offset.
func reach(ends, acked map[int32]int64) (failed error) {
	for p, want := range acked {
		if ends[p] < want {
			failed = errors.Join(failed, fmt.Errorf("partition %d ends at %d after the restart, but offsets up to %d were acknowledged", p, ends[p], want-1))
		}
	}
	return failed
}

// readBig reads each partition in full; the client verifies every batch's CRC. It fails after bigReadLimit.
func readBig(ctx context.Context, addr string, ends map[int32]int64) error {
	ctx, cancel := context.WithTimeout(ctx, bigReadLimit)
	defer cancel()
	begin, total := time.Now(), int64(0)
	for p, end := range ends {
		var failed error
		err := consecutive(rig.ReadRecords(ctx, addr, bigTopic, p, 0, end, &failed), end)
		if err = errors.Join(failed, err); err != nil {
			return fmt.Errorf("read partition %d back: %w", p, err)
		}
		total += end
	}
	fmt.Printf("%d records read back in %v\n", total, time.Since(begin).Round(time.Millisecond))
	return nil
}

// consecutive checks that each offset in [0, end) appears once, in order, with a complete value.
func consecutive(records iter.Seq[*kgo.Record], end int64) error {
	next := int64(0)
	for r := range records {
		if r.Offset != next {
			return fmt.Errorf("got offset %d, want %d", r.Offset, next)
		}
		if len(r.Value) != bigValue {
			return fmt.Errorf("offset %d has a value of %d bytes, want %d", r.Offset, len(r.Value), bigValue)
		}
		next++
	}
	if next < end {
		return fmt.Errorf("no records from offset %d on, but the log ends at %d", next, end)
	}
	return nil
}

// fill produces until o.bigGB have been acknowledged, then kills the broker while the
// producer is running. It returns one past the highest acknowledged offset of each partition.
func fill(ctx context.Context, o *options, b *rig.Broker) (map[int32]int64, error) {
	cl, err := kgo.NewClient(append(rig.ClientOptions(o.Listen), kgo.DefaultProduceTopic(bigTopic),
		kgo.ProducerBatchCompression(kgo.NoCompression()))...) // so that the log is as large as the values
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	want := int64(o.bigGB * 1e9 / bigValue)
	var acked, failed atomic.Int64
	var mu sync.Mutex
	ends := map[int32]int64{}
	full := make(chan struct{})
	producing, stop := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := 0; producing.Err() == nil; i++ {
			value := make([]byte, bigValue)
			for j := range value {
				value[j] = byte(i >> (j % 8))
			}
			cl.Produce(producing, &kgo.Record{Value: value}, func(r *kgo.Record, err error) {
				if err != nil {
					failed.Add(1)
					return
				}
				mu.Lock()
				ends[r.Partition] = max(ends[r.Partition], r.Offset+1)
				mu.Unlock()
				if acked.Add(1) == want {
					close(full)
				}
			})
		}
	}()
	select {
	case <-full:
	case <-ctx.Done():
		err = fmt.Errorf("%d of %d records acknowledged, %d failed: %w", acked.Load(), want, failed.Load(), ctx.Err())
	case <-b.Ended():
		err = errors.New("broker exited unexpectedly")
	}
	if err == nil {
		err = b.Kill()
	}
	stop()
	<-done
	mu.Lock()
	defer mu.Unlock()
	return maps.Clone(ends), err
}
