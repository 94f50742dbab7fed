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

// Positions of the fields in a record. The checksum is at 0 and covers everything from posOffset to the end of the topic,
// which begins at headerBytes.
const (
	posOffset      = 4
	posPartition   = 12
	posTopicLength = 16
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// recordBytes returns the size of a record with its padding.
func recordBytes(topicLength int) int {
	return (headerBytes + topicLength + recordAlign - 1) / recordAlign * recordAlign
}

// encode writes a record to the start of b.
func encode(b []byte, key checkpointfile.Key, offset int64) {
	binary.LittleEndian.PutUint64(b[posOffset:], uint64(offset))
	binary.LittleEndian.PutUint32(b[posPartition:], uint32(key.Partition))
	binary.LittleEndian.PutUint16(b[posTopicLength:], uint16(len(key.Topic)))
	end := headerBytes + copy(b[headerBytes:], key.Topic)
	binary.LittleEndian.PutUint32(b, crc32.Checksum(b[posOffset:end], castagnoli))
}

// decode returns the key of the record at the start of b, which is the rest of a sector. ok is false for unused space,
// where the topic length is 0, and for a corrupt record.
func decode(b []byte) (key checkpointfile.Key, ok bool) {
	end := headerBytes + int(binary.LittleEndian.Uint16(b[posTopicLength:]))
	if end == headerBytes || end > len(b) || binary.LittleEndian.Uint32(b) != crc32.Checksum(b[posOffset:end], castagnoli) {
		return key, false
	}
	return checkpointfile.Key{Topic: string(b[headerBytes:end]), Partition: int32(binary.LittleEndian.Uint32(b[posPartition:]))}, true
}

// offsetOf returns the offset in the record at the start of b.
func offsetOf(b []byte) int64 { return int64(binary.LittleEndian.Uint64(b[posOffset:])) }
