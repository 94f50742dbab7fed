package slab

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/wait"
)

const (
	// maxWriteBudget bounds the part of the budget that is meant for unwritten data, in bytes. More does not make writes faster.
	maxWriteBudget = 256 << 20
	// urgentBytes is how far GetUrgent may exceed the limit of Get.
	urgentBytes = 4 * ChunkSize
)

// Stats is a snapshot of a pool. Sizes are in bytes.
type Stats struct {
	Budget    int64
	Mapped    int64 // mapped from the system
	InUse     int64 // owned by logs or parked
	Parked    int64 // the part of InUse that may be evicted
	Evictions int64 // number of evicted slabs
	Refused   int64 // number of Gets that returned nil

	Cached     int64 // the pool's part of the cache, which is not part of Mapped
	CacheRead  int64 // read from that part
	CacheLimit int64 // the size that the whole cache may have now
}

// list is a doubly linked list of slabs.
type list struct{ wait.List[Slab, *Slab] }

// Pool hands out slabs, the buffers for appended batches, under one memory budget. A log owns a slab while it fills and writes
// it. The log then parks the slab: it gives the slab back to the pool, where the data stays readable until the pool evicts it.
// Instead of being evicted, a cacheable slab moves to the cache, which keeps older data outside the budget.
//
// The pool maps memory in chunks, and divides each chunk into slabs of one kind. The kind is the slab's size (its Class)
// and whether it is cacheable. All sizes are in bytes.
type Pool struct {
	budget         int64
	writeBudget    int64 // the part of the budget for unwritten data; the rest is for readers
	maxMappedBytes int64 // the most that Get maps: the budget, plus what it may add when nothing can be evicted

	cache          *Cache
	cachedBytes    atomic.Int64 // the pool's part of the cache
	cacheReadBytes atomic.Int64 // bytes that readers were given from that part

	// heldByReaders is set while readers hold so much memory that appends may find none. get sets it when nothing is
	// left within the budget, and Trim recomputes it from readerHeldBytes.
	heldByReaders atomic.Bool
	// readerHeldBytes is the total size of the slabs that have a reader, that is, more than one reference.
	readerHeldBytes atomic.Int64

	// mu guards the fields below. Stats describes the counters.
	mu           sync.Mutex
	free         [numKinds]list // unused slabs
	emptyChunks  [numKinds]int  // number of chunks with no slab in use
	parkedSlabs  list           // parked slabs, oldest first
	mappedBytes  int64
	inUseBytes   int64
	parkedBytes  int64
	skippedBytes int64 // the part of parkedBytes that eviction has postponed; see skip
	evictions    int64
	refusedGets  int64
	closed       bool

	// minFreeBytes is the lowest amount of free mapped memory since minFreeSince. That much was never needed in that time,
	// so Trim may unmap it.
	minFreeBytes int64
	minFreeSince time.Time
}

// New creates a pool with the given budget in bytes. No memory is mapped until the first Get.
func New(budget int64) *Pool { return NewWithCache(budget, NewCache(0)) }

// NewWithCache creates a pool that moves older data to the cache, which other pools may share.
func NewWithCache(budget int64, cache *Cache) *Pool {
	budget = max(budget, 2*ChunkSize)
	writeBudget := min(budget, maxWriteBudget)
	return &Pool{budget: budget, writeBudget: writeBudget, maxMappedBytes: budget + max(writeBudget/4, ChunkSize), cache: cache}
}

// Get returns a slab with one reference, which the caller owns. The slab is of class c, or of any class if memory is
// short. Its bytes are not zeroed. Get returns nil if the budget is used up by slabs that are being written or read.
func (p *Pool) Get(c Class) *Slab { return p.get(kindOf(c, false /* cacheable */), p.maxMappedBytes) }

// GetCacheable is like Get, for data that should move to the cache when it would be evicted.
func (p *Pool) GetCacheable(c Class) *Slab {
	return p.get(kindOf(c, p.cache.enabled()), p.maxMappedBytes)
}

// GetUrgent is like Get, but may exceed the limit by urgentBytes. It is for appends that the broker cannot work without:
// transaction markers, internal topics and the metadata log.
func (p *Pool) GetUrgent(c Class) *Slab {
	return p.get(kindOf(c, false /* cacheable */), p.maxMappedBytes+urgentBytes)
}

