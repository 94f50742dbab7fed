package meta

import (
	"fmt"
	"slices"

	"millrace/segment/batch"
)

// maxBatchBytes bounds the records of one batch. A larger commit is written as several batches in a transaction. No
// single record comes close to this size.
const maxBatchBytes = 1 << 20

// buildBatches encodes changes as one batch. If their records exceed maxBytes, it returns several batches enclosed in
// transaction records. The base offsets are 0, and the log assigns the real ones.
func buildBatches(changes []Change, nowMs int64, maxBytes int) []batch.Batch {
	values, size := make([][]byte, len(changes)), 0
	for i, c := range changes {
		values[i] = encodeRecord(c)
		size += len(values[i])
	}
	if size <= maxBytes {
		return []batch.Batch{buildBatch(values, nowMs)}
	}
	values = slices.Concat([][]byte{encodeRecord(&beginTransactionRecord{})}, values, [][]byte{encodeRecord(&endTransactionRecord{})})
	var out []batch.Batch
	for len(values) > 0 {
		n, size := 0, 0
		for n < len(values) && (n == 0 || size+len(values[n]) <= maxBytes) {
			size += len(values[n])
			n++
		}
		out = append(out, buildBatch(values[:n], nowMs))
		values = values[n:]
	}
	return out
}

// buildBatch builds a batch of records with the given values, no keys and no headers.
func buildBatch(values [][]byte, nowMs int64) batch.Batch {
	w := batch.NewBuilder()
	w.LeaderEpoch = 0
	for _, v := range values {
		w.Add(nowMs, nil, v)
	}
	b, err := w.Build(make([]byte, 0, w.Size()))
	if err != nil {
		panic(err) // an empty commit is never proposed, and maxBatchBytes bounds the size
	}
	return b
}

// EachRecord validates a batch of the metadata log and calls f with each record value, which aliases b. It skips
// control batches. Any other batch that buildBatch could not have built is an error.
func EachRecord(b batch.Batch, f func(value []byte) error) error {
	b, err := firstBatch(b)
	if err != nil {
		return err
	}
	if b.IsControl() {
		return nil // written by Kafka's Raft layer, for example at a leader change
	}
	if b.Codec() != batch.None {
		return fmt.Errorf("batch is compressed with codec %d; metadata batches must be uncompressed", b.Codec())
	}
	if b.LastOffsetDelta() != b.Count()-1 {
		return fmt.Errorf("batch of %d records has last offset delta %d", b.Count(), b.LastOffsetDelta())
	}
	return batch.ForEach(b, maxBatchBytes, func(r *batch.Record) error {
		if r.Value == nil {
			return fmt.Errorf("record %d of %d has no value", r.OffsetDelta, b.Count())
		}
		if err := f(r.Value); err != nil {
			return fmt.Errorf("record %d: %w", r.OffsetDelta, err)
		}
		return nil
	})
}

// firstBatch returns the batch at the start of b, if it is intact.
func firstBatch(b batch.Batch) (batch.Batch, error) {
	if len(b) < batch.HeaderSize || b.Length() < batch.HeaderSize-batch.LogOverhead || b.Size() > len(b) {
		return nil, fmt.Errorf("batch of %d bytes is truncated", len(b))
	}
	b = b[:b.Size()]
	if b.Magic() != 2 {
		return nil, fmt.Errorf("batch has magic %d, expected 2", b.Magic())
	}
	if got := b.ComputeCRC(); got != b.CRC() {
		return nil, fmt.Errorf("batch has CRC %#08x, computed %#08x", b.CRC(), got)
	}
	return b, nil
}
