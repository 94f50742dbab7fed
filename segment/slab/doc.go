// Package slab provides the memory for appended batches. A slab is first the buffer from which data is written to disk,
// and then part of the hot tail: the newest data of a log, which consumers and followers are served from memory.
//
// Memory is mapped outside the Go heap in chunks of ChunkSize. It is page-aligned, as O_DIRECT requires. Each chunk is
// carved into slabs of one of three sizes. A [Pool] hands out the slabs and has a memory budget. Quiet partitions use small
// slabs, so that thousands of them fit into the budget, and busy partitions use large ones.
//
// A slab is in one of four states:
//
//	owned    a log is filling or writing the slab, and holds one reference
//	parked   the log has passed its reference to the pool, which evicts parked slabs, oldest first,
//	         when it needs memory; readers may still retain the slab
//	cached   the slab's chunk is in the cache (see below) and no longer counts against the budget;
//	         the slab has no references, and Read and Copy still work
//	free     the slab is on a free list, or its chunk was carved again or unmapped
//
// A slab with a reader (from TryRetain to Release) is neither recycled nor unmapped. Recycling advances the slab's
// generation. TryRetain uses the generation to detect a stale pointer, so eviction never calls back into a log.
//
// The budget is fixed. Up to 256 MiB of it is meant for unwritten data, and the rest is for readers. Get tries the
// following in order:
//
//  1. Use a free slab of the requested size.
//  2. Map a chunk within the budget.
//  3. Evict parked slabs, or move their chunks to the cache.
//  4. Use a free slab of another size.
//  5. Exceed the budget by a quarter of the memory for unwritten data, or by one chunk if that is more.
//
// If all of these fail, Get returns nil and the caller rejects or retries the append. No method blocks.
//
// # The cache
//
// A pool may keep older data for consumers that are behind. Slabs from GetCacheable have chunks of their own. When the
// oldest parked slab is in such a chunk, the whole chunk moves to the cache without a copy (cache.go). The cache thus covers
// the same span of time for all logs, and reads neither add to the cache nor reorder it.
//
// Each log dir has a pool, and the pools of a node share one [Cache]. The owner of the cache adapts it to the machine's
// memory with SetLimit. A chunk leaves the cache a minute after its data is dropped, after 15 minutes, or when the cache
// is full. Slow readers must not keep the cache from shrinking, so a small read gets a copy, and all readers together
// hold at most LendableBytes (read.go).
//
// # Concurrency
//
// All methods may be called from any goroutine. The pool's mutex and then the cache's are last in the lock order.
package slab
