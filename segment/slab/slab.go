package slab

import (
	"sync/atomic"
	"time"

	"millrace/net/wait"
)

// Class is the size of a slab.
type Class int8

// The sizes a slab can have, smallest first.
const (
	Small      Class = iota // 16 KiB
	Medium                  // 128 KiB
	Large                   // 1 MiB
	numClasses              // the number of classes
)

const (
	// Align is the alignment of each slab's memory, in bytes.
	Align = 4096
	// ChunkSize is the unit in which memory is mapped and unmapped. It is the size of a huge page.
	ChunkSize = 2 << 20
)

var classBytes = [numClasses]int{Small: 16 << 10, Medium: 128 << 10, Large: 1 << 20}

// Bytes returns the size of a slab of this class.
func (c Class) Bytes() int { return classBytes[c] }

// Slab is a piece of aligned memory with a reference count.
type Slab struct {
	mem   []byte
	pool  *Pool
	chunk *chunk
	class Class

	// state is generation<<32 | references, so that TryRetain can check the generation and take a reference in one step.
	// The generation changes whenever the slab is recycled. One reference belongs to the owning log, or to the pool while
	// the slab is parked. Any others belong to readers.
	state atomic.Uint64

	// Guarded by pool.mu.
	wait.Links[Slab]           // the slab's neighbors in the pool's eviction list
	parked           bool      // the log has passed the slab to the pool, and it is in the eviction list
	skipped          bool      // eviction was postponed, because the slab's chunk could not move to the cache yet
	parkedAt         time.Time // when the slab was last put at the end of the eviction list
}

// stateRefs returns the number of references in v, a value of Slab.state.
func stateRefs(v uint64) uint32 { return uint32(v) }

// Bytes returns the slab's memory, which is valid while the caller holds a reference.
func (s *Slab) Bytes() []byte { return s.mem }

// Generation identifies this use of the slab; see TryRetain.
func (s *Slab) Generation() uint32 { return uint32(s.state.Load() >> 32) }

// TryRetain takes a reference if the slab is still in the given generation. It returns false if the slab has been
// recycled, or has moved to the Cache, where slabs have no references.
func (s *Slab) TryRetain(generation uint32) bool {
	for {
		v := s.state.Load()
		if uint32(v>>32) != generation || stateRefs(v) == 0 {
			return false
		}
		if s.state.CompareAndSwap(v, v+1) {
			if stateRefs(v) == 1 { // this is the first reader; Pool.readerHeldBytes sums up the slabs that have readers
				s.pool.readerHeldBytes.Add(int64(s.class.Bytes()))
			}
			return true
		}
	}
}

// Release drops one reference. Dropping the last one recycles the slab.
func (s *Slab) Release() {
	v := s.state.Add(^uint64(0)) // subtracts 1
	s.countRelease(v)
	if stateRefs(v) == 0 {
		s.pool.recycle(s)
	} else if stateRefs(v) == ^uint32(0) { // the count has wrapped around
		panic("slab: released more often than retained")
	}
}

// countRelease subtracts the slab from Pool.readerHeldBytes if its last reader has gone, that is, if a release has left
// only one reference. v is the state after that release.
func (s *Slab) countRelease(v uint64) {
	if stateRefs(v) == 1 {
		s.pool.readerHeldBytes.Add(-int64(s.class.Bytes()))
	}
}

// evict drops the pool's reference and advances the generation, unless the slab has a reader. It reports whether it did.
// pool.mu must be held.
func (s *Slab) evict() bool {
	v := s.state.Load()
	if stateRefs(v) != 1 {
		return false
	}
	return s.state.CompareAndSwap(v, (v>>32+1)<<32) // the next generation, with no references
}
