package keyindex

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"slices"

	"millrace/broker/base/decompress"
	"millrace/segment"
	"millrace/segment/batch"
)

const (
	// The end of a log is indexed once it has this many offsets, or about this many bytes. Less is quick to scan.
	minTailOffsets = 16 << 10
	minTailBytes   = 4 << 20

	// One step of a build ends at either of these limits. maxEntries also ends merging, and so bounds the memory.
	maxEntries   = 1 << 20
	maxStepBytes = 64 << 20 // after decompression

	// maxBatchRecords keeps a file below twice maxEntries: a record has at most three entries.
	maxBatchRecords = maxEntries / 3
)

var errStepEnded = errors.New("the step has ended")

// summary is what the builder remembers of a file.
type summary struct {
	span
	count      int
	incomplete bool
}

// builder keeps the files of one Index.
type builder struct {
	Index
	files []summary // ascending
	slots *decompress.Slots
}

// load reads the heads of the files, and removes those that are invalid.
func (b *builder) load() error {
	spans, obsolete, err := listSpans(b.Log)
	if err != nil {
		return err
	}
	b.files = nil
	for _, s := range spans {
		switch f, err := b.open(s); {
		case errors.Is(err, errInvalid):
			obsolete = append(obsolete, s)
		case err != nil:
			return err
		default:
			b.files = append(b.files, summary{s, f.count, f.incomplete})
			f.Close()
		}
	}
	return b.remove(obsolete...)
}

func (x Index) remove(spans ...span) error {
	for _, s := range spans {
		if err := x.Log.SideFiles().Remove(s.fileName()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// dropDeleted removes the files whose records are all deleted.
func (b *builder) dropDeleted() error {
	for len(b.files) > 0 && b.files[0].next <= b.Log.LogStartOffset() {
		if err := b.remove(b.files[0].span); err != nil {
			return err
		}
		b.files = b.files[1:]
	}
	return nil
}

// nextGap returns the first range below end that is worth indexing, and the number of files before it.
func (b *builder) nextGap(end int64) (gap span, position int, ok bool) {
	start := b.Log.LogStartOffset()
	gap.base = start
	for i, f := range b.files {
		if gap.base < f.base {
			gap.next = min(f.base, end)
			return gap, i, gap.base < gap.next
		}
		gap.base = max(gap.base, f.next)
	}
	gap.next = end
	offsets := end - gap.base
	if offsets <= 0 {
		return gap, 0, false
	}
	bytes := float64(b.Log.Size()) * float64(offsets) / float64(end-start)
	return gap, len(b.files), offsets >= minTailOffsets || bytes >= minTailBytes
}

// draft is a file that has not been written.
type draft struct {
	span
	entries    []uint64
	incomplete bool
	absorbed   int // the number of files before it that it replaces
}

// read indexes the first part of a gap.
func (b *builder) read(p partition, gap span) (*draft, error) {
	d, bytes := &draft{span: span{gap.base, min(gap.next, gap.base+math.MaxUint32)}}, 0
	reached := d.base
	slot := b.slots.ForNode(context.Background())
	err := p.Batches(segment.BatchOptions{Offset: d.base, UpTo: d.next, Slot: &slot}, func(in batch.Batch) (err error) {
		reached = in.NextOffset()
		switch bytes += len(in); {
		case in.IsControl():
		case in.Count() > maxBatchRecords:
			d.incomplete = true
		default:
			d.entries, err = b.appendEntries(d.entries, d.base, in, &slot)
			d.incomplete = d.incomplete || err != nil
		}
		if len(d.entries) >= maxEntries || max(bytes, int(slot.Bytes())) >= maxStepBytes || d.incomplete {
			d.next = in.NextOffset()
			return errStepEnded
		}
		return nil
	})
	if errors.Is(err, segment.ErrCorrupt) {
		err = b.endAtCorruption(d, reached, err)
	}
	if err != nil && err != errStepEnded {
		return nil, err
	}
	slices.Sort(d.entries)
	d.entries = slices.Compact(d.entries)
	return d, nil
}

// endAtCorruption ends d before a corrupt range at offset, or makes it an incomplete file of that range. Later records are
// then indexed. It returns cause while the end of the range is unknown.
func (b *builder) endAtCorruption(d *draft, offset int64, cause error) error {
	if offset > d.base {
		d.next = offset
		return nil
	}
	end, known := b.Log.EndOfCorruptRange(offset)
	if !known {
		return cause
	}
	d.next, d.incomplete = min(d.next, end), true
	return nil
}

// absorb adds to d the last of the earlier files for as long as they are at most twice as large. The number of files then
// grows with the logarithm of the entries, and so does the number of times that an entry is written.
func (b *builder) absorb(d *draft, earlier []summary) error {
	for _, prev := range slices.Backward(earlier) {
		adjacent := prev.next == d.base && prev.base >= b.Log.LogStartOffset() && d.next-prev.base <= math.MaxUint32
		if !adjacent || prev.incomplete || d.incomplete || prev.count > 2*len(d.entries) || prev.count+len(d.entries) > maxEntries {
			break
		}
		older, err := b.readEntries(prev.span)
		if errors.Is(err, errInvalid) {
			err = errors.Join(err, b.remove(prev.span))
		}
		if err != nil {
			return err
		}
		d.entries = merge(older, d.entries, uint64(d.base-prev.base))
		d.base = prev.base
		d.absorbed++
	}
	return nil
}

func (b *builder) readEntries(s span) ([]uint64, error) {
	f, err := b.open(s)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	entries := make([]uint64, 0, f.count)
	for i := 0; i < blocksOf(f.count) && err == nil; i++ {
		entries, err = f.appendBlock(entries, i)
	}
	return entries, err
}

// merge merges two sorted lists, and adds shift to the entries of the second.
func merge(older, newer []uint64, shift uint64) []uint64 {
	all := make([]uint64, 0, len(older)+len(newer))
	for _, e := range newer {
		for e += shift; len(older) > 0 && older[0] < e; older = older[1:] {
			all = append(all, older[0])
		}
		all = append(all, e)
	}
	return append(all, older...)
}

// write writes a draft that follows the given number of files, and removes the files that it has absorbed.
func (b *builder) write(d *draft, identity uint32, position int) error {
	var flags uint32
	if d.incomplete {
		flags, d.entries = flagIncomplete, nil
	}
	content := encode(identity, flags, d.entries)
	if !b.Log.Dir().CanSpare(int64(len(content))) {
		return segment.ErrNoSpace
	}
	if err := b.Log.SideFiles().Replace(d.fileName(), content, false); err != nil {
		return err
	}
	for _, f := range b.files[position-d.absorbed : position] {
		if err := b.remove(f.span); err != nil {
			return err
		}
	}
	b.files = slices.Replace(b.files, position-d.absorbed, position, summary{d.span, len(d.entries), d.incomplete})
	return nil
}
