package slab

import "sync"

// This file reads a slab, a buffer of appended batches. Slabs are carved from larger mappings called chunks. How a slab is
// read depends on its state (doc.go):
//
//   - While a log or the pool holds the slab, a reader takes a reference and reads it in place.
//   - Once the slab's chunk has moved to the cache, the slab has no references. The reader is counted on the chunk instead,
//     which keeps the whole chunk mapped.
//   - A slab that has been recycled has a new generation, and its old bytes cannot be read.
//
// The memory that readers of the cache hold is said to be lent, and is limited to LendableBytes.

// Ref keeps the result of Read valid. The holder must call Release exactly once.
type Ref interface{ Release() }

// Read returns bytes [from, to) of the slab, which must no longer change. generation is the slab's Generation when the
// bytes were written. ok is false if the slab has been recycled since then, or if readers hold too much of the cache.
func (s *Slab) Read(generation uint32, from, to int) (mem []byte, ref Ref, ok bool) {
	if s.TryRetain(generation) {
		return s.mem[from:to:to], s, true
	}
	// The slab is in the cache, is being moved there, or has been recycled.
	if to-from <= Medium.Bytes() {
		return s.readCopy(generation, from, to)
	}
	return s.readLarge(generation, from, to)
}

// readCopy serves a small read from the cache. It returns a copy, because a reader that held the slab itself would keep a
// whole chunk mapped for a few bytes.
func (s *Slab) readCopy(generation uint32, from, to int) ([]byte, Ref, bool) {
	class := Small
	if to-from > Small.Bytes() {
		class = Medium
	}
	// The copy counts as lent memory until its Release.
	if !s.Readable(generation) || !s.pool.lend(class.Bytes()) {
		return nil, nil, false
	}
	c, _ := copyBuffers[class].Get().(*copyBuffer)
	if c == nil {
		c = &copyBuffer{class: class, mem: make([]byte, class.Bytes())}
	}
	c.pool = s.pool
	mem := c.mem[: to-from : to-from]
	if !s.Copy(mem, generation, from) {
		c.Release()
		return nil, nil, false
	}
	return mem, c, true
}

// copyBuffer holds the result of readCopy, and is its Ref.
type copyBuffer struct {
	pool  *Pool
	class Class
	mem   []byte
}

// copyBuffers holds unused *copyBuffer values, indexed by size class: Small and Medium.
var copyBuffers [Medium + 1]sync.Pool

func (c *copyBuffer) Release() {
	c.pool.cache.lentBytes.Add(-int64(len(c.mem)))
	c.pool = nil
	copyBuffers[c.class].Put(c)
}

// readLarge serves a large read from the cache, without a copy.
func (s *Slab) readLarge(generation uint32, from, to int) ([]byte, Ref, bool) {
	switch s.acquire(generation) {
	case recycled:
		return nil, nil, false
	case retained: // an attempt to move the slab to the cache was undone; see acquire
		return s.mem[from:to:to], s, true
	}
	// The slab is in the cache. The reader keeps the whole chunk mapped, and is charged for all of it.
	if !s.pool.lend(ChunkSize) {
		s.releaseCached()
		return nil, nil, false
	}
	s.pool.cacheReadBytes.Add(int64(to - from))
	return s.mem[from:to:to], (*lentSlab)(s), true
}

// lentSlab is the Ref of a slab in the cache.
type lentSlab Slab

func (s *lentSlab) Release() {
	s.pool.cache.lentBytes.Add(-ChunkSize)
	(*Slab)(s).releaseCached()
}

// Copy fills dst with the slab's bytes [from, from+len(dst)). It reports false if the slab has been recycled since the
// given generation.
func (s *Slab) Copy(dst []byte, generation uint32, from int) bool {
	switch s.acquire(generation) {
	case recycled:
		return false
	case retained:
		defer s.Release()
	case inCache:
		defer s.releaseCached()
		s.pool.cacheReadBytes.Add(int64(len(dst)))
	}
	copy(dst, s.mem[from:])
	return true
}

// Readable reports whether the slab has not been recycled since the given generation.
func (s *Slab) Readable(generation uint32) bool { return s.Generation() == generation }

// access is the result of acquire.
type access int8

const (
	recycled access = iota // the data is gone, and there is nothing to release
	retained               // the caller has a reference, and must call Slab.Release
	inCache                // the caller counts as a reader of the cached chunk, and must call Slab.releaseCached
)

// acquire keeps the slab's memory from being reused or unmapped, unless the slab has been recycled since the given
// generation.
func (s *Slab) acquire(generation uint32) access {
	if s.TryRetain(generation) {
		return retained
	}
	if !s.Readable(generation) {
		return recycled
	}
	// The slab still has the generation, but no references. It is in the cache, or Pool.moveToCache is trying to move it
	// there. moveToCache drops the references of a chunk's slabs, and restores them if a slab turns out to have a reader. It
	// holds pool.mu meanwhile, so taking that lock waits for the outcome.
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	if s.TryRetain(generation) { // moveToCache has restored the reference
		return retained
	}
	if s.chunk.cached == nil {
		return recycled
	}
	if s.retainCached(generation) {
		return inCache
	}
	return recycled
}

// retainCached begins a read of a cached slab. It reports false if the slab has been recycled since the given generation.
func (s *Slab) retainCached(generation uint32) bool {
	s.pool.cache.mu.Lock()
	defer s.pool.cache.mu.Unlock()
	if !s.Readable(generation) {
		return false
	}
	s.chunk.cached.readers++
	return true
}

// releaseCached ends a read of a cached slab. If the chunk has left the cache meanwhile, its last reader unmaps it.
func (s *Slab) releaseCached() {
	s.pool.cache.mu.Lock()
	c := s.chunk.cached
	c.readers--
	leftCache := c.element == nil
	mustUnmap := c.readers == 0 && leftCache
	s.pool.cache.mu.Unlock()
	if mustUnmap {
		s.chunk.unmap()
	}
}

// LendableBytes returns how much memory the readers of a cache of the given size may hold: an eighth of the size, but at
// least two chunks and at most 512 MiB. The amount is kept small because Cache.SetLimit cannot free memory that readers hold.
func LendableBytes(cacheBytes int64) int64 {
	if cacheBytes == 0 {
		return 0
	}
	return min(max(cacheBytes/8, 2*ChunkSize), 512<<20)
}

// lend reserves n bytes for a reader of the cache, and reports whether they were available.
func (p *Pool) lend(n int) bool {
	if p.cache.lentBytes.Add(int64(n)) <= p.cache.lendableBytes {
		return true
	}
	p.cache.lentBytes.Add(-int64(n))
	return false
}

// CacheHeldByReaders reports whether readers are close to the limit of LendableBytes, which means above three quarters of it.
// Further reads may then be refused, and have to use the segment files instead.
func (p *Pool) CacheHeldByReaders() bool { return p.cache.lentBytes.Load() > p.cache.lendableBytes/4*3 }
