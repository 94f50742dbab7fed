package cli

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"

	"millrace/segment/batch"
)

const (
	// maxComparedKeys bounds the keys on which a partition's replicas agree to about 100 MB. A further key is compared only from the
	// first record on that a replica lacks. Keys in dispute are all kept, because forgetting one would hide a difference.
	maxComparedKeys = 2_000_000
	// maxKeyDifferences is how many keys of a partition are reported.
	maxKeyDifferences = 10
	// noOffset is the offset of a key that is deleted, or was never written.
	noOffset = -1
)

// keyComparison compares the value that each replica of a compacted partition gives each key. The replicas may have different
// records, because each one compacts by itself.
type keyComparison struct {
	replicas []*replicaReader
	seed     maphash.Seed
	// By the hash of a key: the offset of its value if all replicas agree, and otherwise that of each replica's value.
	agreed   map[uint64]int64
	disputed map[uint64][]int64
}

func newKeyComparison(replicas []*replicaReader) *keyComparison {
	return &keyComparison{replicas: replicas, seed: maphash.MakeSeed(), agreed: map[uint64]int64{}, disputed: map[uint64][]int64{}}
}

// add takes the copies of the next batch.
func (k *keyComparison) add(at batch.Batch, copies []replicaBatch) {
	var from int64
	for _, r := range k.replicas {
		from = max(from, r.start)
	}
	var changed []uint64
	for i, r := range k.replicas {
		c := slices.IndexFunc(copies, func(x replicaBatch) bool { return x.broker == r.broker })
		if c < 0 || at.IsControl() || at.IsTransactional() && r.aborts.aborting[at.ProducerID()] {
			continue
		}
		// The comparison of the batches reports one that cannot be read.
		_ = batch.ForEach(copies[c].batch, batch.MaxDecompressedBytes, func(record *batch.Record) error {
			if offset := at.BaseOffset() + int64(record.OffsetDelta); record.Key != nil && offset >= from {
				key := maphash.Bytes(k.seed, record.Key)
				if record.Value == nil {
					offset = noOffset
				}
				k.valuesOf(key)[i], changed = offset, append(changed, key)
			}
			return nil
		})
	}
	for _, key := range changed {
		k.settle(key)
	}
}

// valuesOf makes a key disputed, and returns the offset of its value on each replica.
func (k *keyComparison) valuesOf(key uint64) []int64 {
	if k.disputed[key] == nil {
		offset, known := k.agreed[key]
		if !known {
			offset = noOffset
		}
		delete(k.agreed, key)
		k.disputed[key] = slices.Repeat([]int64{offset}, len(k.replicas))
	}
	return k.disputed[key]
}

// settle ends the dispute about a key if all replicas agree on it.
func (k *keyComparison) settle(key uint64) {
	values := k.disputed[key]
	if values == nil || slices.Min(values) != slices.Max(values) {
		return
	}
	delete(k.disputed, key)
	if values[0] != noOffset && len(k.agreed) < maxComparedKeys {
		k.agreed[key] = values[0]
	}
}

// differences names the replicas that lack the newest value of a key.
func (k *keyComparison) differences(p verifiedPartition) (found []difference) {
	if slices.ContainsFunc(k.replicas, func(r *replicaReader) bool { return r.err != nil }) {
		return nil
	}
	for _, values := range k.disputed {
		newest := slices.Max(values)
		problem := fmt.Sprintf("the key of this record on broker %d has another value or none", k.replicas[slices.Index(values, newest)].broker)
		for i, offset := range values {
			if offset != newest {
				found = append(found, difference{p.Topic, p.Partition, k.replicas[i].broker, newest, newest, problem})
			}
		}
	}
	slices.SortFunc(found, func(a, b difference) int {
		return cmp.Or(cmp.Compare(a.FirstOffset, b.FirstOffset), cmp.Compare(a.Broker, b.Broker))
	})
	return found[:min(len(found), maxKeyDifferences)]
}
