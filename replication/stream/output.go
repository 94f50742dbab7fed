package stream

import "millrace/segment"

// output collects what is to be written to a connection, so that one system call can write all of it. The data consists of
// records, which are the units of this package's wire format and not Kafka records. A record may be followed by Kafka record
// batches.
//
// Records are encoded into one buffer. Batches are referenced and not copied, so ranges alternates between pieces of that
// buffer and the batches that follow them.
type output struct {
	ranges       []segment.Range // the data in the order of writing; the ranges of encoded records have no Ref
	records      []byte          // all records, encoded
	pendingFrom  int             // records[pendingFrom:] is not in ranges yet
	payloadBytes int             // bytes of batches before compression
}

func (o *output) empty() bool { return len(o.records) == 0 }

// add appends a record and its batches, and takes over the references to the batches, which reset releases.
func (o *output) add(r *record, batches []segment.Range) {
	o.records = r.appendTo(o.records)
	if len(batches) > 0 {
		o.ranges = append(o.collectRanges(), batches...)
		o.payloadBytes += r.size
	}
}

// collectRanges appends the pending records to o.ranges, and returns everything that was added, in order. More may be added
// afterwards.
func (o *output) collectRanges() []segment.Range {
	if rest := o.records[o.pendingFrom:]; len(rest) > 0 {
		o.ranges = append(o.ranges, segment.Range{Mem: rest, Len: len(rest)})
		o.pendingFrom = len(o.records)
	}
	return o.ranges
}

// reset releases the batches and empties the output. It keeps the two slices for reuse.
func (o *output) reset() { *o = output{ranges: release(o.ranges), records: o.records[:0]} }

// release releases the ranges and returns the empty slice for reuse.
func release(ranges []segment.Range) []segment.Range {
	for _, r := range ranges {
		if r.Ref != nil {
			r.Ref.Release()
		}
	}
	clear(ranges)
	return ranges[:0]
}
