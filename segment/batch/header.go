package batch

import (
	"encoding/binary"
	"hash/crc32"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ComputeCRC returns the CRC-32C of the bytes that the crc field covers.
func (b Batch) ComputeCRC() uint32 { return crc32.Checksum(b[posAttributes:b.Size()], castagnoli) }

// CRCStart is the position in a batch of the first byte that its CRC covers.
const CRCStart = posAttributes

// UpdateCRC continues a CRC, which begins as 0, with the next bytes of a batch.
func UpdateCRC(crc uint32, next []byte) uint32 { return crc32.Update(crc, castagnoli, next) }

// ValidCRC reports whether the crc field matches the contents.
func (b Batch) ValidCRC() bool { return b.CRC() == b.ComputeCRC() }

// FixCRC recomputes the crc field after a change to the bytes that it covers.
func (b Batch) FixCRC() { binary.BigEndian.PutUint32(b[posCRC:], b.ComputeCRC()) }

// SetMaxTimestamp changes the max timestamp. The caller must then call FixCRC.
func (b Batch) SetMaxTimestamp(ms int64) {
	binary.BigEndian.PutUint64(b[posMaxTimestamp:], uint64(ms))
}

// ClearLogAppendTime sets the timestamp type to CreateTime and recomputes the CRC.
func (b Batch) ClearLogAppendTime() {
	b[posAttributes+1] &^= attrLogAppendTime // the low byte of the big-endian attributes
	b.FixCRC()
}

// SetLogAppendTime sets the timestamp type to LogAppendTime and the max timestamp to ms, which consumers then use for
// every record. It recomputes the CRC, which reads the whole batch.
func (b Batch) SetLogAppendTime(ms int64) {
	b[posAttributes+1] |= attrLogAppendTime
	b.SetMaxTimestamp(ms)
	b.FixCRC()
}
