// Package speed measures the latency and the throughput of an operation, for millrace doctor and the self-test.
package speed

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// MaxSamples bounds the operations of Latencies.
const MaxSamples = 500

// Latencies repeats op until ctx ends, but at least once, and returns the time of each success.
func Latencies(ctx context.Context, op func() error) (times []time.Duration, _ error) {
	for len(times) == 0 || len(times) < MaxSamples && ctx.Err() == nil {
		began := time.Now()
		if err := op(); err != nil {
			return nil, err
		}
		times = append(times, time.Since(began))
	}
	return times, nil
}

// Percentiles summarizes at least one time.
func Percentiles(times []time.Duration) (median, p99 time.Duration) {
	times = slices.Sorted(slices.Values(times))
	return times[len(times)/2], times[len(times)*99/100]
}

// maxParallel bounds the operations of Rate that are in progress.
const maxParallel = 8

// Rate repeats op until ctx ends or about limit operations are done, but at least once, and returns the operations per second.
// It runs several at a time only while they take less than slow, so that heartbeats do not wait behind a long queue.
func Rate(ctx context.Context, limit int64, slow time.Duration, op func() error) (float64, error) {
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(maxParallel)
	var done atomic.Int64
	var work func(additional bool) error
	work = func(additional bool) error {
		for {
			began := time.Now()
			switch err := op(); {
			case err != nil || done.Add(1) >= limit || ctx.Err() != nil:
				return err
			case time.Since(began) < slow:
				workers.TryGo(func() error { return work(true) })
			case additional:
				return nil
			}
		}
	}
	began := time.Now()
	workers.Go(func() error { return work(false) })
	err := workers.Wait()
	return float64(done.Load()) / time.Since(began).Seconds(), err
}
