package compact

import (
	"fmt"
	"hash/maphash"
	"math/bits"
	"unsafe"

	"golang.org/x/sys/unix"
)

// entryBytes is the size of one entry: 16 bytes of hash and 8 bytes of offset.
const entryBytes = 24

// offsetMap maps the 16-byte hash of each key to its last offset. It is a fixed-size open-addressing table outside the
// Go heap. Each map has its own hash seeds, so an attacker cannot construct colliding keys. The probability of a chance
// collision among 50 million keys is 2^-77. An offsetMap is not safe for concurrent use.
type offsetMap struct {
	mem      []byte  // the mapped memory
	table    []entry // the same memory, as entries
	keyCount int
	maxKeys  int // the map is full when keyCount reaches it
	seeds    [2]maphash.Seed
	// lastOffset is the last offset of the log that the map covers. Later records are not compacted. The code that fills the
	// map sets it (pass.go).
	lastOffset int64
}

type entry struct {
	hashA, hashB uint64 // the two halves of the key's hash
	offsetPlus1  uint64 // 0 in a free entry, so that newly mapped memory is an empty table
}

// newOffsetMap creates a map that uses at most maxBytes of memory, or less if that is enough for the given number of
// records. The map is full when the fraction loadFactor of its entries is in use.
func newOffsetMap(maxBytes int64, loadFactor float64, records int64) (*offsetMap, error) {
	slots := mapSlots(maxBytes, loadFactor, records)
	mem, err := unix.Mmap(-1, 0, int(slots*entryBytes), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE|unix.MAP_NORESERVE)
	if err != nil {
		return nil, fmt.Errorf("allocate %d bytes for the offset map: %w", slots*entryBytes, err)
	}
	// Lookups are random accesses, so with small pages nearly every one would miss the TLB.
	_ = unix.Madvise(mem, unix.MADV_HUGEPAGE)
	return &offsetMap{
		mem:     mem,
		table:   unsafe.Slice((*entry)(unsafe.Pointer(&mem[0])), slots),
		maxKeys: int(min(max(int64(float64(slots)*loadFactor), 1), slots-1)), // always leaves a free entry; see find
		seeds:   [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()},
	}, nil
}

// mapSlots returns the number of entries of the map that newOffsetMap creates. The minimum is 2: one entry for a key, and
// one that stays free.
func mapSlots(maxBytes int64, loadFactor float64, records int64) int64 {
	slots := max(maxBytes/entryBytes, 2)
	if need := float64(records)/loadFactor + 2; need < float64(slots) {
		return int64(need)
	}
	return slots
}

func (m *offsetMap) close() {
	if m.mem != nil {
		_ = unix.Munmap(m.mem)
		m.mem, m.table = nil, nil
	}
}

// find returns the entry of key, or the free entry where it belongs, and the key's hash. It probes linearly, and
// terminates because at least one entry is always free.
func (m *offsetMap) find(key []byte) (e *entry, hashA, hashB uint64) {
	hashA, hashB = maphash.Bytes(m.seeds[0], key), maphash.Bytes(m.seeds[1], key)
	at, _ := bits.Mul64(hashA, uint64(len(m.table))) // scales the hash to [0, len(m.table)) without a division
	for {
		e = &m.table[at]
		isFree := e.offsetPlus1 == 0
		matches := e.hashA == hashA && e.hashB == hashB
		if isFree || matches {
			return e, hashA, hashB
		}
		if at++; at == uint64(len(m.table)) {
			at = 0
		}
	}
}

// put records the offset of key. Offsets must increase from call to call. put returns false if the key is new and the map
// is full.
func (m *offsetMap) put(key []byte, offset int64) bool {
	e, hashA, hashB := m.find(key)
	if e.offsetPlus1 == 0 {
		if m.keyCount >= m.maxKeys {
			return false
		}
		m.keyCount++
	}
	*e = entry{hashA, hashB, uint64(offset) + 1}
	return true
}

// get returns the last offset of key, or -1 if the map does not hold it.
func (m *offsetMap) get(key []byte) int64 {
	e, _, _ := m.find(key)
	return int64(e.offsetPlus1) - 1
}
