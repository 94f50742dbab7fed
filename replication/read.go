package replication

import (
	"errors"

	"millrace/segment"
	"millrace/segment/batch"
)

// ErrRepairing means that the records are corrupt on this replica. Another replica, or a later attempt, can serve them.
var ErrRepairing = errors.New("the replica is corrupt and is being repaired")

// Isolation is the isolation level of a reader.
type Isolation int8

// The isolation levels of the protocol.
const (
	ReadUncommitted Isolation = 0
	ReadCommitted   Isolation = 1
)

// readBound returns the first offset that a reader with the given isolation level may not see.
func (p *Partition) readBound(iso Isolation) int64 {
	if iso == ReadCommitted {
		return p.LastStableOffset()
	}
	return p.HighWatermark()
}

// Read appends to dst the byte ranges of the batches from the one that contains offset onwards, limited by maxBytes and
// the isolation level. An offset between that limit and the log end offset yields no ranges and no error. If block is
// false, Read returns segment.ErrWouldBlock instead of waiting for the disk. The caller must release the returned
// ranges, even after an error. Read does not check the role: see CheckLeaderEpoch and CheckFollowerRead.
func (p *Partition) Read(dst []segment.Range, offset int64, maxBytes int, iso Isolation, minOne, block bool) ([]segment.Range, error) {
	return p.read((*segment.Log).ReadForConsumer, dst, offset, maxBytes, p.readBound(iso), minOne, block)
}

// ReadForVerifier is like Read or ReadCommitted, but prefers the segment files to memory.
func (p *Partition) ReadForVerifier(
	dst []segment.Range, offset int64, maxBytes int, iso Isolation, minOne, block bool,
) ([]segment.Range, []segment.AbortedTxn, error) {
	if iso == ReadCommitted {
		return p.readCommitted((*segment.Log).ReadCommittedForVerifier, dst, offset, maxBytes, minOne, block)
	}
	dst, err := p.read((*segment.Log).ReadForVerifier, dst, offset, maxBytes, p.readBound(iso), minOne, block)
	return dst, nil, err
}

// ReadCommitted is Read for a read_committed consumer. It also returns the aborted transactions that overlap the ranges.
func (p *Partition) ReadCommitted(dst []segment.Range, offset int64, maxBytes int, minOne, block bool) ([]segment.Range, []segment.AbortedTxn, error) {
	return p.readCommitted((*segment.Log).ReadCommitted, dst, offset, maxBytes, minOne, block)
}

// committedReader is one of the read methods of segment.Log that list aborted transactions.
type committedReader func(
	l *segment.Log, dst []segment.Range, aborted []segment.AbortedTxn, offset int64, maxBytes int, upTo int64, minOne, block bool,
) ([]segment.Range, []segment.AbortedTxn, error)

func (p *Partition) readCommitted(
	read committedReader, dst []segment.Range, offset int64, maxBytes int, minOne, block bool,
) ([]segment.Range, []segment.AbortedTxn, error) {
	var aborted []segment.AbortedTxn
	readLog := func(l *segment.Log, dst []segment.Range, offset int64, maxBytes int, upTo int64, minOne, block bool) (_ []segment.Range, err error) {
		dst, aborted, err = read(l, dst, nil, offset, maxBytes, upTo, minOne, block)
		return dst, err
	}
	dst, err := p.read(readLog, dst, offset, maxBytes, p.LastStableOffset(), minOne, block)
	return dst, aborted, err
}

// logReader is one of the read methods of segment.Log.
type logReader func(l *segment.Log, dst []segment.Range, offset int64, maxBytes int, upTo int64, minOne, block bool) ([]segment.Range, error)

func (p *Partition) read(readLog logReader, dst []segment.Range, offset int64, maxBytes int, bound int64, minOne, block bool) ([]segment.Range, error) {
	for {
		log := p.Log()
		if offset < log.LogStartOffset() || offset > log.LogEndOffset() {
			return dst, segment.ErrOffsetOutOfRange
		}
		if offset >= bound {
			return dst, nil
		}
		out, err := readLog(log, dst, offset, maxBytes, bound, minOne, block)
		if errors.Is(err, segment.ErrClosed) && log != p.Log() { // a Swap has replaced the log
			dst = out
			continue
		}
		return out, p.ReadError(err)
	}
}

// ReadError returns the error that a client gets for a failed read of the log: ErrRepairing if the records are corrupt and
// other replicas have them, and otherwise err.
func (p *Partition) ReadError(err error) error {
	if errors.Is(err, segment.ErrCorrupt) && len(p.State().Replicas) > 1 {
		return ErrRepairing
	}
	return err
}

// ReadAll calls f with each batch from the log start offset to the high watermark. It waits for the disk.
func (p *Partition) ReadAll(f func(batch.Batch) error) error {
	log := p.Log()
	return log.ReadBatches(log.LogStartOffset(), p.HighWatermark(), f)
}
