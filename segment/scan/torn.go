package scan

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"millrace/segment/batch"
)

// sectorBytes is the unit in which a write may be torn.
const sectorBytes = 512

// maxDiagnosedBytes bounds the memory of Diagnose, which follows a length that may be corrupt.
const maxDiagnosedBytes = 16 << 20

// Cause is why the bytes at the end of a segment are not a valid batch.
type Cause uint8

const (
	// Torn means that an incomplete write explains the bytes. Such a write leaves zeros in the sectors that it has not reached.
	Torn Cause = iota
	// Changed means that all sectors of the batch were written. Either they have changed since, or the file system shows
	// other data than zeros where it has written nothing.
	Changed
	// FlippedBit means that the batch was written completely, and one of its bits has changed since.
	FlippedBit
)

// Diagnose examines the invalid bytes at pos, where a batch with the given base offset was expected. For FlippedBit, next is
// the offset after that batch.
func (s *Scanner) Diagnose(pos, baseOffset int64) (cause Cause, next int64, err error) {
	h, err := s.Bytes(pos, batch.HeaderSize)
	if err != nil || len(h) < batch.HeaderSize || AllZero(h) {
		return Torn, 0, err
	}
	header := batch.Batch(bytes.Clone(h))
	wrongBits := bits.OnesCount64(uint64(header.BaseOffset()^baseOffset)) + bits.OnesCount8(uint8(header.Magic())^2)
	if wrongBits > 1 || firstSectorMayBeOld(header, pos, baseOffset) {
		return Torn, 0, nil
	}
	length := uint32(header.Length())
	// Try the length with each of its 32 bits flipped, and then as it is.
	for bit := range 33 {
		size := int64(length^1<<bit) + batch.LogOverhead
		if size < batch.HeaderSize || size > maxDiagnosedBytes || pos+size > s.size {
			continue
		}
		valid, err := s.CheckCRC(pos, size)
		if err != nil || valid { // the bit is in a field that the CRC does not cover
			return FlippedBit, baseOffset + int64(header.LastOffsetDelta()) + 1, err
		}
	}
	size := int64(length) + batch.LogOverhead
	if wrongBits > 0 || size < batch.HeaderSize || size > maxDiagnosedBytes || pos+size > s.size {
		return Torn, 0, nil
	}
	b, err := s.Bytes(pos, int(size))
	if err != nil || int64(len(b)) < size {
		return Torn, 0, err
	}
	cause, next = diagnoseContent(bytes.Clone(b), pos)
	return cause, next, nil
}

// firstSectorMayBeOld reports whether a torn write may have missed the sector in which the header at pos begins. The part of
// the header in that sector is then all zeros, although it should not be.
func firstSectorMayBeOld(header batch.Batch, pos, baseOffset int64) bool {
	part := header[:min(sectorBytes-pos%sectorBytes, batch.HeaderSize)]
	expected := binary.BigEndian.AppendUint64(nil, uint64(baseOffset))
	shouldBeZero := len(part) <= len(expected) && AllZero(expected[:len(part)]) // the high bytes of the base offset
	return AllZero(part) && !shouldBeZero
}

// diagnoseContent examines a batch at pos whose CRC is wrong. It may change b.
func diagnoseContent(b batch.Batch, pos int64) (cause Cause, next int64) {
	cause = Changed
	for at := int(sectorBytes - pos%sectorBytes); at < len(b); at += sectorBytes {
		part := b[at:min(at+sectorBytes, len(b))]
		if AllZero(part) && len(part) > 1 {
			return Torn, 0
		}
		if AllZero(part) { // most batches end with a zero, so a flipped bit is still worth looking for
			cause = Torn
		}
	}
	stored, computed := b.CRC(), b.ComputeCRC()
	if bits.OnesCount32(stored^computed) == 1 {
		return FlippedBit, b.NextOffset()
	}
	for i, mask := range batch.CRCCorrections(len(b)-batch.CRCStart, computed, stored) {
		at := batch.CRCStart + i
		sectorEnd := min(at+int(sectorBytes-(pos+int64(at))%sectorBytes), len(b))
		if bits.OnesCount8(mask) == 1 && !AllZero(b[at:sectorEnd]) { // otherwise a write may have ended there
			b[at] ^= mask
			return FlippedBit, b.NextOffset()
		}
	}
	return cause, 0
}