// get allocates a slab while keeping at most limit bytes mapped. It tries five steps in order, and starts over whenever
// a step has made memory available.
func (p *Pool) get(k kind, limit int64) *Slab {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil
	}
	for {
		// 1. Use a free slab.
		if s := p.free[k].First; s != nil {
			return p.take(s)
		}
		// 2. Map a chunk within the budget.
		if p.mappedBytes+ChunkSize <= p.budget && p.mapChunk(k) {
			continue
		}
		// 3. Evict parked slabs, move a chunk to the cache, or reuse an empty chunk.
		if p.reclaim(k) {
			continue
		}
		// 4. Use a free slab of another kind.
		if s := p.freeSlabOfOtherKind(k); s != nil {
			return p.take(s)
		}
		// 5. Exceed the budget, since nothing is free or can be evicted. Have further reads use the files (HeldByReaders).
		p.heldByReaders.Store(true)
		if p.mappedBytes+ChunkSize <= limit && p.mapChunk(k) {
			continue
		}
		p.refusedGets++
		return nil
	}
}

// freeSlabOfOtherKind returns a free slab of another kind than k, preferring larger ones, or nil. This is needed when many
// logs change class at once: every chunk then still has a slab in use, so none can be divided into slabs of kind k.
func (p *Pool) freeSlabOfOtherKind(k kind) *Slab {
	for other := k + 1; other < numKinds; other++ {
		if s := p.free[other].First; s != nil {
			return s
		}
	}
	for other := k - 1; other >= 0; other-- {
		if s := p.free[other].First; s != nil {
			return s
		}
	}
	return nil
}

// HeldByReaders reports whether memory is short because readers hold it. Data that is also in a file should then be
// served from the file, because a slow reader keeps its slabs from being evicted.
func (p *Pool) HeldByReaders() bool { return p.heldByReaders.Load() }

// LowUsage reports whether slabs owned by logs take less than a quarter of the memory for unwritten data. Only then may
// a log move to larger slabs, because with many logs, a large slab for each would not fit.
func (p *Pool) LowUsage() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.inUseBytes-p.parkedBytes < p.writeBudget/4
}

// HighUsage reports whether slabs owned by logs take more than half of the memory for unwritten data. A log should then
// give up its partly filled slab once that is written.
func (p *Pool) HighUsage() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.inUseBytes-p.parkedBytes > p.writeBudget/2
}

// Pressure measures how much of the budget is owned by logs, as opposed to parked or free. It is 0 up to three quarters
// of the budget and 1 just above. It rises by one for each further sixteenth, and so reaches FullPressure when logs own
// the whole budget.
func (p *Pool) Pressure() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	over := p.inUseBytes - p.parkedBytes - p.budget/4*3
	if over <= 0 {
		return 0
	}
	return 1 + int(over/(p.budget/16))
}

// FullPressure is the Pressure at which appends should wait. Get begins to fail soon after.
const FullPressure = 5

// take moves a slab from free to owned.
func (p *Pool) take(s *Slab) *Slab {
	p.free[s.chunk.kind].Remove(s)
	if s.chunk.usedSlabs == 0 {
		p.emptyChunks[s.chunk.kind]--
	}
	s.chunk.usedSlabs++
	p.inUseBytes += int64(len(s.mem))
	p.minFreeBytes = min(p.minFreeBytes, p.mappedBytes-p.inUseBytes)
	s.state.Add(1) // the caller's reference
	return s
}

// reclaim tries to make room for a slab of kind k. It reports whether get should try again: a slab of kind k is free, or a
// chunk has been unmapped or has moved to the cache.
func (p *Pool) reclaim(k kind) bool {
	if p.evictFor(k) {
		return true
	}
	return p.reuseEmptyChunk(k)
}

// Eviction goes through the parked slabs from the oldest on. It passes over two sorts of slabs, and moves them to the end
// of the list:
//
//   - A busy slab has a reader, and cannot be evicted.
//   - A skipped slab is cacheable, but its chunk cannot move to the cache yet, because a log or a reader holds a slab of
//     that chunk. Evicting the slab would keep its data out of the cache.
//
// The chunk of a skipped slab can usually move when eviction next reaches the slab. But an idle log may own its slab for
// much longer, so a slab may be skipped repeatedly. Two conditions keep a scan from skipping the same slabs forever. If either
// fails, a slab that was skipped before is evicted:
//
//   - The skipped slabs are a small part of the parked memory, so the list has other slabs to try. With 64 MiB parked, less
//     than 16 MiB may be skipped.
//   - The scan has met no busy slab. Otherwise all those other slabs might be busy.
const (
	// maxBusyPerScan is the number of busy slabs after which one scan gives up.
	maxBusyPerScan = 512
	// A slab is skipped again only while the skipped slabs make up less than 1/skippedDivisor of the parked memory.
	skippedDivisor = 4
)

