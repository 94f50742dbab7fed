package memory

import (
	"context"
	"math"
	"time"

	"millrace/net/wait"
)

// The kernel cannot reclaim the caches of recent data, so they must shrink before it runs out. They leave a reserve of
// available memory in the machine and in each cgroup, and it is sampled so often that no program can use it up unnoticed.
// Nodes that share a machine need no coordination, because each sees what the others have taken.
//
// With MADV_FREE the kernel could reclaim the caches itself. But a host that reclaims memory proactively discards such
// pages within seconds, however much memory is free.

const (
	// The reserve is a quarter of the memory, within these bounds.
	minReserveBytes = 512 << 20
	maxReserveBytes = 4 << 30
	// fastestAllocation is how many bytes in a second the other programs together are assumed to take at most.
	fastestAllocation = 16 << 30
	// Bounds of the time between two samples.
	minSampleInterval = 25 * time.Millisecond
	maxSampleInterval = time.Second
	// smallCacheBytes is the size below which the cache is not worth waking an idle node more often.
	smallCacheBytes = 128 << 20
	// growthDivisor is the part of the memory beyond the reserve that a node may take until its next sample.
	growthDivisor = 3
)

// Cache is the cache that the log dirs share; see slab.Cache.
type Cache interface {
	Size() (bytes, limit int64)
	SetLimit(bytes int64)
}

// SizeCache adapts the cache to the available memory until ctx ends. The cache never gets more than maxBytes.
func SizeCache(ctx context.Context, cache Cache, maxBytes int64) {
	s := findSystem("/")
	for wait.Sleep(ctx.Done(), roundDown(resize(cache, maxBytes, s.supplies()))) {
	}
}

// resize sets the limit of the cache, and returns the time until the next sample.
func resize(cache Cache, maxBytes int64, supplies []supply) time.Duration {
	spare, available := spareBytes(supplies)
	if spare > 0 {
		spare /= growthDivisor
	}
	size, _ := cache.Size()
	cache.SetLimit(min(max(size+spare, 0), maxBytes))
	if size < smallCacheBytes {
		return maxSampleInterval
	}
	untilExhausted := time.Duration(float64(available) / fastestAllocation * float64(time.Second))
	return min(max(untilExhausted, minSampleInterval), maxSampleInterval)
}

// roundDown shortens a long pause so that it ends when the node's other timers fire.
func roundDown(pause time.Duration) time.Duration {
	if pause < wait.GridInterval {
		return pause
	}
	return wait.RoundUp(pause - wait.GridInterval)
}

// spareBytes returns the least memory that a supply has beyond its reserve, which may be negative, and the least that one
// has available. If nothing could be read, for example for lack of file descriptors, it assumes that memory is short.
func spareBytes(supplies []supply) (spare, available int64) {
	if len(supplies) == 0 {
		return -maxReserveBytes, 0
	}
	spare, available = math.MaxInt64, math.MaxInt64
	for _, s := range supplies {
		reserve := min(max(s.total/4, minReserveBytes), maxReserveBytes)
		spare, available = min(spare, s.available-reserve), min(available, s.available)
	}
	return spare, available
}
