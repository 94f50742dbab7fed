package coordinator

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"millrace/segment/batch"
)

// Load calls apply with the records of part in the order in which they took effect. A plain record takes effect at its
// offset. The records of a transaction take effect at its commit marker, except those whose key has received a newer
// value by then. key and value are valid only until apply returns.
//
// Load blocks. If the log is corrupt, Load may start over, and apply then sees records a second time. It holds one
// batch in memory at a time, plus the records of open transactions.
func Load(part Partition, apply func(key, value []byte) error) error {
	l := loader{apply: apply, open: map[int64][]pending{}, values: map[string]int64{}}
	return part.ReadAll(l.batch)
}

type loader struct {
	apply func(key, value []byte) error
	open  map[int64][]pending // records of open transactions, by producer ID
	// values holds the offset of the current value of each key that was written while a transaction was open.
	values map[string]int64
	next   int64 // offset that follows the last batch
}

// pending is a record of an open transaction.
type pending struct {
	Record
	offset int64
}

// take applies a record.
func (l *loader) take(key, value []byte, offset int64) error {
	if len(l.open) > 0 && value != nil {
		l.values[string(key)] = offset
	} else if len(l.values) > 0 {
		delete(l.values, string(key))
	}
	return l.apply(key, value)
}

func (l *loader) batch(b batch.Batch) error {
	if b.BaseOffset() < l.next {
		clear(l.open) // the read has started over because of corruption
		clear(l.values)
	}
	l.next = b.NextOffset()
	var err error
	switch {
	case b.IsControl():
		err = l.marker(b)
	case b.IsTransactional():
		id := b.ProducerID()
		err = forEach(b, func(key, value []byte, offset int64) error {
			l.open[id] = append(l.open[id], pending{Record{Key: bytes.Clone(key), Value: bytes.Clone(value)}, offset})
			return nil
		})
	default:
		err = forEach(b, l.take)
	}
	if err != nil {
		return fmt.Errorf("load batch at offset %d: %w", b.BaseOffset(), err)
	}
	return nil
}

// marker ends a producer's transaction. The key of a marker is an int16 version and an int16 type: 0 for abort, 1 for
// commit.
func (l *loader) marker(b batch.Batch) error {
	const commit = 1
	return forEach(b, func(key, _ []byte, _ int64) error {
		if len(key) < 4 {
			return fmt.Errorf("%w: transaction marker has a key of only %d bytes", batch.ErrInvalidRecord, len(key))
		}
		records := l.open[b.ProducerID()]
		delete(l.open, b.ProducerID())
		if binary.BigEndian.Uint16(key[2:]) == commit {
			for _, r := range records {
				if at, ok := l.values[string(r.Key)]; ok && at > r.offset {
					continue
				}
				if err := l.take(r.Key, r.Value, r.offset); err != nil {
					return err
				}
			}
		}
		if len(l.open) == 0 {
			clear(l.values)
		}
		return nil
	})
}

// maxDecompressedBytes bounds the decompressed size of one batch. Millrace writes no compressed batches here, but Kafka
// may have (offsets.topic.compression.codec).
const maxDecompressedBytes = 1 << 30

// forEach calls f with the key, value and offset of each record in b. A nil value is a tombstone. The slices are valid
// only until f returns.
func forEach(b batch.Batch, f func(key, value []byte, offset int64) error) error {
	return batch.ForEach(b, maxDecompressedBytes, func(r *batch.Record) error {
		return f(r.Key, r.Value, b.BaseOffset()+int64(r.OffsetDelta))
	})
}
