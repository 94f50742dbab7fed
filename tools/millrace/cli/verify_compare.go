package cli

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/segment/batch"
	"millrace/tools/client/display"
)

// difference is a range of offsets at which a replica is not like the others.
type difference struct {
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	Broker      int32  `json:"broker"`
	FirstOffset int64  `json:"first_offset"`
	LastOffset  int64  `json:"last_offset"`
	Problem     string `json:"problem"`
}

// comparison compares the replicas of one partition batch by batch, so segment boundaries do not matter.
type comparison struct {
	partition   verifiedPartition
	differences []difference
	open        map[int32]int // by broker: the index of the difference that the next batch may extend
}

// replicaBatch is a replica's batch at some offset. It is nil if the replica has none there.
type replicaBatch struct {
	broker int32
	batch  batch.Batch
}

// compareReplicas also returns the differences that a deletion or a compaction during the comparison could explain.
func compareReplicas(p verifiedPartition, readers []*replicaReader) (found, doubtful []difference) {
	c, deleted := comparison{partition: p, open: map[int32]int{}}, comparison{partition: p, open: map[int32]int{}}
	inSync := slices.DeleteFunc(slices.Clone(readers), func(r *replicaReader) bool { return !slices.Contains(p.ISR, r.broker) })
	keys := newKeyComparison(inSync)
	for {
		var first batch.Batch
		for _, r := range readers {
			if b := r.peek(); b != nil && (first == nil || b.BaseOffset() < first.BaseOffset()) {
				first = b
			}
		}
		if first == nil {
			break
		}
		var copies []replicaBatch
		for _, r := range readers {
			switch b := r.peek(); {
			case b != nil && b.BaseOffset() == first.BaseOffset():
				copies = append(copies, replicaBatch{r.broker, b})
				r.skip(b)
			case !p.compacted && r.start <= first.LastOffset() && first.LastOffset() < r.end && (r.err == nil || first.LastOffset() < r.offset):
				copies = append(copies, replicaBatch{r.broker, nil})
			}
		}
		if p.compacted {
			keys.add(first, copies)
		}
		deleted.compareStarts(first, copies, inSync)
		c.compare(first, copies)
	}
	doubtful = slices.DeleteFunc(deleted.differences, func(d difference) bool {
		r := inSync[slices.IndexFunc(inSync, func(r *replicaReader) bool { return r.broker == d.Broker })]
		return p.retentionBytes >= 0 && r.bytes >= p.retentionBytes
	})
	for _, r := range readers {
		for _, t := range r.aborts.wrong {
			c.note(r.broker, t.first, t.last, t.problem())
		}
		if r.err != nil {
			c.note(r.broker, r.offset, r.end-1, "not read: "+readFailure(r.err))
		}
	}
	return c.differences, append(doubtful, keys.differences(p)...)
}

// compareStarts notes the replicas in sync that have deleted a batch which another one keeps.
func (c *comparison) compareStarts(at batch.Batch, copies []replicaBatch, inSync []*replicaReader) {
	i := slices.IndexFunc(copies, func(x replicaBatch) bool { return x.batch != nil && slices.Contains(c.partition.ISR, x.broker) })
	if i < 0 || c.partition.mayHaveExpired(at) {
		return
	}
	reference := inSync[slices.IndexFunc(inSync, func(r *replicaReader) bool { return r.broker == copies[i].broker })]
	for _, r := range inSync {
		if first, last := max(at.BaseOffset(), reference.start), min(at.LastOffset(), r.start-1); first <= last {
			c.note(r.broker, first, last, fmt.Sprintf("deleted, but present on broker %d", reference.broker))
		}
	}
}

func readFailure(err error) string {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return code.Message
	}
	return display.NetworkCause(err)
}

// compare notes the copies that differ from the most common one. In a tie the earlier copy counts as right.
func (c *comparison) compare(at batch.Batch, copies []replicaBatch) {
	copies = slices.DeleteFunc(copies, func(x replicaBatch) bool {
		corrupt := x.batch != nil && !x.batch.ValidCRC()
		if corrupt {
			c.note(x.broker, at.BaseOffset(), at.LastOffset(), "wrong checksum")
		}
		return corrupt
	})
	var right replicaBatch
	most := 0
	for _, x := range copies {
		n := 0
		for _, y := range copies {
			if c.same(x.batch, y.batch) {
				n++
			}
		}
		if n > most {
			right, most = x, n
		}
	}
	for _, x := range copies {
		problem := "differs from"
		switch {
		case c.same(x.batch, right.batch):
			delete(c.open, x.broker)
			continue
		case x.batch == nil:
			problem = "missing, but present on"
		case right.batch == nil:
			problem = "present, but missing on"
		}
		c.note(x.broker, at.BaseOffset(), at.LastOffset(), fmt.Sprintf("%s broker %d", problem, right.broker))
	}
}

func (c *comparison) note(broker int32, first, last int64, problem string) {
	if i, ok := c.open[broker]; ok && c.differences[i].Problem == problem {
		c.differences[i].LastOffset = max(c.differences[i].LastOffset, last)
		return
	}
	c.open[broker] = len(c.differences)
	c.differences = append(c.differences, difference{c.partition.Topic, c.partition.Partition, broker, first, last, problem})
}

// same compares two batches that have the same base offset and valid checksums.
func (c *comparison) same(a, b batch.Batch) bool {
	switch {
	case a == nil || b == nil:
		return a == nil && b == nil
	case a.LeaderEpoch() != b.LeaderEpoch():
		return false
	case a.CRC() == b.CRC() && len(a) == len(b):
		return true
	}
	return c.partition.compacted && a.LastOffset() == b.LastOffset() && sameWhereBothHaveRecords(a, b)
}

// sameWhereBothHaveRecords compares batches of which compaction may have removed different records.
func sameWhereBothHaveRecords(a, b batch.Batch) bool {
	x, err := batch.Records(a, batch.MaxDecompressedBytes)
	if err != nil {
		return false
	}
	defer x.Close()
	y, err := batch.Records(b, batch.MaxDecompressedBytes)
	if err != nil {
		return false
	}
	defer y.Close()
	for more := x.Next() && y.Next(); more; {
		switch r, s := x.Record(), y.Record(); {
		case r.OffsetDelta < s.OffsetDelta:
			more = x.Next()
		case r.OffsetDelta > s.OffsetDelta:
			more = y.Next()
		case !bytes.Equal(r.Key, s.Key) || !bytes.Equal(r.Value, s.Value) || (r.Value == nil) != (s.Value == nil) ||
			!bytes.Equal(r.RawHeaders, s.RawHeaders) || a.BaseTimestamp()+r.TimestampDelta != b.BaseTimestamp()+s.TimestampDelta:
			return false
		default:
			more = x.Next() && y.Next()
		}
	}
	return x.Err() == nil && y.Err() == nil
}
