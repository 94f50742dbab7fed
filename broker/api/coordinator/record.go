package coordinator

// Record is one record of an internal topic. A nil Value is a tombstone.
type Record struct {
	Key   []byte
	Value []byte
}

// recordOverhead is an upper bound on the bytes that a record takes in addition to its key and value: the length,
// attributes, timestamp delta, offset delta, key length, value length and header count.
const recordOverhead = 5 + 1 + 10 + 5 + 5 + 5 + 1

// maxSize returns an upper bound on the bytes that r takes in a batch.
func (r Record) maxSize() int { return recordOverhead + len(r.Key) + len(r.Value) }
