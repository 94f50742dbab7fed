package scan

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"millrace/segment/batch"
)

// This file helps recovery decide what to do with an invalid batch at the end of a segment. A write that a crash has
// interrupted was never acknowledged as durable, and is truncated. A batch that was written completely may have been
// acknowledged, so recovery must not drop it silently.
//
// Segments are preallocated with zeros, so a sector of zeros is the sign of an interrupted write. A single flipped bit
// is recognized by the CRC, which matches once the bit is flipped back.

// sectorBytes is the unit in which a write may be torn.
const sectorBytes = 512

// maxDiagnosedBytes is the largest batch that Diagnose reads. The length in a corrupt header can have any value.
const maxDiagnosedBytes = 16 << 20

// Cause is why the bytes at the end of a segment are not a valid batch.
type Cause uint8

const (
	// Torn means that an incomplete write explains the bytes. Such a write leaves zeros in the sectors that it has not
	// reached. Torn is also the result for bytes that cannot be recognized as the expected batch.
	Torn Cause = iota
	// Changed means that no sector of the batch looks unwritten, but its CRC is wrong. Either the sectors have changed
	// since they were written, or the file system shows data other than zeros where it has written nothing.
	Changed
	// FlippedBit means that the batch was written completely, and one of its bits has changed since.
	FlippedBit
)

// Diagnose examines the invalid bytes at pos, where a batch with the given base offset was expected. For FlippedBit,
// nextOffset is the offset after that batch. It asks three questions in order:
//
//  1. Is this the header of the expected batch, apart from at most one bit? If not, the cause is Torn.
//  2. Are the bytes that the CRC covers intact? Then the fault is in a field before them (base offset, length, leader epoch
//     or magic), and the cause is FlippedBit.
//  3. What has happened to the bytes that the CRC covers? A sector of zeros means Torn, a single wrong bit FlippedBit, and
//     anything else Changed (diagnoseContent).
func (s *Scanner) Diagnose(pos, baseOffset int64) (cause Cause, nextOffset int64, err error) {
	h, err := s.Bytes(pos, batch.HeaderSize)
	if err != nil || len(h) < batch.HeaderSize || AllZero(h) {
		return Torn, 0, err
	}
	header := batch.Batch(bytes.Clone(h))
	// Question 1. The base offset and the magic byte are the fields whose correct values are known.
	wrongBits := bits.OnesCount64(uint64(header.BaseOffset()^baseOffset)) + bits.OnesCount8(uint8(header.Magic())^magicV2)
	if wrongBits > 1 || firstSectorMayBeUnwritten(header, pos, baseOffset) {
		return Torn, 0, nil
	}

	// Question 2.
	length := uint32(header.Length())
	intact, err := s.crcMatchesNearLength(pos, length)
	if err != nil || intact { // with an error, the other results mean nothing
		return FlippedBit, baseOffset + int64(header.LastOffsetDelta()) + 1, err
	}

	// Question 3. If the base offset, the magic or the length is wrong as well as the content, the batch counts as torn.
	size := int64(length) + batch.LogOverhead
	if wrongBits > 0 || !s.isDiagnosableSize(pos, size) {
		return Torn, 0, nil
	}
	b, err := s.Bytes(pos, int(size))
	if err != nil || int64(len(b)) < size {
		return Torn, 0, err
	}
	cause, nextOffset = diagnoseContent(bytes.Clone(b), pos)
	return cause, nextOffset, nil
}

// crcMatchesNearLength reports whether the batch at pos matches its CRC, either with one of the 32 bits of length flipped or
// with length as it is. The length decides which bytes are summed, so a flipped bit in it makes intact content fail the CRC.
func (s *Scanner) crcMatchesNearLength(pos int64, length uint32) (bool, error) {
	for bit := range 33 {
		flip := uint32(1) << bit // 0 in the last round, because the bit is shifted out
		size := int64(length^flip) + batch.LogOverhead
		if !s.isDiagnosableSize(pos, size) {
			continue
		}
		if valid, err := s.CheckCRC(pos, size); err != nil || valid {
			return valid, err
		}
	}
	return false, nil
}

// isDiagnosableSize reports whether a batch at pos can have the given size, and is small enough for Diagnose to read.
func (s *Scanner) isDiagnosableSize(pos, size int64) bool {
	return size >= batch.HeaderSize && size <= maxDiagnosedBytes && pos+size <= s.fileSize
}

// firstSectorMayBeUnwritten reports whether a torn write may have missed the sector in which the header at pos begins.
// The sign is that the part of the header in that sector is all zeros, although it should not be. For example, if only 3
// bytes of the header are in that sector, they are the high bytes of the base offset. If those bytes are zero in baseOffset
// too, the zeros are no sign of a torn write.
func firstSectorMayBeUnwritten(header batch.Batch, pos, baseOffset int64) bool {
	part := header[:min(sectorBytes-pos%sectorBytes, batch.HeaderSize)]
	expected := binary.BigEndian.AppendUint64(nil, uint64(baseOffset))
	zerosAreCorrect := len(part) <= len(expected) && AllZero(expected[:len(part)])
	return AllZero(part) && !zerosAreCorrect
}

// diagnoseContent examines a batch at pos whose CRC is wrong. Its results are those of Diagnose. It may change b.
func diagnoseContent(b batch.Batch, pos int64) (cause Cause, nextOffset int64) {
	cause = Changed // the result if nothing below explains the wrong CRC
	// Look for a sector of zeros after the first sector, which Diagnose has examined.
	for at := int(sectorBytes - pos%sectorBytes); at < len(b); at += sectorBytes {
		part := b[at:min(at+sectorBytes, len(b))]
		if !AllZero(part) {
			continue
		}
		if len(part) > 1 {
			return Torn, 0
		}
		// Only the batch's last byte is in this sector. The write may have missed it, but most batches end with a zero
		// anyway, so a flipped bit is still worth looking for.
		cause = Torn
	}

	// Look for a flipped bit in the stored CRC itself.
	stored, computed := b.CRC(), b.ComputeCRC()
	if bits.OnesCount32(stored^computed) == 1 {
		return FlippedBit, b.NextOffset()
	}

	// Look for a flipped bit in the rest. CRCCorrections yields each byte that would make the CRC match if it were XORed
	// with mask.
	for i, mask := range batch.CRCCorrections(len(b)-batch.CRCStart, computed, stored) {
		at := batch.CRCStart + i
		sectorEnd := min(at+int(sectorBytes-(pos+int64(at))%sectorBytes), len(b))
		// If there are only zeros from this byte to the end of its sector, a write may have ended there instead.
		if bits.OnesCount8(mask) == 1 && !AllZero(b[at:sectorEnd]) {
			b[at] ^= mask // the bit may be in a field that NextOffset reads
			return FlippedBit, b.NextOffset()
		}
	}
	return cause, 0
}
