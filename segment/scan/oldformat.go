package scan

import (
	"encoding/binary"
	"hash/crc32"

	"millrace/segment/batch"
)

// Millrace does not support the message formats before Kafka 0.11. It recognizes them only so that recovery does not
// truncate such messages as corrupt.
//
// A message in format v0 or v1, or the wrapper of a compressed set of them, is
//
//	offset int64 | size int32 | CRC-32 (IEEE) of the rest | magic int8 | attributes int8 |
//	timestamp int64 (v1 only) | key length int32 | key | value length int32 | value
const (
	oldCRCPos   = batch.LogOverhead
	oldMagicPos = oldCRCPos + 4
	minOldBytes = oldMagicPos + 1 + 1 + 4 + 4 // magic, attributes and the two lengths: a v0 message without key and value
)

// OldMessageAt reports whether a message in format v0 or v1 begins at pos, and returns its magic byte. The message's
// CRC must match, so a corrupt v2 batch is not taken for one.
func (s *Scanner) OldMessageAt(pos int64) (magic byte, found bool, err error) {
	h, err := s.Bytes(pos, minOldBytes)
	if err != nil || len(h) < minOldBytes {
		return 0, false, err
	}
	magic = h[oldMagicPos]
	size := int64(batch.Batch(h).Length()) + batch.LogOverhead // the size field has the same position in all formats
	want := binary.BigEndian.Uint32(h[oldCRCPos:])
	if magic > 1 || size < minOldBytes || pos+size > s.fileSize {
		return 0, false, nil
	}
	found, err = s.matchesCRC(pos+oldMagicPos, pos+size, crc32.IEEETable, want)
	return magic, found, err
}
