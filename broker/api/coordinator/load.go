package coordinator

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"millrace/segment/batch"
)

// OpenRecord is a record of a transaction that has no marker yet. Records that a tombstone has deleted are left out.
type OpenRecord struct {
	Record
	ProducerID int64
	// Superseded is set if a later record of the key is already in effect. A commit then does not apply this record.
	Superseded bool

	offset int64
}

// Load calls apply with the records of part in the order in which they took effect. A plain record takes effect at its
// offset. The records of a transaction take effect at its commit marker, except those whose key has received a newer
// value or a tombstone by then. Compaction, which keeps the last record of a key, therefore does not change the result.
// key and value are valid only until apply returns. Load returns the records of the transactions that are still open,
// in log order.
//
// Load blocks. If the log is corrupt, Load may start over, and apply then sees records a second time. It holds one
// batch in memory at a time, plus the last record of each key in each open transaction.
func Load(part Partition, apply func(key, value []byte) error) ([]OpenRecord, error) {
	l := loader{apply: apply, byProducer: map[int64]map[*OpenRecord]struct{}{}, byKey: map[string][]*OpenRecord{}}
	if err := part.ReadAll(l.batch); err != nil {
		return nil, err
	}
	var open []OpenRecord
	for _, records := range l.byKey {
		for _, r := range records {
			open = append(open, *r)
		}
	}
	slices.SortFunc(open, func(a, b OpenRecord) int { return cmp.Compare(a.offset, b.offset) })
	return open, nil
}

type loader struct {
	apply func(key, value []byte) error
	// byProducer and byKey hold the records of open transactions, except the deleted ones.
	byProducer map[int64]map[*OpenRecord]struct{}
	byKey      map[string][]*OpenRecord
	next       int64 // offset that follows the last batch
}

func (l *loader) batch(b batch.Batch) error {
	if b.BaseOffset() < l.next {
		clear(l.byProducer) // the read has started over because of corruption
		clear(l.byKey)
	}
	l.next = b.NextOffset()
	var err error
	if !b.IsControl() {
		err = batch.ForEach(b, maxDecompressedBytes, func(r *batch.Record) error {
			offset := b.BaseOffset() + int64(r.OffsetDelta)
			if !b.IsTransactional() {
				return l.take(r.Key, r.Value, offset)
			}
			l.hold(OpenRecord{Record: Record{bytes.Clone(r.Key), bytes.Clone(r.Value)}, ProducerID: b.ProducerID(), offset: offset})
			return nil
		})
	} else if m, ok := b.Marker(); ok {
		err = l.endTransaction(m)
	}
	if err != nil {
		return fmt.Errorf("load batch at offset %d: %w", b.BaseOffset(), err)
	}
	return nil
}

// hold keeps a record of an open transaction. It replaces the transaction's earlier record of the same key, so that
// the load needs no more memory than the machine did, however often the transaction wrote the key.
func (l *loader) hold(r OpenRecord) {
	for _, earlier := range l.byKey[string(r.Key)] {
		if earlier.ProducerID == r.ProducerID {
			*earlier = r
			return
		}
	}
	if l.byProducer[r.ProducerID] == nil {
		l.byProducer[r.ProducerID] = map[*OpenRecord]struct{}{}
	}
	l.byProducer[r.ProducerID][&r] = struct{}{}
	l.byKey[string(r.Key)] = append(l.byKey[string(r.Key)], &r)
}

// take applies a record, which overrides the earlier records of its key in open transactions.
func (l *loader) take(key, value []byte, offset int64) error {
	for _, r := range l.byKey[string(key)] {
		r.Superseded = r.Superseded || r.offset < offset
		if value == nil && r.offset < offset {
			delete(l.byProducer[r.ProducerID], r)
		}
	}
	if value == nil {
		l.forget(key, func(r *OpenRecord) bool { return r.offset < offset })
	}
	return l.apply(key, value)
}

// forget removes the matching records of a key from byKey.
func (l *loader) forget(key []byte, match func(*OpenRecord) bool) {
	if left := slices.DeleteFunc(l.byKey[string(key)], match); len(left) > 0 {
		l.byKey[string(key)] = left
	} else {
		delete(l.byKey, string(key))
	}
}

func (l *loader) endTransaction(m batch.Marker) error {
	records := slices.SortedFunc(maps.Keys(l.byProducer[m.ProducerID]), func(a, b *OpenRecord) int { return cmp.Compare(a.offset, b.offset) })
	delete(l.byProducer, m.ProducerID)
	for _, r := range records {
		l.forget(r.Key, func(other *OpenRecord) bool { return other.ProducerID == m.ProducerID })
		if !m.Commit || r.Superseded {
			continue
		}
		if err := l.take(r.Key, r.Value, r.offset); err != nil {
			return err
		}
	}
	return nil
}

// maxDecompressedBytes bounds the decompressed size of one batch. Millrace writes no compressed batches here, but Kafka
// may have (offsets.topic.compression.codec).
const maxDecompressedBytes = 1 << 30
