package scan

import (
	"encoding/binary"
	"hash/crc32"

	"millrace/segment/batch"
)

// A message in format v0 or v1, or the wrapper of a compressed set of them, is
//
//	offset int64 | size int32 | CRC-32 (IEEE) of the rest | magic int8 | attributes int8 |
//	timestamp int64 (v1 only) | key length int32 | key | value length int32 | value
const (
	oldCRCPos   = batch.LogOverhead
	oldMagicPos = oldCRCPos + 4
	minOldBytes = oldMagicPos + 1 + 1 + 4 + 4
)

// OldMessageAt reports whether a message in format v0 or v1 begins at pos, and returns its magic byte. The message's
// CRC must match, so a corrupt v2 batch is not taken for one.
func (s *Scanner) OldMessageAt(pos int64) (magic byte, found bool, err error) {
	h, err := s.Bytes(pos, minOldBytes)
	if err != nil || len(h) < minOldBytes {
		return 0, false, err
	}
	magic = h[oldMagicPos]
	size := int64(batch.Batch(h).Length()) + batch.LogOverhead
	want := binary.BigEndian.Uint32(h[oldCRCPos:])
	if magic > 1 || size < minOldBytes || pos+size > s.size {
		return 0, false, nil
	}
	found, err = s.matchesCRC(pos+oldMagicPos, pos+size, crc32.IEEETable, want)
	return magic, found, err
}
