package meta

import (
	"encoding/binary"
	"fmt"

	"millrace/segment/batch"
)

// Types of the control records that Kafka's Raft layer writes.
const (
	controlSnapshotHeader = 3
	controlSnapshotFooter = 4
	controlKRaftVersion   = 5
	controlKRaftVoters    = 6
)

// replayer applies batches in order. It holds back the records of a transaction until the transaction ends. The result
// depends only on the batches. After an error the replayer must not be used.
type replayer struct {
	draft   *draft
	next    int64 // offset of the next batch
	open    bool  // inside a transaction
	pending []Change
	// kraftVersion and kraftVoters are the last values of those control records. Kafka needs them if it runs on this
	// log again.
	kraftVersion, kraftVoters []byte
}

// version returns the last offset that the draft includes, which is before the open transaction if there is one.
func (r *replayer) version() int64 {
	if r.open {
		return r.next - int64(len(r.pending)) - 2
	}
	return r.next - 1
}

func (r *replayer) batch(b batch.Batch) error {
	if len(b) >= batch.HeaderSize && b.BaseOffset() != r.next {
		return fmt.Errorf("batch has base offset %d, expected %d", b.BaseOffset(), r.next)
	}
	if err := EachRecord(b, r.record); err != nil {
		return err
	}
	if b.IsControl() {
		if err := batch.ForEach(b[:b.Size()], maxBatchBytes, r.control); err != nil {
			return fmt.Errorf("control batch: %w", err)
		}
	}
	r.next = b.NextOffset()
	return nil
}

func (r *replayer) control(record *batch.Record) error {
	switch controlType(record.Key) {
	case controlKRaftVersion:
		r.kraftVersion = append([]byte{}, record.Value...)
	case controlKRaftVoters:
		r.kraftVoters = append([]byte{}, record.Value...)
	}
	return nil
}

// controlType returns the type in the key of a control record, or -1.
func controlType(key []byte) int {
	if len(key) < 4 {
		return -1
	}
	return int(binary.BigEndian.Uint16(key[2:]))
}

func (r *replayer) record(value []byte) error {
	c, err := DecodeRecord(value)
	if err != nil {
		return err
	}
	switch c.(type) {
	case *beginTransactionRecord:
		if r.open {
			return errNestedTransaction
		}
		r.open = true
	case *endTransactionRecord:
		if !r.open {
			return errNestedTransaction
		}
		for _, c := range r.pending {
			if err := c.apply(r.draft); err != nil {
				return err
			}
		}
		r.open, r.pending = false, nil
	case *abortTransactionRecord:
		if !r.open {
			return errNestedTransaction
		}
		r.open, r.pending = false, nil
	default:
		if r.open {
			r.pending = append(r.pending, c)
			return nil
		}
		return c.apply(r.draft)
	}
	return nil
}
