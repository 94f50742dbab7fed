package quorum

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"millrace/segment/batch"
	"millrace/segment/invariant"
)

// This file converts between Raft entries and the record batches in which they are stored and sent. A proposed entry is a
// batch already. Raft also has internal entries: empty entries and membership changes. Their batches are built here.

// An internal entry is stored as a batch with one NoOpRecord, which Kafka's tools can read. The value of such a metadata
// record begins with three bytes: the frame version (1), the API key of NoOpRecord (20) and the record's version (0). The
// number of tagged fields and the fields themselves follow.
var (
	// noOpValue has no tagged field. It stands for an empty entry, which a new or an idle leader appends.
	noOpValue = []byte{1, 20, 0, 0}
	// changePrefix begins the value that stands for a membership change. After the three bytes, it has the number of
	// tagged fields (1) and the tag (10000, as a varint). The size of the field and the encoded change follow it.
	changePrefix = []byte{1, 20, 0, 1, 0x90, 0x4e}

	noOpBatch = internalBatch(noOpValue)
)

// maxValueStart is the most bytes that can come before the value in an encoded record without a key.
const maxValueStart = 16

// internalBatch builds a batch of one record for an internal entry. The batch has no timestamp. Each node builds the batch
// itself, so with the current time the nodes would store different bytes. A fixed timestamp would make a segment that
// begins with the batch look old, and the log would roll that segment at the next append.
func internalBatch(value []byte) batch.Batch {
	w := batch.NewBuilder()
	w.Add(batch.NoTimestamp, nil, value)
	b, err := w.Build(nil)
	invariant.Check(err == nil, "build a batch of one record: %v", err)
	return b
}

// changeBatch builds the batch that stands for the membership change c.
func changeBatch(c change) batch.Batch {
	field := c.appendTo(nil)
	return internalBatch(append(binary.AppendUvarint(slices.Clone(changePrefix), uint64(len(field))), field...))
}

// changeInBatch returns the membership change that b stands for, if it has exactly the form that changeBatch builds.
func changeInBatch(b batch.Batch) (change, bool) {
	record := b.Records()
	// The fields before the record's value vary in length, so search for the prefix instead of parsing them. A false
	// match does no harm, because the batch is built again and compared at the end.
	head := record[:min(len(record), maxValueStart+len(changePrefix))]
	valueStart := bytes.Index(head, changePrefix)
	if valueStart < 0 || b.Count() != 1 {
		return change{}, false
	}
	rest := record[valueStart+len(changePrefix):]
	size, n := binary.Uvarint(rest)
	if n <= 0 || size > uint64(len(rest)-n) {
		return change{}, false
	}
	c, err := decodeChange(rest[n : n+int(size)])
	if err != nil {
		return c, false
	}
	return c, bytes.Equal(record, changeBatch(c).Records())
}

// changeInEntry returns the membership change in e, if there is one. The change is in the Context of raft's ConfChange.
// This package has encoded both, so a failure to decode them is a bug.
func changeInEntry(e *pb.Entry) (change, bool) {
	if e.GetType() != pb.EntryConfChange {
		return change{}, false
	}
	var cc pb.ConfChange
	err := proto.Unmarshal(e.GetData(), &cc)
	invariant.Check(err == nil, "decode the membership change at index %d: %v", e.GetIndex(), err)
	c, err := decodeChange(cc.GetContext())
	invariant.Check(err == nil, "decode the membership change at index %d: %v", e.GetIndex(), err)
	return c, true
}

// appendEntry appends e to dst as a batch at baseOffset.
func appendEntry(dst []byte, e *pb.Entry, baseOffset int64) []byte {
	content := e.GetData()
	if c, ok := changeInEntry(e); ok {
		content = changeBatch(c)
	} else if len(content) == 0 {
		content = noOpBatch
	}
	dst = append(dst, content...)
	b := batch.Batch(dst[len(dst)-len(content):])
	b.SetBaseOffset(baseOffset)
	b.SetLeaderEpoch(int32(e.GetTerm()))
	return dst
}

// entryOf converts a batch back to the entry at index. The entry may alias b.
//
// It is the inverse of appendEntry, with one exception: an empty entry comes back with noOpBatch as its data. That does no
// harm, because appendEntry stores both forms as the same bytes.
func entryOf(b batch.Batch, index uint64) *pb.Entry {
	e := &pb.Entry{Index: new(index), Term: new(uint64(b.LeaderEpoch())), Type: pb.EntryNormal.Enum(), Data: b}
	if c, ok := changeInBatch(b); ok {
		data, err := proto.Marshal(c.confChange())
		invariant.Check(err == nil, "encode the membership change at index %d: %v", index, err)
		e.Type, e.Data = pb.EntryConfChange.Enum(), data
	}
	return e
}

// checkBatch returns an error unless b is exactly one batch that every node's segment.Log will accept.
func checkBatch(b batch.Batch) error {
	_, size, err := batch.Next(b)
	switch {
	case err != nil:
		return fmt.Errorf("not a batch: %w", err)
	case size != len(b):
		return batch.ErrNotOneBatch
	case size > MaxBatchBytes:
		return fmt.Errorf("%w: %d bytes, the limit is %d", batch.ErrTooLarge, size, MaxBatchBytes)
	case !b.ValidCRC():
		return batch.ErrCorrupt
	case b.Count() < 1 || b.Count() > MaxBatchBytes || b.LastOffsetDelta() != b.Count()-1:
		// The limit in bytes also serves as a loose limit on the number of records.
		return fmt.Errorf("batch of %d records has last offset delta %d", b.Count(), b.LastOffsetDelta())
	case b.ProducerID() != batch.NoProducerID || b.IsTransactional() || b.IsControl():
		return errors.New("batch has a producer ID, or is a transactional or control batch")
	}
	return nil
}
