package slab

import (
	"sync"
	"sync/atomic"
	"time"
)

// evictScan bounds how many parked slabs that are being read one Get steps over.
const evictScan = 512

// Stats is a snapshot of a pool, bytes unless the name says otherwise.
type Stats struct {
	Budget    int64
	Mapped    int64 // mapped from the system
	InUse     int64 // owned by logs or parked
	Parked    int64 // of these: written, may be evicted
	Evictions int64 // count since start
	Refused   int64 // Gets that returned nil
}

// Pool hands out slabs under one budget.
type Pool struct {
	budget  int64
	working int64 // of it, what data on its way to the disk may take; the rest is for readers
	limit   int64 // budget and over-commit
	modest  int64 // what want begins with

	// heldByReaders says that readers hold so much that writers could go without.
	heldByReaders atomic.Bool
	// held is the bytes of slabs that have more than one reference: readers are at them.
	held atomic.Int64

	mu          sync.Mutex
	free        [classes]list // carved, unused
	emptyChunks [classes]int  // chunks none of whose slabs is in use
	oldest      list          // parked, oldest first
	want        int64         // up to here a new chunk comes before evicting
	missedAt    time.Time     // when want was last found too small, or lowered
	mapped      int64
	inUse       int64
	parked      int64
	evictions   int64
	refused     int64
	closed      bool
	throughput  throughput

	minFree      int64 // the least memory that was free since spareAt
	minFreeSince time.Time
}

// New makes a pool. Nothing is mapped until the first Get.
func New(budget int64) *Pool {
	budget = max(budget, 2*ChunkSize)
	working := min(budget, workingBytes)
	modest := min(budget, max(working/4, modestBytes))
	return &Pool{budget: budget, working: working, limit: budget + max(working/4, ChunkSize), modest: modest, want: modest}
}

// workingBytes is how much of a large budget is for data on its way to the disk. More does not make writing faster.
const workingBytes = 256 << 20

// modestBytes is from how much memory on a pool evicts before it takes more. Fresh memory has to be cleared, under a
// hypervisor twice, which costs more than the append: producing the first 2 GB to 16 partitions took 1.37 CPU s/GB
// and 355 MB/s with 256 MB at once, 1.04 and 395 with 64.
const modestBytes = 16 << 20

// Missed says that a reader came for what was evicted not long ago: more memory would have served it.
func (p *Pool) Missed() {
	p.mu.Lock()
	p.missedAt = time.Now()
	p.want = min(p.want+ChunkSize, p.budget)
	p.mu.Unlock()
}

// Get returns a slab with one reference, which is the caller's. It is of class c unless memory is short, when it may be larger or
// smaller. Its bytes are not zeroed. Nil: the budget is used up by slabs being written or read.
func (p *Pool) Get(c Class) *Slab { return p.get(c, p.limit) }

// GetUrgent is Get for those without whom the memory would not become free: for them there is some more.
func (p *Pool) GetUrgent(c Class) *Slab { return p.get(c, p.limit+urgentBytes) }

// urgentBytes is the memory beyond the limit, bytes.
const urgentBytes = 4 * ChunkSize

func (p *Pool) get(c Class, limit int64) *Slab {
	p.mu.Lock()
	p.throughput.update()
	s := p.find(c, limit)
	outgrown := s != nil && p.throughput.high && !s.chunk.huge
	if outgrown {
		s.chunk.advise(true)
	}
	p.mu.Unlock()
	if outgrown {
		s.chunk.collapse() // the slab's reference keeps it mapped
	}
	return s
}

// find takes a slab, with at most limit bytes mapped. Under mu.
func (p *Pool) find(c Class, limit int64) *Slab {
	if p.closed {
		return nil
	}
	for {
		if s := p.free[c].first(); s != nil {
			return p.take(s)
		}
		if p.mapped+ChunkSize <= p.want && p.mapChunk(c) {
			continue
		}
		if p.reclaim(c) {
			continue
		}
		if p.mapped+ChunkSize <= p.budget && p.mapChunk(c) {
			continue
		}
		if s := p.otherFree(c); s != nil {
			return p.take(s)
		}
		p.heldByReaders.Store(true)
		if p.mapped+ChunkSize <= limit && p.mapChunk(c) {
			continue
		}
		p.refused++
		return nil
	}
}

// otherFree returns a free slab that is not of class c, larger ones first, nil if there is none. When many logs go over to
// another class at once, each chunk still has a slab of the old one in use, and none can be carved anew.
func (p *Pool) otherFree(c Class) *Slab {
	for k := c + 1; k < classes; k++ {
		if s := p.free[k].first(); s != nil {
			return s
		}
	}
	for k := c - 1; k >= 0; k-- {
		if s := p.free[k].first(); s != nil {
			return s
		}
	}
	return nil
}

// HeldByReaders says that memory is short because of readers: what is in a file as well is
// better read from there, since a slow reader holds what it was handed.
func (p *Pool) HeldByReaders() bool { return p.heldByReaders.Load() }

// LowUsage says that slabs being written hold little of what they may: a log may take larger ones. Where logs are many, a
// large slab each would not fit.
func (p *Pool) LowUsage() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.inUse-p.parked < p.working/4
}

// HighUsage says that slabs being written hold more than half of what they may: a log should give up one that is written rather
// than keep it for what comes next.
func (p *Pool) HighUsage() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.inUse-p.parked > p.working/2
}

