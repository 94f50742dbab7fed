package journal

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"millrace/segment/batch"
)

// A group is what one commit writes to the journal: a header and a body, which ends with a trailer.
//
// This file helps recovery with a group whose checksum is wrong. It corrects a single wrong byte, and tells corruption
// from a write that a crash has torn. A torn group was never acknowledged, whereas a corrupt one may have been.

// sectorBytes is the unit in which a write may be torn.
const sectorBytes = 512

// repairGroup returns a corrected copy of the group at the start of b, if at most one byte of its header and one byte of
// its body are wrong.
//
// The body has two checksums with different polynomials: a CRC-32C in the header, and the trailer. The first yields the
// possible corrections, and the second confirms one. repairGroup also completes a torn write that lacks only one byte,
// which is harmless.
func repairGroup(b []byte) (parsedGroup, bool) {
	header, ok := repairHeader(b)
	if !ok {
		return parsedGroup{}, false
	}
	groupSize := sizeIn(header)
	if groupSize < groupHeaderBytes+trailerBytes || groupSize > int64(len(b)) {
		return parsedGroup{}, false
	}
	group := append(header, b[groupHeaderBytes:groupSize]...) // a copy; b may be mapped read-only
	body := group[groupHeaderBytes:]
	storedCRC := binary.LittleEndian.Uint32(header[posBodyCRC:])
	trailerMatches := func() bool {
		end := len(body) - trailerBytes
		return crc32.ChecksumIEEE(body[:end]) == binary.LittleEndian.Uint32(body[end:])
	}
	// Try each change of one byte that would make the CRC-32C match, and undo it unless the trailer agrees.
	for pos, mask := range batch.CRCCorrections(len(body), crc32.Checksum(body, castagnoli), storedCRC) {
		body[pos] ^= mask
		if trailerMatches() {
			break
		}
		body[pos] ^= mask
	}
	if !trailerMatches() {
		return parsedGroup{}, false
	}
	return parseGroup(group)
}

// repairHeader returns a valid copy of the header at the start of b, if at most one of its bytes is wrong.
func repairHeader(b []byte) ([]byte, bool) {
	// The wrong byte may be in the magic.
	if len(b) < groupHeaderBytes || differentBytes(b, []byte(magic)) > 1 {
		return nil, false
	}
	h := bytes.Clone(b[:groupHeaderBytes])
	copy(h, magic)
	// It may be in the stored CRC.
	computed := crc32.Checksum(h[posLength:], castagnoli)
	if differentBytes(h[posHeaderCRC:], binary.LittleEndian.AppendUint32(nil, computed)) <= 1 {
		binary.LittleEndian.PutUint32(h[posHeaderCRC:], computed)
		return h, true
	}
	// It may be in the fields that the CRC covers. Take the first correction, if there is one.
	stored := binary.LittleEndian.Uint32(h[posHeaderCRC:])
	for pos, mask := range batch.CRCCorrections(groupHeaderBytes-posLength, computed, stored) {
		h[posLength+pos] ^= mask
		return h, true
	}
	return nil, false
}

// differentBytes counts the positions at which want differs from the start of b. b must be at least as long as want.
func differentBytes(b, want []byte) (n int) {
	for i := range want {
		if b[i] != want[i] {
			n++
		}
	}
	return n
}

// cannotBeTorn reports whether the invalid group at the start of b is corrupt, and cannot be the result of a torn write.
// Journal files are reused, and expected identifies the current use: its generation and its random salt are in every header.
//
// A header that resembles expected proves that the group's first sector was written, and a sector is written whole. So an
// error within that sector is corruption. The error must lie there if the header is invalid, or if the whole group fits
// into the sector.
func cannotBeTorn(b []byte, expected incarnation) bool {
	found, _ := incarnationOf(b) // found is set even if the magic is wrong, which may be the corruption
	firstSectorWritten := len(b) >= groupHeaderBytes && expected.resembles(found)
	if !firstSectorWritten {
		return false
	}
	return !validHeader(b) || sizeIn(b) <= sectorBytes
}
