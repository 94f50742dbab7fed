package slab

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// mapping is ChunkSize bytes of anonymous memory.
type mapping struct {
	mem  []byte
	huge bool // a huge page was requested (pages.go)
}

// chunk is one mapping, carved into slabs of one class.
type chunk struct {
	mapping
	slabs []*Slab
	used  int // number of slabs that are not free
}

// mapChunk maps a chunk and carves it into free slabs of class c. It reports whether the mapping succeeded.
func (p *Pool) mapChunk(c Class) bool {
	mem, err := unix.Mmap(-1, 0, ChunkSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return false
	}
	m := mapping{mem: mem}
	m.advise(p.throughput.high)
	p.carve(m, c)
	p.mapped += ChunkSize
	return true
}

// carve divides a mapping into free slabs of class c.
func (p *Pool) carve(m mapping, c Class) {
	ch := &chunk{mapping: m}
	size := c.Bytes()
	for at := 0; at < ChunkSize; at += size {
		s := &Slab{mem: m.mem[at : at+size : at+size], pool: p, chunk: ch, class: c}
		ch.slabs = append(ch.slabs, s)
		p.free[c].push(s)
	}
	p.emptyChunks[c]++
}

// reuse carves an empty chunk into slabs of class c, which is cheaper than having the kernel clear fresh memory. If the
// pool is over its budget, the chunk is unmapped instead.
func (p *Pool) reuse(ch *chunk, c Class) {
	if p.mapped > p.budget {
		p.unmap(ch)
		return
	}
	p.carve(p.dissolve(ch), c)
}

// dissolve removes an empty chunk's slabs from the pool. Stale pointers to them are harmless: the slabs have no
// references, and their generation has advanced.
func (p *Pool) dissolve(ch *chunk) (m mapping) {
	for _, s := range ch.slabs {
		p.free[s.class].remove(s)
		s.mem = nil
	}
	p.emptyChunks[ch.slabs[0].class]--
	m, ch.mapping = ch.mapping, mapping{}
	return m
}

// unmap returns an empty chunk to the system.
func (p *Pool) unmap(ch *chunk) {
	mem := p.dissolve(ch).mem
	if err := unix.Munmap(mem); err != nil {
		panic(fmt.Sprintf("slab: unmap %d bytes: %v", len(mem), err))
	}
	p.mapped -= ChunkSize
}
