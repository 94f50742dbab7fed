package stream

import "millrace/segment"

// output collects records and references to batches, so that one system call can write many of them. Records are encoded
// into one buffer. Batches are not copied: ranges alternates between pieces of that buffer and the batches that follow
// them.
type output struct {
	ranges  []segment.Range // those that hold records have no Ref
	records []byte          // all records, encoded
	cut     int             // records[cut:] is not in ranges yet
	payload int             // bytes of batches before compression
}

func (o *output) empty() bool { return len(o.records) == 0 }

// add appends a record and its batches, and takes over their references.
func (o *output) add(r *record, batches []segment.Range) {
	o.records = r.appendTo(o.records)
	if len(batches) > 0 {
		o.ranges = append(o.finish(), batches...)
		o.payload += r.size
	}
}

// finish appends the remaining records to o.ranges, and returns everything that was added, in order. More may be added
// afterwards.
func (o *output) finish() []segment.Range {
	if rest := o.records[o.cut:]; len(rest) > 0 {
		o.ranges = append(o.ranges, segment.Range{Mem: rest, Len: len(rest)})
		o.cut = len(o.records)
	}
	return o.ranges
}

// reset releases the batches and empties the output.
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
