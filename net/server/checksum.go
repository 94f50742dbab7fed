package server

import (
	"hash/crc32"
	"sync"
	"unsafe"
)

// Large produce requests are checksummed block by block as they arrive, while the bytes are still in the CPU cache.
// With 16 partitions, where requests reach 10 MB, this saves a seventh of the broker's user time. Blocks need not line
// up with batches, because the CRCs of adjacent ranges can be combined.

// sumBlock is how many bytes of a frame one checksum covers.
const sumBlock = 8 << 10

// minSummedPart is the mean size of batches from which block checksums pay off. Each batch has about one block's worth
// of bytes at its ends, which are checksummed twice.
const minSummedPart = 8 * sumBlock

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sum checksums the new complete blocks within the first fill bytes of the buffer.
func (b *buffer) sum(fill int) {
	for at := len(b.sums) * sumBlock; at+sumBlock <= fill; at += sumBlock {
		b.sums = append(b.sums, crc32.Checksum(b.b[at:at+sumBlock], castagnoli))
	}
}

// crc32c returns the CRC-32C of b.b[from:to]. It reads only the bytes that no block checksum covers.
func (b *buffer) crc32c(from, to int) uint32 {
	first, last := (from+sumBlock-1)/sumBlock, min(to/sumBlock, len(b.sums))
	if first >= last {
		return crc32.Checksum(b.b[from:to], castagnoli)
	}
	crc := crc32.Checksum(b.b[from:first*sumBlock], castagnoli)
	shift := blockShiftTable()
	for _, sum := range b.sums[first:last] {
		crc = shift[0][byte(crc)] ^ shift[1][byte(crc>>8)] ^ shift[2][byte(crc>>16)] ^ shift[3][crc>>24] ^ sum
	}
	return crc32.Update(crc, castagnoli, b.b[last*sumBlock:to])
}

// blockShiftTable returns the lookup table for combining CRCs. A CRC is linear, so for a block B, crc(A+B) =
// shift(crc(A)) ^ crc(B), and shift can be computed with one lookup for each byte of crc(A).
var blockShiftTable = sync.OnceValue(func() *[4][256]uint32 {
	t := new([4][256]uint32)
	zeros := make([]byte, sumBlock)
	ofZeros := crc32.Checksum(zeros, castagnoli)
	for i := range t {
		for bit := 1; bit < 256; bit <<= 1 {
			t[i][bit] = crc32.Update(uint32(bit)<<(8*i), castagnoli, zeros) ^ ofZeros
			for lower := 1; lower < bit; lower++ {
				t[i][bit|lower] = t[i][bit] ^ t[i][lower]
			}
		}
	}
	return t
})

// CRC32C returns the CRC-32C of part. If part is a slice of Body and the request is large, most of the work was done
// while the request arrived, unless the connection's previous request had many small parts.
func (r *Request) CRC32C(part []byte) uint32 {
	if r.frame != nil && len(r.Body) >= minSummedPart {
		r.frame.parts++
		if small := len(r.Body) < r.frame.parts*minSummedPart; small != r.Conn.smallParts.Load() {
			r.Conn.smallParts.Store(small)
		}
	}
	if r.frame != nil && len(r.frame.sums) > 0 {
		from := uintptr(unsafe.Pointer(unsafe.SliceData(part))) - uintptr(unsafe.Pointer(unsafe.SliceData(r.frame.b)))
		if from < uintptr(len(r.frame.b)) {
			return r.frame.crc32c(int(from), int(from)+len(part))
		}
	}
	return crc32.Checksum(part, castagnoli)
}
