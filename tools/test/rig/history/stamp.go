package history

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// Stamp identifies a record. It is encoded in the record's value.
type Stamp struct {
	Producer  int32
	Partition int32
	Seq       int64
}

// stampBytes is the size of the stamp plus the leading checksum, which covers the rest of the value.
const stampBytes = 4 + 4 + 4 + 8

// MinValueBytes is the smallest value that Encode returns.
const MinValueBytes = stampBytes

// Encode returns a record value of size bytes (at least MinValueBytes): a checksum, the stamp and padding derived from
// it.
func (s Stamp) Encode(size int) []byte {
	b := make([]byte, 4, max(size, stampBytes))
	b = binary.BigEndian.AppendUint32(b, uint32(s.Producer))
	b = binary.BigEndian.AppendUint32(b, uint32(s.Partition))
	b = binary.BigEndian.AppendUint64(b, uint64(s.Seq))
	for i := len(b); i < size; i++ {
		b = append(b, byte(int(s.Seq)+i*7))
	}
	binary.BigEndian.PutUint32(b, crc32.ChecksumIEEE(b[4:]))
	return b
}

// Decode returns the stamp of a value, or an error if the value is corrupt.
func Decode(value []byte) (Stamp, error) {
	if len(value) < stampBytes {
		return Stamp{}, fmt.Errorf("value of %d bytes has no stamp", len(value))
	}
	if sum := crc32.ChecksumIEEE(value[4:]); sum != binary.BigEndian.Uint32(value) {
		return Stamp{}, fmt.Errorf("value checksum mismatch: computed %08x, stored %08x", sum, binary.BigEndian.Uint32(value))
	}
	return Stamp{
		Producer:  int32(binary.BigEndian.Uint32(value[4:])),
		Partition: int32(binary.BigEndian.Uint32(value[8:])),
		Seq:       int64(binary.BigEndian.Uint64(value[12:])),
	}, nil
}
