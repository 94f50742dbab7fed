package replicationtest

import (
	"slices"

	"millrace/replication/isr"
	"millrace/segment/epoch"
)

// record is a batch with one record, from an idempotent producer of its own. Its value is unique within a run, and begins with
// its key.
type record struct {
	epoch int32
	value string
}

// gap stands for a record that compaction has removed.
var gap record

func (r record) key() byte { return r.value[0] }

// memoryLog is a partition's log on one disk. The records from durable on are lost in a crash. Changes to the start
// offset and the epochs are durable at once, so the epochs may describe records that a crash has removed.
type memoryLog struct {
	start   int64
	records []record // from start on
	durable int64
	epochs  epoch.Cache
	cuts    int // counts truncations, which void a flush in progress

	highWatermark int64 // the checkpoint

	// deleted has the records below start whose producers the log still knows.
	deleted []record
	// fullBelow makes the disk full until the records below this offset are deleted.
	fullBelow int64

	corrupt []corruptRecord // in any order
}

func (l *memoryLog) LogStartOffset() int64             { return l.start }
func (l *memoryLog) DurableStartOffset() int64         { return l.start }
func (l *memoryLog) LogEndOffset() int64               { return l.start + int64(len(l.records)) }
func (l *memoryLog) NeedsFlush() bool                  { return false }
func (l *memoryLog) Disk() isr.Disk                    { return isr.Disk{} }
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
	if r != gap {
		if r.epoch < l.epochs.Latest() {
			return false
		}
		l.epochs.Assign(r.epoch, l.LogEndOffset())
	}
	l.records = append(l.records, r)
	return true
}

// recordsBelow returns the records below offset whose producers the log knows.
func (l *memoryLog) recordsBelow(offset int64) []record {
	if offset < l.start {
		return slices.Clone(l.deleted[:max(0, int64(len(l.deleted))+offset-l.start)])
	}
	return slices.Concat(l.deleted, l.read(l.start, offset-l.start))
}

// knowsProducer reports whether the log would recognize a retry of the record that it has, or had, at offset.
func (l *memoryLog) knowsProducer(offset int64, r record) bool {
	i := int64(len(l.deleted)) + offset - l.start
	return offset >= l.start || i >= 0 && l.deleted[i] == r
}

// replaced reports whether a later record below end has the key of r, which belongs at offset.
func (l *memoryLog) replaced(offset int64, r record, end int64) bool {
	later := l.records[offset+1-l.start : end-l.start]
	return slices.ContainsFunc(later, func(x record) bool { return x != gap && x.key() == r.key() })
}

// compact removes the records that a later one below end replaces.
func (l *memoryLog) compact(end int64) {
	for offset := l.start; offset < end; offset++ {
		if r := l.at(offset); r != gap && l.replaced(offset, r, end) {
			l.records[offset-l.start] = gap
		}
	}
}

// newest returns the newest record of each key, from offset on.
func (l *memoryLog) newest(offset int64) map[byte]record {
	byKey := map[byte]record{}
	for _, r := range l.records[offset-l.start:] {
		if r != gap {
			byKey[r.key()] = r
		}
	}
	return byKey
}

// snapshot returns a copy of what is on disk, without corruption.
func (l *memoryLog) snapshot() *memoryLog {
	c := &memoryLog{start: l.start, highWatermark: l.highWatermark, records: slices.Clone(l.records), deleted: slices.Clone(l.deleted)}
	c.epochs = epoch.NewCache(slices.Clone(l.epochs.Entries()))
	c.loseFrom(l.durable)
	c.epochs.TruncateFromEnd(c.durable)
	return c
}

// loseFrom removes the records from offset on, and keeps the epochs.
func (l *memoryLog) loseFrom(offset int64) {
	for offset > l.start && l.at(offset-1) == gap {
		offset--
	}
	l.records = l.records[:offset-l.start]
	l.durable, l.fullBelow = offset, min(l.fullBelow, offset)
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

func (l *memoryLog) restart(offset int64, deleted []record) {
	*l = memoryLog{start: offset, durable: offset, cuts: l.cuts + 1, highWatermark: min(l.highWatermark, offset), deleted: deleted}
}

func (l *memoryLog) advanceStart(offset int64) {
	if offset > l.start {
		l.deleted = append(l.deleted, l.records[:offset-l.start]...)
		l.records, l.start = l.records[offset-l.start:], offset
		l.epochs.TruncateFromStart(offset)
		l.corrupt = slices.DeleteFunc(l.corrupt, func(c corruptRecord) bool { return c.offset < offset })
	}
}
