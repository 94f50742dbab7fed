package data

import (
	"millrace/net/server"
	"millrace/segment"
	"millrace/segment/batch"
)

// acceptsEmptyBatch reports whether the client is known to move past a batch without records. Given only such a batch,
// kafka-go starts again from offset 0, and kafkajs repeats its fetch without a pause.
func acceptsEmptyBatch(c *server.Conn) bool {
	name, _ := c.Software()
	return name == "apache-kafka-java" || name == "kgo" || server.IsLibrdkafka(name)
}

// needsControlBatch reports whether a partition's data must include a control batch if it has no records. Otherwise
// librdkafka assumes that a record did not fit, and doubles its size limit for the partition. The limit never shrinks, and
// once it has reached 1 GiB, each such response gives the application a MSG_SIZE_TOO_LARGE error.
func needsControlBatch(c *server.Conn) bool {
	name, _ := c.Software()
	return server.IsLibrdkafka(name)
}

// addEmptyBatches moves the client past the hidden records at the end of its partitions, as far as the response has room.
func (op *fetchOp) addEmptyBatches() {
	for _, e := range op.entries {
		if !e.endsHidden || op.bytes > 0 && op.bytes+batch.HeaderSize > op.maxBytes {
			continue
		}
		last := op.bound(e) - 1
		b := batch.Filler(nil, last, last, e.partition.Log().EpochForOffset(last))
		if needsControlBatch(op.r.Conn) {
			b.SetControl()
		}
		e.first, e.n, e.bytes = len(op.ranges), 1, len(b)
		op.ranges = append(op.ranges, segment.Range{Mem: b, Len: len(b), Ref: server.ReleaseFunc(func() {})})
		op.bytes += e.bytes
	}
}

// hasBatchToHide reports whether an entry has a batch that the client must not get as it is stored. That is a batch.ResetMarker, which
// clients without transactions deliver as a record, or an empty batch. Compaction, mirrors and restores store such batches. The
// only possible error is segment.ErrWouldBlock.
func (op *fetchOp) hasBatchToHide(e *fetchEntry, block bool) (found bool, _ error) {
	ranges, plainFrom := op.ranges[e.first:], e.partition.Log().PlainFrom()
	read := segment.BytesIn(ranges)
	mayBeAllEmpty := read%batch.HeaderSize == 0
	if read == 0 || e.fetch.fetchOffset >= plainFrom && !mayBeAllEmpty { // the usual case, which reads no header
		return false, nil
	}
	err := segment.EachHeader(ranges, block, func(h batch.Batch) bool {
		found = h.IsResetMarker() || h.Count() == 0 && (!acceptsEmptyBatch(op.r.Conn) || needsControlBatch(op.r.Conn))
		return !found && h.NextOffset() < plainFrom
	})
	if err == segment.ErrWouldBlock {
		return false, err
	}
	return found, nil // the client meets a corrupt batch itself
}
