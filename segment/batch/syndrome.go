package batch

import (
	"hash/crc32"
	"iter"
)

// CRCCorrections yields each position in n bytes at which an exclusive or with mask changes their CRC-32C from got to want.
//
// A result is evidence and not proof: after any other change of n bytes, some single byte explains the checksum with a
// probability of 255*n/2^32, and some single bit with one of 8*n/2^32.
func CRCCorrections(n int, got, want uint32) iter.Seq2[int, byte] {
	return func(yield func(pos int, mask byte) bool) {
		// The CRC is linear, so got^want is the CRC of the change alone. Running the register backwards over the zeros that
		// follow the changed byte leaves that byte.
		register := got ^ want
		for pos := n - 1; pos >= 0 && register != 0; pos-- {
			for range 8 {
				low := register >> 31
				register = (register^low*crc32.Castagnoli)<<1 | low
			}
			if register <= 0xff && !yield(pos, byte(register)) {
				return
			}
		}
	}
}
