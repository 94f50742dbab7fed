package slab

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// mapping is ChunkSize bytes of anonymous memory.
type mapping struct{ mem []byte }

// newMapping maps fresh memory, and reports false if the system has none. It asks for a huge page, which saves CPU time
// for copying data in and writing it out: there are fewer TLB misses, and the kernel pins one page instead of 512.
func newMapping() (m mapping, ok bool) {
	mem, err := unix.Mmap(-1, 0, ChunkSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return m, false
	}
	_ = unix.Madvise(mem, unix.MADV_HUGEPAGE) // fails if the kernel has no huge pages
	return mapping{mem}, true
}

func (m mapping) unmap() {
	if err := unix.Munmap(m.mem); err != nil {
		panic(fmt.Sprintf("slab: unmap %d bytes: %v", len(m.mem), err))
	}
}

// kind is what the slabs of a chunk have in common: their Class, which is their size, and whether they are cacheable,
// that is, may move to the Cache that keeps older data for consumers that are behind. A kind is encoded as 2*class, plus 1 if
// cacheable.
//
// The cache takes only whole chunks, so that it can return any amount of memory to the system at once. Cacheable slabs
// therefore never share a chunk with other slabs.
type kind int8

// numKinds is the number of kinds.
const numKinds = 2 * kind(numClasses)

func kindOf(c Class, cacheable bool) kind {
	if cacheable {
		return 2*kind(c) + 1
	}
	return 2 * kind(c)
}

func (k kind) class() Class { return Class(k / 2) }

func (k kind) cacheable() bool { return k%2 == 1 }

// chunk is one mapping, carved into slabs of one kind.
type chunk struct {
	mapping
	kind        kind
	slabs       []*Slab
	usedSlabs   int         // number of slabs that are not free
	parkedSlabs int         // number of used slabs that are parked: their log has finished with them, and the pool may evict them
	cached      *cacheEntry // set when the chunk moves to the cache for good; later only its mapping may be reused
}

func (ch *chunk) pool() *Pool { return ch.slabs[0].pool }

// mapChunk adds a chunk to the pool and carves it into free slabs of kind k. It takes the memory from the cache if the
// cache can spare a chunk, and otherwise maps fresh memory. It reports false if both fail. The caller checks the budget.
// p.mu must be held, as for all methods of Pool in this file.
func (p *Pool) mapChunk(k kind) bool {
	m, ok := p.cache.takeSurplus()
	if !ok {
		m, ok = newMapping()
	}
	if ok {
		p.carve(m, k)
		p.mappedBytes += ChunkSize
	}
	return ok
}

// carve divides a mapping into free slabs of kind k.
func (p *Pool) carve(m mapping, k kind) {
	size := k.class().Bytes()
	ch := &chunk{mapping: m, kind: k, slabs: make([]*Slab, ChunkSize/size)}
	slabs := make([]Slab, len(ch.slabs))
	for i := range slabs {
		s := &slabs[i]
		at := i * size
		s.mem = m.mem[at : at+size : at+size]
		s.pool = p
		s.chunk = ch
		s.class = k.class()
		ch.slabs[i] = s
		p.free[k].Push(s)
	}
	p.emptyChunks[k]++
}

// reuse carves an empty chunk into slabs of kind k, which is cheaper than having the kernel clear fresh memory. If the
// pool is over its budget, the chunk is unmapped instead.
func (p *Pool) reuse(ch *chunk, k kind) {
	if p.mappedBytes > p.budget {
		p.unmap(ch)
		return
	}
	p.carve(p.dissolve(ch), k)
}

// dissolve removes an empty chunk's slabs from the pool, and returns the chunk's memory. Stale pointers to the slabs are
// harmless: the slabs have no references, and their generation has advanced, so TryRetain fails on them.
func (p *Pool) dissolve(ch *chunk) (m mapping) {
	for _, s := range ch.slabs {
		p.free[ch.kind].Remove(s)
		s.mem = nil
	}
	p.emptyChunks[ch.kind]--
	m, ch.mapping = ch.mapping, mapping{}
	return m
}

// unmap returns an empty chunk to the system.
func (p *Pool) unmap(ch *chunk) {
	p.dissolve(ch).unmap()
	p.mappedBytes -= ChunkSize
}
