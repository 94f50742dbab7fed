package crccopy

import (
	"hash/crc32"

	"golang.org/x/sys/cpu"
)

// minBytes is the length below which checksumming the two remainders costs more than folding saves.
const minBytes = 4 * blockBytes

// copyBlocks is Copy for the whole blocks at the start of src. It returns their length, or 0 if it has done nothing.
func (s *Sums) copyBlocks(dst, src []byte) int {
	if len(src) < minBytes || !cpu.X86.HasPCLMULQDQ {
		return 0
	}
	n := len(src) - len(src)%blockBytes
	r := &s.remainders
	copyAndFold(&dst[0], &src[0], n, ^s.Castagnoli, ^s.IEEE, r)
	// The earlier checksums are part of the remainders, so the registers start at zero. Update inverts its argument.
	s.Castagnoli = crc32.Update(^uint32(0), castagnoli, r[0][:])
	s.IEEE = crc32.Update(^uint32(0), crc32.IEEETable, r[1][:])
	return n
}

// copyAndFold copies n bytes, a positive multiple of blockBytes. For each of the two polynomials it also reduces the
// bytes, with the given CRC register added to their start, to one block that has the same CRC.
//
//go:noescape
func copyAndFold(dst, src *byte, n int, castagnoli, ieee uint32, remainders *[2][blockBytes]byte)
