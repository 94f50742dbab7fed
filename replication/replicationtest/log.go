package replicationtest

import (
	"slices"

	"millrace/segment/epoch"
)

// record is a batch with one record. Its value is unique within a run.
type record struct {
	epoch int32
	value string
}

// memoryLog is a partition's log on one disk. The records from durable on are lost in a crash. Changes to the start
// offset and the epochs are durable at once, so the epochs may describe records that a crash has removed.
type memoryLog struct {
	start   int64
	records []record // from start on
	durable int64
	epochs  epoch.Cache
	cuts    int // counts truncations, which void a flush in progress

	highWatermark int64 // the checkpoint

	corrupt []corruptRecord // in any order
}

func (l *memoryLog) LogStartOffset() int64             { return l.start }
func (l *memoryLog) DurableStartOffset() int64         { return l.start }
func (l *memoryLog) LogEndOffset() int64               { return l.start + int64(len(l.records)) }
func (l *memoryLog) HasUnflushedMarker() bool          { return false }
func (l *memoryLog) OnSlowDisk() bool                  { return false }
func (l *memoryLog) AsyncOffset() int64                { return l.LogEndOffset() }
func (l *memoryLog) DurableOffset() int64              { return l.durable }
func (l *memoryLog) LeaderEpoch() int32                { return l.epochs.Latest() }
func (l *memoryLog) EpochForOffset(offset int64) int32 { return l.epochs.At(offset) }

func (l *memoryLog) EndOffsetForEpoch(epoch int32) (int32, int64) {
	return l.epochs.EndOffsetFor(epoch, l.LogEndOffset())
}

func (l *memoryLog) at(offset int64) record { return l.records[offset-l.start] }

// read returns a copy of at most n records from offset on, and none if offset is out of range.
func (l *memoryLog) read(offset, n int64) []record {
	if offset < l.start || offset > l.LogEndOffset() {
		return nil
	}
	return slices.Clone(l.records[offset-l.start : min(offset+n, l.LogEndOffset())-l.start])
}

// append reports false if the record's epoch is older than the log's, which package segment refuses too.
func (l *memoryLog) append(r record) bool {
	if r.epoch < l.epochs.Latest() {
		return false
	}
	l.epochs.Assign(r.epoch, l.LogEndOffset())
	l.records = append(l.records, r)
	return true
}

// snapshot returns a copy of what is on disk, without corruption.
func (l *memoryLog) snapshot() *memoryLog {
	c := &memoryLog{start: l.start, durable: l.start, highWatermark: l.highWatermark}
	for _, r := range l.read(l.start, l.durable-l.start) {
		c.append(r)
	}
	c.durable = c.LogEndOffset()
	return c
}

// loseFrom removes the records from offset on, and keeps the epochs.
func (l *memoryLog) loseFrom(offset int64) {
	l.records = l.records[:offset-l.start]
	l.durable = offset
	l.corrupt = slices.DeleteFunc(l.corrupt, func(c corruptRecord) bool { return c.offset >= offset })
	l.cuts++
}

func (l *memoryLog) truncate(offset int64) {
	if offset < l.LogEndOffset() {
		l.loseFrom(offset)
	}
	l.epochs.TruncateFromEnd(l.LogEndOffset())
	l.highWatermark = min(l.highWatermark, offset)
}

func (l *memoryLog) restart(offset int64) {
	*l = memoryLog{start: offset, durable: offset, cuts: l.cuts + 1, highWatermark: min(l.highWatermark, offset)}
}

func (l *memoryLog) advanceStart(offset int64) {
	if offset > l.start {
		l.records, l.start, l.durable = l.records[offset-l.start:], offset, max(l.durable, offset)
		l.epochs.TruncateFromStart(offset)
		l.corrupt = slices.DeleteFunc(l.corrupt, func(c corruptRecord) bool { return c.offset < offset })
	}
}
