package archive

import (
	"context"
	"errors"
	"math"
	"slices"

	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/state"
	"millrace/segment"
	"millrace/segment/batch"
)

// Log is the part of segment.Log that an upload needs.
type Log interface {
	LogStartOffset() int64
	Read([]segment.Range, segment.ReadOptions) ([]segment.Range, segment.ReadInfo, error)
	EpochForOffset(offset int64) int32
	EndOffsetForEpoch(epoch int32) (int32, int64)
}

// Upload says what Append writes.
type Upload struct {
	Log  Log
	UpTo int64 // at most the high watermark, and for a pointer that serves the last stable offset
	// The object ends with the chunk that reaches MaxBytes. ExpectedBytes is at least the size of the new records.
	MaxBytes, ExpectedBytes int64
	// Small objects with a TimeMs from MergeSinceMs on may be replaced, so retention deletes them no sooner than the new records.
	MergeSinceMs, NowMs int64
	// RefuseGaps makes Append fail with ErrCompacted unless every offset has its record.
	RefuseGaps bool
	// HighWatermark is set for a log that compaction may change. A missing record has a successor below the result, so Append goes
	// on to that, and sets Edit.Needs.
	HighWatermark func() int64
	// SkipCorrupt, if set, is called when a read from an offset has met corrupt records. It returns where to go on, if they are to be
	// left out.
	SkipCorrupt func(offset int64) (end int64, skip bool)
}

// ErrCompacted means that compaction may have removed a tombstone or a marker that the earlier objects need.
var ErrCompacted = errors.New("the records have been compacted since the last upload")

// maxEpochs bounds the leader epochs in a manifest.
const maxEpochs = 256

// MemoryFor returns about how many bytes Append needs.
func (e *Edit) MemoryFor(u Upload) int64 {
	n := u.ExpectedBytes
	for _, o := range e.manifest.Objects[len(e.manifest.Objects)-e.mergeable(u):] {
		n += o.Bytes
	}
	return min(n+n/8+4<<10, u.MaxBytes+2*format.ChunkBytes)
}

// Append adds one object with records from the pointer's end on. It adds none if the log has no such records.
func (e *Edit) Append(ctx context.Context, u Upload) error {
	m, end := e.manifest, e.Next.End
	kept, base := len(m.Objects)-e.mergeable(u), end
	if kept < len(m.Objects) {
		base = m.Objects[kept].Base
	}
	sealer, err := e.w.Keys.For(e.newName(format.LogKind))
	if err != nil {
		return err
	}
	b := format.NewBuilder(sealer, base, int(e.MemoryFor(u)))
	for more := true; more && b.Next() < u.UpTo && (int64(b.Size()) < u.MaxBytes || b.Next() <= end); {
		before, from := b.Next(), b.Next()
		if from == end && e.Next.Serves { // retention may have deleted records while they were not being uploaded
			from = max(from, u.Log.LogStartOffset())
		}
		read := u
		if from < end { // the objects to merge have these records, and stay if the log's copy is corrupt
			read.SkipCorrupt = nil
		}
		hasGaps, err := addChunk(b, read, from)
		if from < end && errors.Is(err, segment.ErrCorrupt) {
			u.MergeSinceMs = math.MaxInt64
			return e.Append(ctx, u)
		}
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		if hasGaps && u.RefuseGaps {
			return ErrCompacted
		}
		if hasGaps {
			e.Needs = u.HighWatermark()
			u.UpTo = e.Needs
		}
		more = b.Next() > before
	}
	if b.Next() <= end {
		return nil
	}
	o, data := b.Finish(u.NowMs)
	if err := e.putRecords(ctx, o.Name, data); err != nil {
		return err
	}
	for _, merged := range m.Objects[kept:] {
		e.retired = append(e.retired, merged.Name)
	}
	m.Objects = append(m.Objects[:kept], o)
	e.addEpochs(u.Log, max(end, u.Log.LogStartOffset()), o.Next)
	e.Next.End, e.Next.LastEpoch = o.Next, u.Log.EpochForOffset(o.Next-1)
	return nil
}

