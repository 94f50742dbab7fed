package replication

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"millrace/segment"
	"millrace/segment/batch"
)

// Errors about the partition's role.
var (
	ErrNotLeader          = errors.New("not the leader of the partition")
	ErrFencedLeaderEpoch  = errors.New("fenced leader epoch")
	ErrUnknownLeaderEpoch = errors.New("unknown leader epoch")
)

// ErrAckTimeout is passed to an Acker by TimeOutAck. The batch stays in the log and may still be committed.
var ErrAckTimeout = errors.New("timed out waiting for the batch to be committed")

// Isolation is the isolation level of a reader.
type Isolation int8

// The isolation levels of the protocol.
const (
	ReadUncommitted Isolation = 0
	ReadCommitted   Isolation = 1
)

// Partition is this broker's replica of one partition.
type Partition struct {
	Topic   string
	TopicID [16]byte
	Index   int32

	log     atomic.Pointer[partitionLog] // replaced by a Swap, under appendMu
	swapErr atomic.Pointer[error]        // set when a Swap has left the partition without a usable log

	// startMu keeps DeleteRecords from changing the start offset of a log that is being replaced.
	startMu sync.Mutex
	// appendMu is read-locked for each append, and write-locked while the log is replaced or a new epoch begins. An
	// append therefore belongs to exactly one log and one leader epoch. Appends only ever try to lock it.
	appendMu  sync.RWMutex
	unblocked unblockWait

	// roleMu guards leaderEpoch and isLeader. No other call is made while it is held.
	roleMu      sync.RWMutex
	leaderEpoch int32
	isLeader    bool

	// highWatermark is the offset after the last record that every in-sync replica has. It never decreases. It is
	// written under waiters.mu and read by any goroutine.
	highWatermark atomic.Int64
	waiters       waiters
}

// Open creates or recovers the log of a partition in dir. The partition accepts no appends until BecomeLeader is
// called. Open may scan the end of the log.
func Open(dir *segment.Dir, topic string, id [16]byte, index int32, cfg segment.LogConfig) (*Partition, error) {
	p := &Partition{Topic: topic, TopicID: id, Index: index}
	l, err := p.openLog(dir, cfg)
	if err != nil {
		return nil, err
	}
	p.log.Store(l)
	p.onDurable(l.DurableOffset())
	return p, nil
}

// partitionLog is the partition's log in one log dir.
type partitionLog struct {
	*segment.Log
	retired bool // another log has replaced it; guarded by waiters.mu
}

// openLog opens the partition's log in dir, but does not make it the current one.
func (p *Partition) openLog(dir *segment.Dir, cfg segment.LogConfig) (*partitionLog, error) {
	l := &partitionLog{}
	log, err := dir.OpenLog(p.Topic, p.Index, segment.LogOptions{
		TopicID:   p.TopicID,
		Config:    cfg,
		OnDurable: p.onDurable,
		OnFailed:  func(err error) { p.failWith(l, err) },
	})
	if err != nil {
		return nil, fmt.Errorf("open partition %s-%d: %w", p.Topic, p.Index, err)
	}
	l.Log = log
	return l, nil
}

// Log returns the partition's current log, for queries that do not depend on the role: timestamps, epochs, sizes and
// producers. A Swap may replace the log at any time; the old one returns segment.ErrClosed soon afterwards.
func (p *Partition) Log() *segment.Log { return p.log.Load().Log }

// Err returns the reason why the partition can no longer be written, or nil.
func (p *Partition) Err() error {
	if err := p.swapErr.Load(); err != nil {
		return *err
	}
	return p.Log().Err()
}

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
// ranges, even after an error.
func (p *Partition) Read(dst []segment.Range, offset int64, maxBytes int, iso Isolation, minOne, block bool) ([]segment.Range, error) {
	bound := p.readBound(iso)
	for {
		log := p.Log()
		if offset < log.LogStartOffset() || offset > log.LogEndOffset() {
			return dst, segment.ErrOffsetOutOfRange
		}
		if offset >= bound {
			return dst, nil
		}
		out, err := log.ReadForConsumer(dst, offset, maxBytes, bound, minOne, block)
		if errors.Is(err, segment.ErrClosed) && log != p.Log() { // a Swap has replaced the log
			dst = out
			continue
		}
		return out, err
	}
}

// Aborted appends to dst the aborted transactions that a read_committed consumer needs for the Read with the same
// offset, maxBytes and block.
func (p *Partition) Aborted(dst []segment.AbortedTxn, offset int64, maxBytes int, block bool) ([]segment.AbortedTxn, error) {
	if offset >= p.LastStableOffset() {
		return dst, nil
	}
	for {
		log := p.Log()
		out, err := log.Aborted(dst, offset, maxBytes, block)
		if log == p.Log() { // otherwise a Swap has replaced the log, and its files may be gone
			return out, err
		}
	}
}

// ReadAll calls f with each batch from the log start offset to the high watermark. It waits for the disk.
func (p *Partition) ReadAll(f func(batch.Batch) error) error {
	log := p.Log()
	return log.ReadBatches(log.LogStartOffset(), p.HighWatermark(), f)
}

// DeleteRecords advances the log start offset to offset, or to the high watermark if offset is -1. It returns the new
// log start offset once that is durable.
func (p *Partition) DeleteRecords(offset int64) (int64, error) {
	p.startMu.Lock()
	defer p.startMu.Unlock()
	log, hw := p.Log(), p.HighWatermark()
	if offset == -1 {
		offset = hw
	}
	if offset < 0 || offset > hw {
		return -1, segment.ErrOffsetOutOfRange
	}
	if err := log.AdvanceStartOffset(offset); err != nil {
		return -1, fmt.Errorf("delete records of %s-%d before %d: %w", p.Topic, p.Index, offset, err)
	}
	return p.Offsets().LogStart, nil
}

// Delete fails the waiters of the partitions and deletes their logs. It returns one error, or nil, for each partition.
func Delete(ps []*Partition) []error {
	logs := make([]*segment.Log, len(ps))
	for i, p := range ps {
		logs[i] = p.stop()
	}
	return segment.DeleteLogs(logs)
}

// stop gives up leadership, waits for appends and any Swap to end, and returns the log.
func (p *Partition) stop() *segment.Log {
	p.roleMu.Lock()
	p.isLeader = false
	p.roleMu.Unlock()
	p.fail(ErrNotLeader)
	p.appendMu.Lock()
	defer p.appendMu.Unlock()
	return p.Log()
}
