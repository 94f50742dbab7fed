package crccopy

import "hash/crc32"

// blockBytes is the unit in which copyBlocks works.
const blockBytes = 64

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Sums holds two checksums of the same bytes. The zero Sums is that of no bytes.
type Sums struct {
	Castagnoli uint32
	IEEE       uint32

	remainders [2][blockBytes]byte // scratch for copyBlocks; a local variable would escape to the heap
}

// Add adds p to the checksums.
func (s *Sums) Add(p []byte) {
	s.Castagnoli = crc32.Update(s.Castagnoli, castagnoli, p)
	s.IEEE = crc32.Update(s.IEEE, crc32.IEEETable, p)
}

// Copy copies src to the start of dst and adds it to the checksums. The two must not overlap, and dst must be at least
// as long as src.
func (s *Sums) Copy(dst, src []byte) {
	dst = dst[:len(src):len(dst)] // panics if dst is too short
	n := s.copyBlocks(dst, src)
	copy(dst[n:], src[n:])
	s.Add(dst[n:])
}