// addChunk adds the batches of one read from an offset on, if there are any. It looks for gaps only if u.HighWatermark is set.
func addChunk(b *format.Builder, u Upload, from int64) (hasGaps bool, _ error) {
	o := segment.ReadOptions{Offset: from, UpTo: u.UpTo, MaxBytes: format.ChunkBytes, MinOne: true, Block: true, Committed: true, Mode: segment.ForConsumer}
	ranges, info, err := u.Log.Read(nil, o)
	defer segment.Trim(ranges, 0, 0)
	if err == nil && u.HighWatermark != nil {
		next := from
		err = segment.EachHeader(ranges, true, func(h batch.Batch) bool {
			hasGaps, next = h.BaseOffset() > next || h.Count() <= h.LastOffsetDelta(), h.NextOffset()
			return !hasGaps
		})
	}
	if err == nil {
		err = b.Add(ranges, info.Aborted)
	}
	if errors.Is(err, segment.ErrCorrupt) && u.SkipCorrupt != nil {
		if end, skip := u.SkipCorrupt(from); skip && end <= u.UpTo {
			filler := batch.Filler(nil, end-1, end-1, u.Log.EpochForOffset(end-1))
			return false, b.Add([]segment.Range{{Mem: filler, Len: len(filler)}}, nil)
		}
	}
	return hasGaps, err
}

// WriteTail writes the records from the pointer's end up to u.UpTo as objects that the pointer does not list, and returns their
// manifest. They are retired at once, so only a backup keeps them; see state.Pointer.Tail.
func (e *Edit) WriteTail(ctx context.Context, u Upload) (manifest string, _ error) {
	tail := &Edit{Next: state.Pointer{Sequence: e.Next.Sequence, End: e.Next.End}, w: e.w, manifest: new(format.Manifest)}
	var err error
	for before := int64(-1); err == nil && before < tail.Next.End && tail.Next.End < u.UpTo; {
		before = tail.Next.End
		err = tail.Append(ctx, u)
	}
	if err == nil {
		err = tail.writeManifest(ctx)
	}
	e.written = append(e.written, tail.written...)
	e.retired = append(slices.Concat(e.retired, tail.written), tail.Next.Manifest, spareOf(tail.Next.Manifest))
	e.orphans = e.orphans || len(tail.manifest.Pages) > 0
	return tail.Next.Manifest, err
}

// mergeLevels says how many of the last objects, each below a size, are replaced by one. Waiting for so many keeps a record from
// being uploaded again and again.
var mergeLevels = []struct {
	count int
	bytes int64
}{{32, 4 << 20}, {16, 256 << 10}}

// mergeable returns how many of the last objects the next one replaces. Their records must still be local.
func (e *Edit) mergeable(u Upload) int {
	for _, level := range mergeLevels {
		n, bytes, next := 0, int64(0), e.Next.End
		for _, o := range slices.Backward(e.manifest.Objects) {
			if bytes += o.Bytes; o.Bytes >= level.bytes || bytes > u.MaxBytes/2 || o.Next != next || o.Base < u.Log.LogStartOffset() || o.TimeMs < u.MergeSinceMs {
				break
			}
			n, next = n+1, o.Base
		}
		if n >= level.count {
			return n
		}
	}
	return 0
}

func (e *Edit) addEpochs(log Log, from, upTo int64) {
	m := e.manifest
	for from < upTo {
		epoch := log.EpochForOffset(from)
		if n := len(m.Epochs); epoch >= 0 && (n == 0 || m.Epochs[n-1].Epoch < epoch) {
			m.Epochs = append(m.Epochs, format.Epoch{Epoch: epoch, StartOffset: from})
		}
		_, end := log.EndOffsetForEpoch(epoch)
		if end <= from {
			break
		}
		from = end
	}
	m.Epochs = m.Epochs[max(len(m.Epochs)-maxEpochs, 0):]
}
