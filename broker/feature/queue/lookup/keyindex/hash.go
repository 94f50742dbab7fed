package keyindex

import (
	"hash/crc32"

	"millrace/broker/base/decompress"
	"millrace/broker/feature/queue/mark"
	"millrace/segment/batch"
)

// Hash stands for a key, a header value or a delayed message. Different ones can have the same Hash.
type Hash uint32

// OfKey returns the Hash of a record key.
func OfKey(key []byte) Hash { return Hash(crc32.Update(1, castagnoli, key)) }

// OfHeader returns the Hash of a value of the indexed header.
func OfHeader(value []byte) Hash { return Hash(crc32.Update(1<<31, castagnoli, value)) }

// OfMarks returns the Hash of the marks of the delayed message that was produced at an offset.
func OfMarks(original int64) Hash { return Hash(original ^ original>>32) }

func (h Hash) entry(distance int64) uint64 { return uint64(h)<<32 | uint64(distance) }

// appendEntries appends the entries of a batch for a file that starts at base. It does not allocate for each record.
func (x Index) appendEntries(dst []uint64, base int64, b batch.Batch, slot *decompress.Slot) ([]uint64, error) {
	distance := b.LastOffset() - base
	names, values := []string{x.Header}, [][]byte{nil}
	err := slot.ForEach(b, func(r *batch.Record) error {
		if r.Key != nil {
			dst = append(dst, OfKey(r.Key).entry(distance))
		}
		values[0] = nil
		if x.Header != "" {
			r.HeaderValues(names, values)
		}
		if values[0] != nil {
			dst = append(dst, OfHeader(values[0]).entry(distance))
		}
		if m := mark.Read(b, r); m.Kind != mark.None {
			dst = append(dst, OfMarks(m.Original).entry(distance))
		}
		return nil
	})
	return dst, err
}