// evictFor evicts the oldest parked slabs until there is room for a slab of kind k. Like reclaim, it reports whether get
// should try again.
func (p *Pool) evictFor(k kind) bool {
	now := time.Now()
	busy := 0           // the number of busy slabs that the scan has met
	var firstBusy *Slab // when the scan meets this slab again, it has seen every slab
	// Each iteration looks at the oldest slab, and either removes it from the list or moves it to the end.
	for s := p.parkedSlabs.First; s != nil && s != firstBusy && busy < maxBusyPerScan; s = p.parkedSlabs.First {
		if s.chunk.kind.cacheable() {
			if p.moveToCache(s.chunk) {
				return true
			}
			firstTime := !s.skipped
			maySkipAgain := busy == 0 && p.skippedBytes < p.parkedBytes/skippedDivisor
			if firstTime || maySkipAgain {
				p.skip(s, now)
				firstBusy = nil // s is now behind firstBusy in the list, and the scan must be able to reach s again
				continue
			}
		}
		if evicted := s.evict(); !evicted { // s is busy
			p.requeue(s, now)
			firstBusy = cmp.Or(firstBusy, s)
			busy++
			continue
		}
		p.unpark(s)
		p.evictions++
		p.put(s)
		// s is free now. If it is of another kind, that helps only once its whole chunk is free.
		if s.chunk.kind == k {
			return true
		}
		if s.chunk.usedSlabs == 0 {
			p.reuse(s.chunk, k)
			return true
		}
	}
	return false
}

// reuseEmptyChunk looks for an empty chunk of another kind than k, and reports whether there was one. Pool.reuse divides that
// chunk into slabs of kind k, or unmaps it if the pool is over its budget.
func (p *Pool) reuseEmptyChunk(k kind) bool {
	for other := range numKinds {
		if other == k || p.emptyChunks[other] == 0 {
			continue
		}
		for f := p.free[other].First; f != nil; f = f.Next {
			if f.chunk.usedSlabs == 0 {
				p.reuse(f.chunk, k)
				return true
			}
		}
	}
	return false
}

// skip counts a parked slab as skipped, and postpones its eviction.
func (p *Pool) skip(s *Slab, now time.Time) {
	if !s.skipped {
		s.skipped = true
		p.skippedBytes += int64(len(s.mem))
	}
	p.requeue(s, now)
}

// requeue makes a parked slab the last to be evicted.
func (p *Pool) requeue(s *Slab, now time.Time) {
	p.parkedSlabs.Remove(s)
	p.parkedSlabs.Push(s)
	s.parkedAt = now
}

// put adds an unreferenced slab to the free list. The caller has already advanced its generation, the counter by which
// readers detect that a slab was recycled.
func (p *Pool) put(s *Slab) {
	p.inUseBytes -= int64(len(s.mem))
	s.chunk.usedSlabs--
	if s.chunk.usedSlabs == 0 {
		p.emptyChunks[s.chunk.kind]++
	}
	p.free[s.chunk.kind].PushFront(s) // reuse it first, while it is in the CPU cache
	if p.closed && s.chunk.usedSlabs == 0 {
		p.unmap(s.chunk)
	}
}

// recycle frees a slab whose last reference was released by an owner or a reader.
func (p *Pool) recycle(s *Slab) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s.state.Store(nextGenerationState(s.state.Load()))
	p.put(s)
}

// nextGenerationState returns the state that a slab gets when it is recycled: the next generation, with no references.
// Slab.state has the generation in its high 32 bits, and the number of references in its low 32 bits.
func nextGenerationState(state uint64) uint64 { return (state>>32 + 1) << 32 }

// Park transfers the caller's reference to the pool. The slab stays readable until the pool evicts it.
func (p *Pool) Park(s *Slab) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.parked {
		panic("slab: parked twice")
	}
	if p.closed {
		p.releaseLocked(s)
		return
	}
	s.parked = true
	s.chunk.parkedSlabs++
	s.parkedAt = time.Now()
	p.parkedSlabs.Push(s)
	p.parkedBytes += int64(len(s.mem))
}

// Drop removes a parked or cached slab because its data was truncated or deleted. It does nothing if the slab
// has been recycled since the given generation.
func (p *Pool) Drop(s *Slab, generation uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !s.Readable(generation): // already recycled
	case s.chunk.cached != nil:
		p.cache.drop(s, generation)
	case s.parked:
		p.unpark(s)
		p.releaseLocked(s)
	}
}

