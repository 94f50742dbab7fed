package quorum

import (
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"millrace/segment/batch"
	"millrace/segment/invariant"
)

// memoryLog is the raft library's view of storage. It keeps in memory the latest snapshot, and all entries since the
// previous snapshot, so that the library never waits for a read. On disk each entry is one record batch, and memoryLog also
// maps the index of an entry to the offsets of its records.
type memoryLog struct {
	// MemoryStorage has the entries that are durable.
	*raft.MemoryStorage
	snapshot snapshot
	// ends[i] is the end of the entry with index baseIndex+i. Unlike MemoryStorage, ends includes the entries that are
	// still being written. It is never empty: ends[0] describes where the log in memory begins, which is after the last
	// entry that compact has dropped, or else after the snapshot.
	ends      []entryEnd
	baseIndex uint64
}

// entryEnd describes the log up to and including one entry.
type entryEnd struct {
	offset     int64 // one past the entry's last record
	totalBytes int64 // total size of the batches up to here, from an arbitrary origin
	term       Epoch
	crc        uint32 // the CRC of the entry's batch; 0 for the end of a snapshot
}

func newMemoryLog(s snapshot) *memoryLog {
	l := &memoryLog{MemoryStorage: raft.NewMemoryStorage()}
	l.reset(s)
	if s.index > 0 { // a node that has not joined a quorum has no snapshot
		must(l.ApplySnapshot(s.raftSnapshot()))
	}
	return l
}

// must asserts that a call to the raft library, which fails only if it is misused, has succeeded.
func must(err error) { invariant.Check(err == nil, "raft library: %v", err) }

// Snapshot implements raft.Storage. It returns only the metadata, because the Core sends the data in frames of its own.
func (l *memoryLog) Snapshot() (*pb.Snapshot, error) { return l.snapshot.raftSnapshot(), nil }

// reset makes the log continue after s. It leaves MemoryStorage alone, which is given s only once s is durable.
func (l *memoryLog) reset(s snapshot) {
	l.snapshot = s
	l.baseIndex = s.index
	l.ends = []entryEnd{{offset: s.offset, term: s.term}}
}

// last returns the index of the last entry, which may not be durable yet.
func (l *memoryLog) last() uint64 { return l.baseIndex + uint64(len(l.ends)) - 1 }

// endOffset returns one past the last offset of the entry at index, or -1 if the entry is not in memory.
func (l *memoryLog) endOffset(index uint64) int64 { return l.end(index).offset }

// end describes the entry at index. The offset of the result is -1 if the entry is not in memory.
func (l *memoryLog) end(index uint64) entryEnd {
	if index < l.baseIndex || index > l.last() {
		return entryEnd{offset: -1}
	}
	return l.ends[index-l.baseIndex]
}

func (l *memoryLog) lastTerm() Epoch { return l.end(l.last()).term }

// differs reports whether the entry at index is in memory and has another term or batch CRC than the given ones. A CRC of
// 0 is unknown, and matches any other. The term alone would not identify the entry, because voters that have lost their
// state can use a term again.
func (l *memoryLog) differs(index uint64, term Epoch, crc uint32) bool {
	own := l.end(index)
	if own.offset < 0 {
		return false
	}
	crcDiffers := own.crc != 0 && crc != 0 && own.crc != crc
	return own.term != term || crcDiffers
}

// bytesAfter returns the size of the batches after the entry at index, which must be in ends.
func (l *memoryLog) bytesAfter(index uint64) int64 {
	return l.ends[len(l.ends)-1].totalBytes - l.ends[index-l.baseIndex].totalBytes
}

// batchOf returns e as a new batch, with the base offset and leader epoch that it has on disk. The entry before e must be
// in the log.
func (l *memoryLog) batchOf(e *pb.Entry) batch.Batch {
	offset := l.endOffset(e.GetIndex() - 1)
	if invariant.Enabled {
		invariant.Check(offset >= 0, "entry %d does not follow the log [%d, %d]", e.GetIndex(), l.baseIndex, l.last())
	}
	return appendEntry(nil, e, offset)
}

// put records b as the entry at index, and drops any entries that were at or after index. It changes only ends; the entry
// is appended to MemoryStorage when it is durable.
func (l *memoryLog) put(index uint64, b batch.Batch) {
	l.ends = l.ends[:index-l.baseIndex]
	l.ends = append(l.ends, entryEnd{
		offset: b.NextOffset(), totalBytes: l.ends[len(l.ends)-1].totalBytes + int64(len(b)), term: Epoch(b.LeaderEpoch()), crc: b.CRC(),
	})
}

// compact drops the entries up to and including index.
func (l *memoryLog) compact(index uint64) {
	if index <= l.baseIndex {
		return
	}
	must(l.Compact(index)) // MemoryStorage's method
	l.ends, l.baseIndex = slices.Clone(l.ends[index-l.baseIndex:]), index
}

// startingLog is a memoryLog with the state from which a RawNode starts.
type startingLog struct {
	*memoryLog
	hardState *pb.HardState
	members   membership
}

// InitialState implements raft.Storage.
func (l startingLog) InitialState() (*pb.HardState, *pb.ConfState, error) {
	return l.hardState, l.members.confState(), nil
}
