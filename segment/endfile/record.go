package endfile

import (
	"encoding/binary"
	"hash/crc32"

	"millrace/segment/checkpointfile"
)

// A record holds the durable end offset of one log. Its numbers are little-endian:
//
//	crc32c[4] offset[8] partition[4] topicLength[2] topic
//
// The checksum covers the rest of the record, up to the end of the topic name.

const (
	headerBytes = 18   // the fields before the topic name
	recordAlign = 32   // a record is padded to a multiple of this size
	sectorBytes = 512  // a record lies within one sector, so that a torn write leaves it old or new
	pageBytes   = 4096 // the unit in which the file is written
)

// Positions of the fields in a record. The checksum is at 0, and the topic name begins at headerBytes.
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

// decode returns the topic and partition of the record at the start of b. b must end where the record's sector ends. ok is
// false for unused space, where the topic length is 0, and for a corrupt record.
func decode(b []byte) (key checkpointfile.Key, ok bool) {
	topicLength := int(binary.LittleEndian.Uint16(b[posTopicLength:]))
	end := headerBytes + topicLength
	if topicLength == 0 || end > len(b) {
		return key, false
	}
	storedCRC := binary.LittleEndian.Uint32(b)
	if storedCRC != crc32.Checksum(b[posOffset:end], castagnoli) {
		return key, false
	}
	key.Topic = string(b[headerBytes:end])
	key.Partition = int32(binary.LittleEndian.Uint32(b[posPartition:]))
	return key, true
}

// offsetOf returns the offset in the record at the start of b.
func offsetOf(b []byte) int64 { return int64(binary.LittleEndian.Uint64(b[posOffset:])) }
