package endfile

import (
	"encoding/binary"
	"hash/crc32"

	"millrace/segment/checkpointfile"
)

const (
	headerBytes = 18
	recordAlign = 32
	sectorBytes = 512
	pageBytes   = 4096
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// recordBytes returns the size of a record with its padding.
func recordBytes(topicLength int) int {
	return (headerBytes + topicLength + recordAlign - 1) / recordAlign * recordAlign
}

// encode writes a record to the start of b.
func encode(b []byte, key checkpointfile.Key, offset int64) {
	binary.LittleEndian.PutUint64(b[4:], uint64(offset))
	binary.LittleEndian.PutUint32(b[12:], uint32(key.Partition))
	binary.LittleEndian.PutUint16(b[16:], uint16(len(key.Topic)))
	end := headerBytes + copy(b[headerBytes:], key.Topic)
	binary.LittleEndian.PutUint32(b, crc32.Checksum(b[4:end], castagnoli))
}

// decode returns the key of the record at the start of b, which is the rest of a sector.
func decode(b []byte) (key checkpointfile.Key, ok bool) {
	end := headerBytes + int(binary.LittleEndian.Uint16(b[16:]))
	if end == headerBytes || end > len(b) || binary.LittleEndian.Uint32(b) != crc32.Checksum(b[4:end], castagnoli) {
		return key, false
	}
	return checkpointfile.Key{Topic: string(b[headerBytes:end]), Partition: int32(binary.LittleEndian.Uint32(b[12:]))}, true
}

// offsetOf returns the offset in the record at the start of b.
func offsetOf(b []byte) int64 { return int64(binary.LittleEndian.Uint64(b[4:])) }
