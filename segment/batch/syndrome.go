package batch

import (
	"hash/crc32"
	"iter"
)

// CRCCorrections finds the single-byte changes that would explain a CRC mismatch. Recovery uses it to recognize a flipped
// bit. got is the CRC-32C computed over n bytes, and want is the stored one. CRCCorrections yields each pos and mask for
// which data[pos] ^= mask would change the CRC from got to want. It does not need the data itself.
//
// A result is evidence and not proof. If the data was damaged in some other way, a single byte still explains the mismatch
// by chance with a probability of 255*n/2^32, and a single bit with a probability of 8*n/2^32.
func CRCCorrections(n int, got, want uint32) iter.Seq2[int, byte] {
	return func(yield func(pos int, mask byte) bool) {
		// The CRC is linear, so got^want is the CRC of the change alone: of mask, followed by zeros up to the end. Each
		// pass of the loop undoes the CRC computation for one byte. If the register then fits in one byte, it is the mask
		// for pos.
		register := got ^ want
		for pos := n - 1; pos >= 0 && register != 0; pos-- {
			for range 8 {
				// A forward step shifts right, and adds the polynomial if the bit shifted out was 1. The top bit of the
				// polynomial is set, so the top bit of the register tells which bit that was.
				shiftedOut := register >> 31
				register = (register^shiftedOut*crc32.Castagnoli)<<1 | shiftedOut
			}
			if register <= 0xff && !yield(pos, byte(register)) {
				return
			}
		}
	}
}
