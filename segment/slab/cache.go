package slab

import (
	stdlist "container/list"
	"sync"
	"sync/atomic"
	"time"
)

// A slab is a buffer of appended batches, and a chunk is one memory mapping that is carved into slabs. Each log dir has a Pool
// of chunks, with a memory budget. A log that has finished with a slab parks it: the log's reference passes to the pool, and
// the slab stays readable. The cache keeps such slabs readable for longer, for consumers that are behind:
//
//  1. When the pool needs room, or a slab has been parked for long, moveToCache hands the slab's whole chunk to the cache.
//     Nothing is copied. The slabs lose their references, and readers are from then on counted on the chunk (read.go).
//  2. If a log truncates or deletes the data of a cached slab, drop makes that slab unreadable.
//  3. takeFirst removes the chunk, either for a pool to reuse its memory (takeSurplus) or to unmap it (trim).
//
// A reader has a pointer to a slab, and the slab's generation at the time of the write. The data is readable while the generation
// is unchanged. Step 1 therefore keeps the generation, and steps 2 and 3 advance it, which is called recycling the slab.

const (
	// cacheTimeout is how long data stays in the cache if its memory is not needed earlier.
	cacheTimeout = 15 * time.Minute
	// emptyTimeout is how long a chunk stays after all its data was dropped. New data can reuse such a chunk instead of
	// mapping fresh memory.
	emptyTimeout = time.Minute
)

// Cache holds chunks with older data, which no longer count against the budget of their pool. The pools of a node share one
// cache, so the newest data displaces the oldest, whichever log dir it belongs to.
type Cache struct {
	// The cache lends memory to its readers: they hold copies of cached data, or whole chunks (read.go).
	lendableBytes int64        // the most bytes that readers may hold; 0 if the cache is disabled
	lentBytes     atomic.Int64 // the bytes that readers hold now

	mu         sync.Mutex
	limitBytes int64        // the size above which the oldest chunk is reused for new data
	chunks     stdlist.List // of *chunk, in the order of removal: empty chunks first, then from oldest to newest
}

// NewCache returns a cache of up to the given number of bytes. With 0 it never holds anything.
func NewCache(bytes int64) *Cache {
	return &Cache{limitBytes: bytes, lendableBytes: LendableBytes(bytes)}
}

// enabled reports whether the cache was created with a size.
func (c *Cache) enabled() bool { return c.lendableBytes > 0 }

// sizeBytes returns the size of the cache. c.mu must be held.
func (c *Cache) sizeBytes() int64 { return int64(c.chunks.Len()) * ChunkSize }

// cacheEntry is the state of a chunk that is or was in the cache. Cache.mu guards it. Once a chunk has entered the cache,
// Cache.mu also guards chunk.usedSlabs, the number of its slabs that hold data.
type cacheEntry struct {
	expiresAt time.Time        // when trim removes the chunk
	element   *stdlist.Element // in Cache.chunks; nil once the chunk has left the cache
	readers   int              // reads in progress; if the chunk has left the cache, the last reader unmaps it
}

// moveToCache takes a chunk out of the budget and keeps its parked slabs readable. It reports false and changes nothing
// if a log or a reader holds a slab of the chunk. p.mu must be held.
func (p *Pool) moveToCache(ch *chunk) bool {
	if ch.parkedSlabs < ch.usedSlabs {
		return false // a slab is in use but not parked
	}
	// Drop the pool's reference to each parked slab. If one has a reader, restore the references dropped so far.
	for i, s := range ch.slabs {
		if !s.parked {
			continue
		}
		if dropped := s.tryDropPoolRef(); !dropped {
			restorePoolRefs(ch.slabs[:i])
			return false
		}
	}
	// Take the free slabs and the parked slabs off the pool's lists.
	for _, s := range ch.slabs {
		if !s.parked { // s is free, because all used slabs are parked
			p.free[ch.kind].Remove(s)
			continue
		}
		p.unpark(s)
		p.inUseBytes -= int64(len(s.mem))
	}
	p.cache.add(ch)
	p.mappedBytes -= ChunkSize
	// The chunk's free slabs have left the pool too, so the pool's free memory may be at a new minimum.
	p.minFreeBytes = min(p.minFreeBytes, p.mappedBytes-p.inUseBytes)
	return true
}