// releaseLocked is Slab.Release for a caller that holds p.mu.
func (p *Pool) releaseLocked(s *Slab) {
	v := s.state.Add(^uint64(0)) // subtracts 1 from the references, which are the low 32 bits
	s.countRelease(v)            // updates p.readerHeldBytes
	if references := uint32(v); references == 0 {
		s.state.Store(nextGenerationState(v))
		p.put(s)
	}
}

// unpark takes a slab off the eviction list. It does not change the slab's references.
func (p *Pool) unpark(s *Slab) {
	if s.skipped {
		p.skippedBytes -= int64(len(s.mem))
	}
	s.parked, s.skipped = false, false
	s.chunk.parkedSlabs--
	p.parkedSlabs.Remove(s)
	p.parkedBytes -= int64(len(s.mem))
}

// Trim keeps an idle process small, and is called periodically. It evicts the slabs that have been parked for at least
// maxIdle, or moves them to the cache, and unmaps memory that has been unused for as long. It also updates
// HeldByReaders, and removes old data from the cache.
func (p *Pool) Trim(maxIdle time.Duration) { p.trim(time.Now(), maxIdle) }

func (p *Pool) trim(now time.Time, maxIdle time.Duration) {
	p.mu.Lock()
	p.trimParked(now, maxIdle)
	p.trimFree(now, maxIdle)
	p.mu.Unlock()
	p.cache.trim(now)
}

// trimParked evicts the slabs that have been parked for at least maxIdle. Cacheable slabs move to the cache
// instead, unless they are already older than the cache would keep them. A slab that cannot be evicted or moved stays
// parked.
func (p *Pool) trimParked(now time.Time, maxIdle time.Duration) {
	var chunks []*chunk // to be moved after the loop, because moveToCache changes p.parkedSlabs
	for s := p.parkedSlabs.First; s != nil && now.Sub(s.parkedAt) >= maxIdle; {
		next := s.Next
		if s.chunk.kind.cacheable() && now.Sub(s.parkedAt) < cacheTimeout {
			chunks = append(chunks, s.chunk)
		} else if s.evict() {
			p.unpark(s)
			p.evictions++
			p.put(s)
		}
		s = next
	}
	for _, ch := range slices.Compact(chunks) {
		if ch.cached == nil { // Compact removes only adjacent duplicates, so ch may already have moved
			p.moveToCache(ch)
		}
	}
}

// trimFree updates heldByReaders. Once per period of length maxIdle, it also unmaps as much memory as was free throughout
// that period. If maxIdle is 0, it unmaps all empty chunks.
func (p *Pool) trimFree(now time.Time, maxIdle time.Duration) {
	p.heldByReaders.Store(p.readerHeldBytes.Load() > p.budget/2)
	if maxIdle == 0 {
		p.minFreeBytes = p.mappedBytes - p.inUseBytes
	}
	if now.Sub(p.minFreeSince) >= maxIdle {
		p.minFreeSince = now
		p.unmapFree(p.minFreeBytes)
		p.minFreeBytes = p.mappedBytes - p.inUseBytes
	}
}

// unmapFree unmaps empty chunks, up to the given number of bytes.
func (p *Pool) unmapFree(bytes int64) {
	for k := range p.free {
		for s := p.free[k].Last; s != nil && bytes >= ChunkSize; {
			if s.chunk.usedSlabs != 0 {
				s = s.Prev
				continue
			}
			p.unmap(s.chunk)
			bytes -= ChunkSize
			s = p.free[k].Last // start over, because unmap has removed the chunk's slabs from the list
		}
	}
}

// Close evicts and unmaps all slabs. A slab that is still referenced is unmapped by its last Release.
func (p *Pool) Close() {
	p.mu.Lock()
	p.closed = true
	p.cache.expirePool(p) // only this pool's chunks
	for s := p.parkedSlabs.First; s != nil; s = p.parkedSlabs.First {
		p.unpark(s)
		p.releaseLocked(s)
	}
	p.mu.Unlock()
	p.Trim(0) // unmaps the empty chunks, and the expired chunks in the cache
}

// Stats returns a snapshot of the pool's counters.
func (p *Pool) Stats() Stats {
	_, cacheLimit := p.cache.Size()
	p.mu.Lock()
	defer p.mu.Unlock()
	return Stats{
		Budget: p.budget, Mapped: p.mappedBytes, InUse: p.inUseBytes, Parked: p.parkedBytes,
		Evictions: p.evictions, Refused: p.refusedGets,
		Cached: p.cachedBytes.Load(), CacheLimit: cacheLimit, CacheRead: p.cacheReadBytes.Load(),
	}
}