// Pressure says how short memory is for what is on its way to the disk: 0 while it holds less than three quarters of the
// budget, then one more for each sixteenth, to Full and beyond.
func (p *Pool) Pressure() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	over := p.inUse - p.parked - p.budget/4*3
	if over <= 0 {
		return 0
	}
	return 1 + int(over/(p.budget/16))
}

// Full is the Pressure from which on writers should wait. Soon after it they are refused.
const Full = 5

// take makes a free slab an owned one.
func (p *Pool) take(s *Slab) *Slab {
	p.free[s.class].remove(s)
	if s.chunk.used == 0 {
		p.emptyChunks[s.class]--
	}
	s.chunk.used++
	p.inUse += int64(len(s.mem))
	p.minFree = min(p.minFree, p.mapped-p.inUse)
	s.state.Add(1)
	return s
}

// reclaim evicts the oldest parked slabs until one of class c is free, or a chunk has become whole and was carved anew or
// returned. It says whether it made progress.
func (p *Pool) reclaim(c Class) bool {
	now := time.Now()
	s := p.oldest.first()
	for i := 0; i < evictScan && s != nil; {
		next := s.next
		if !s.evict() {
			// Out of the way of the next look: those behind it may be free of readers.
			p.oldest.remove(s)
			p.oldest.push(s)
			s.parkedAt = now
			i++
			s = next
			continue
		}
		p.unpark(s)
		p.evictions++
		p.put(s)
		if s.class == c {
			return true
		}
		if s.chunk.used == 0 {
			p.reuse(s.chunk, c)
			return true
		}
		s = next
	}
	// Free pieces of other classes may make up a whole chunk.
	for k := range p.free {
		if Class(k) == c || p.emptyChunks[k] == 0 {
			continue
		}
		for f := p.free[k].first(); f != nil; f = f.next {
			if f.chunk.used == 0 {
				p.reuse(f.chunk, c)
				return true
			}
		}
	}
	return false
}

// put makes an unreferenced slab free. Its generation has been changed already.
func (p *Pool) put(s *Slab) {
	p.inUse -= int64(len(s.mem))
	if s.chunk.used--; s.chunk.used == 0 {
		p.emptyChunks[s.class]++
	}
	p.free[s.class].pushFront(s) // the warmest is taken first
	if p.closed && s.chunk.used == 0 {
		p.unmap(s.chunk)
	}
}

// recycle is the end of the last reference that was not the pool's.
func (p *Pool) recycle(s *Slab) {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := s.state.Load()
	s.state.Store((v>>32 + 1) << 32)
	p.put(s)
}

// Park gives the caller's reference to the pool: the slab is filled and written, it stays readable until its
// memory is wanted.
func (p *Pool) Park(s *Slab) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.parked {
		panic("slab: parked twice")
	}
	if p.closed {
		p.dropLocked(s)
		return
	}
	s.parked = true
	s.parkedAt = time.Now()
	p.oldest.push(s)
	p.parked += int64(len(s.mem))
}

// Drop takes a parked slab out of the hot tail because its data is gone (truncated, deleted). Nothing
// happens if it was recycled since.
func (p *Pool) Drop(s *Slab, generation uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !s.parked || s.Generation() != generation {
		return
	}
	p.unpark(s)
	p.dropLocked(s)
}

// dropLocked gives one reference back under p.mu.
func (p *Pool) dropLocked(s *Slab) {
	v := s.state.Add(^uint64(0))
	s.countRelease(v)
	if uint32(v) == 0 {
		s.state.Store((v>>32 + 1) << 32)
		p.put(s)
	}
}

func (p *Pool) unpark(s *Slab) {
	s.parked = false
	p.oldest.remove(s)
	p.parked -= int64(len(s.mem))
}

// Trim evicts what was parked before idle ago and returns memory to the system of which nobody has made use for so long,
// so that an idle process is small. It also looks whether readers still crowd the pool.
func (p *Pool) Trim(idle time.Duration) {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	for s := p.oldest.first(); s != nil && now.Sub(s.parkedAt) >= idle; {
		next := s.next
		if s.evict() {
			p.unpark(s)
			p.evictions++
			p.put(s)
		}
		s = next
	}
	p.heldByReaders.Store(p.held.Load() > p.budget/2)
	if now.Sub(p.missedAt) >= idle {
		p.missedAt = now
		p.want = max(p.want/2, p.modest)
	}
	if idle == 0 {
		p.minFree = p.mapped - p.inUse
	}
	if now.Sub(p.minFreeSince) >= idle {
		p.minFreeSince = now
		p.unmapFree(p.minFree)
		p.minFree = p.mapped - p.inUse
	}
}

// unmapFree returns free chunks, up to so many bytes.
func (p *Pool) unmapFree(bytes int64) {
	for k := range p.free {
		for s := p.free[k].last(); s != nil && bytes >= ChunkSize; {
			if s.chunk.used != 0 {
				s = s.prev
				continue
			}
			p.unmap(s.chunk)
			bytes -= ChunkSize
			s = p.free[k].last()
		}
	}
}

// Close evicts everything and unmaps it; what is still referenced is unmapped by its last Release.
func (p *Pool) Close() {
	p.mu.Lock()
	p.closed = true
	for s := p.oldest.first(); s != nil; s = p.oldest.first() {
		p.unpark(s)
		p.dropLocked(s)
	}
	p.mu.Unlock()
	p.Trim(0)
}

// Stats may be called at any time.
func (p *Pool) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	return Stats{
		Budget: p.budget, Mapped: p.mapped, InUse: p.inUse, Parked: p.parked,
		Evictions: p.evictions, Refused: p.refused,
	}
}
