package journal

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"millrace/segment/batch"
)

// sectorBytes is the unit in which a write may be torn.
const sectorBytes = 512

// repairGroup returns the group at the start of b if only one of its bytes is wrong. The CRC-32C proposes the byte, and the
// trailer, which has another polynomial, confirms it. A torn write that lacks only that byte is completed, which is harmless.
func repairGroup(b []byte) (parsedGroup, bool) {
	header, ok := repairHeader(b)
	if !ok {
		return parsedGroup{}, false
	}
	n := sizeIn(header)
	if n < groupHeader+trailerBytes || n > int64(len(b)) {
		return parsedGroup{}, false
	}
	group := append(header, b[groupHeader:n]...)
	body := group[groupHeader:]
	sum := binary.LittleEndian.Uint32(header[36:])
	confirmed := func() bool {
		end := len(body) - trailerBytes
		return crc32.ChecksumIEEE(body[:end]) == binary.LittleEndian.Uint32(body[end:])
	}
	for pos, mask := range batch.CRCCorrections(len(body), crc32.Checksum(body, castagnoli), sum) {
		body[pos] ^= mask
		if confirmed() {
			break
		}
		body[pos] ^= mask
	}
	if !confirmed() {
		return parsedGroup{}, false
	}
	return parseGroup(group)
}

// repairHeader returns a valid copy of the header at the start of b, if at most one of its bytes is wrong.
func repairHeader(b []byte) ([]byte, bool) {
	if len(b) < groupHeader || differentBytes(b, []byte(magic)) > 1 {
		return nil, false
	}
	h := bytes.Clone(b[:groupHeader])
	copy(h, magic)
	computed := crc32.Checksum(h[12:], castagnoli)
	if differentBytes(h[8:], binary.LittleEndian.AppendUint32(nil, computed)) <= 1 {
		binary.LittleEndian.PutUint32(h[8:], computed)
		return h, true
	}
	for pos, mask := range batch.CRCCorrections(groupHeader-12, computed, binary.LittleEndian.Uint32(h[8:])) {
		h[12+pos] ^= mask
		return h, true
	}
	return nil, false
}

// differentBytes counts the bytes of want that b does not begin with. b must be at least as long.
func differentBytes(b, want []byte) (n int) {
	for i := range want {
		if b[i] != want[i] {
			n++
		}
	}
	return n
}

// cannotBeTorn reports whether the invalid group at the start of b is corrupt, and cannot be the result of a torn write.
// A header with the salt of the given incarnation proves that the group's first sector was written, and a sector is written
// whole. So an error within that sector is corruption: the header is invalid, or the group is no longer than the sector.
func cannotBeTorn(b []byte, of incarnation) bool {
	u, _ := incarnationOf(b)
	firstSectorWritten := len(b) >= groupHeader && of.resembles(u)
	if !firstSectorWritten {
		return false
	}
	return !validHeader(b) || sizeIn(b) <= sectorBytes
}