// tryDropPoolRef drops the pool's reference if it is the only one, and reports whether it did. It keeps the
// generation, so that readers look for the slab in the cache. pool.mu must be held.
func (s *Slab) tryDropPoolRef() bool {
	v := s.state.Load() // generation<<32 | references
	references := uint32(v)
	return references == 1 && s.state.CompareAndSwap(v, v-1)
}

// restorePoolRefs undoes tryDropPoolRef for the parked slabs.
func restorePoolRefs(slabs []*Slab) {
	for _, s := range slabs {
		if s.parked {
			s.state.Add(1)
		}
	}
}

// add makes ch the newest chunk. The mutex of its pool must be held.
func (c *Cache) add(ch *chunk) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ch.cached = &cacheEntry{expiresAt: time.Now().Add(cacheTimeout), element: c.chunks.PushBack(ch)}
	ch.pool().cachedBytes.Add(ChunkSize)
}

// drop makes a cached slab unreadable, unless it has been recycled since the given generation. If that leaves its chunk
// empty, the chunk becomes the next to be reused.
func (c *Cache) drop(s *Slab, generation uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !s.Readable(generation) {
		return
	}
	s.state.Add(1 << 32) // advances the generation, which is in the high 32 bits
	s.chunk.usedSlabs--
	if s.chunk.usedSlabs == 0 {
		s.chunk.cached.expiresAt = time.Now().Add(emptyTimeout)
		c.chunks.MoveToFront(s.chunk.cached.element)
	}
}

// expirePool makes the chunks of a pool the next to be removed by trim.
func (c *Cache) expirePool(p *Pool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for e := c.chunks.Front(); e != nil; {
		next := e.Next()
		if ch := e.Value.(*chunk); ch.pool() == p {
			ch.cached.expiresAt = time.Time{}
			c.chunks.MoveToFront(e)
		}
		e = next
	}
}

// takeFirst removes the first chunk if isDue returns true for it, and hands its mapping to the caller. If that chunk has
// readers, its last reader will unmap it instead, and takeFirst goes on to the next chunk. ok is false once no chunk is
// left, or the first one is not due. isDue is called with c.mu held.
func (c *Cache) takeFirst(isDue func(*chunk) bool) (_ mapping, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for e := c.chunks.Front(); e != nil && isDue(e.Value.(*chunk)); e = c.chunks.Front() {
		ch := c.chunks.Remove(e).(*chunk)
		ch.cached.element = nil
		ch.pool().cachedBytes.Add(-ChunkSize)
		for _, s := range ch.slabs {
			s.state.Add(1 << 32) // advances the generation, so that no new read can begin
		}
		if ch.cached.readers == 0 {
			return ch.mapping, true
		}
	}
	return mapping{}, false
}

// takeSurplus returns the memory of a chunk for new data, if the first chunk is empty or the cache is over its limit.
func (c *Cache) takeSurplus() (_ mapping, ok bool) {
	return c.takeFirst(func(ch *chunk) bool { return ch.usedSlabs == 0 || c.sizeBytes() > c.limitBytes })
}

// trim unmaps the chunks that have timed out or exceed the limit. It holds no lock while it unmaps, so appends are not
// delayed.
func (c *Cache) trim(now time.Time) {
	isDue := func(ch *chunk) bool { return c.sizeBytes() > c.limitBytes || !now.Before(ch.cached.expiresAt) }
	for {
		m, ok := c.takeFirst(isDue)
		if !ok {
			return
		}
		m.unmap()
	}
}

// SetLimit changes the size of the cache. It returns when the oldest chunks beyond that size are unmapped, except for those
// that readers hold. It never waits for a disk.
func (c *Cache) SetLimit(bytes int64) {
	c.mu.Lock()
	c.limitBytes = bytes
	c.mu.Unlock()
	c.trim(time.Now())
}

// Size returns the memory that the cache has now, and the size to which it may grow.
func (c *Cache) Size() (bytes, limit int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sizeBytes(), c.limitBytes
}

// CachedBytes returns the part of the cache that holds the data of this pool.
func (p *Pool) CachedBytes() int64 { return p.cachedBytes.Load() }
