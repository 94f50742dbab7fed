package broker

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"millrace/broker/coordinator"
	"millrace/replication"
	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
)

// internalTopics gives coordinators access to the internal topics that store their state.
type internalTopics struct{ b *Broker }

var _ coordinator.Topics = internalTopics{}

// Partition returns a partition that this broker leads, or nil.
func (t internalTopics) Partition(topic string, index int32) coordinator.Partition {
	p := t.b.replicas.Partition(topic, index)
	if p == nil {
		return nil
	}
	return internalPartition{p, t.b.log}
}

// EnsureInternal creates the topic if it does not exist and returns its partition count. It may block on disk I/O.
func (t internalTopics) EnsureInternal(topic string, partitions int32, overrides map[string]string) (int32, error) {
	if m := t.b.meta.Image().Topic(topic); m != nil {
		return int32(len(m.Partitions)), nil
	}
	return t.b.controller.EnsureInternal(topic, partitions, overrides)
}

func (t internalTopics) TopicID(topic string) (id [16]byte, ok bool) {
	if m := t.b.meta.Image().Topic(topic); m != nil {
		return m.ID, true
	}
	return id, false
}

func (t internalTopics) TopicName(id [16]byte) (name string, ok bool) {
	if m := t.b.meta.Image().TopicByID(id); m != nil {
		return m.Name, true
	}
	return "", false
}

func (t internalTopics) PartitionCount(topic string) (int32, bool) {
	if m := t.b.meta.Image().Topic(topic); m != nil {
		return int32(len(m.Partitions)), true
	}
	return 0, false
}

// internalPartition is one partition of an internal topic.
type internalPartition struct {
	*replication.Partition
	log *slog.Logger
}

// ReadAll calls f with each batch from the log start offset to the high watermark.
//
// If it meets corrupt data or an unreadable sector, it starts over and calls f with every intact batch. Losing some
// commits rewinds a few consumers, whereas failing would leave all groups of the partition without a coordinator. If
// nothing at all is readable the disk has failed, and ReadAll returns the error instead of an empty state.
func (p internalPartition) ReadAll(f func(batch.Batch) error) error {
	log, end := p.Partition.Log(), p.HighWatermark()
	start := log.LogStartOffset()
	err := log.ReadBatches(start, end, f)
	unreadable := errors.Is(err, unix.EIO)
	if !unreadable && !errors.Is(err, segment.ErrCorrupt) {
		return err
	}
	some := false
	if again := log.ReadGood(start, end, func(b batch.Batch) error { some = true; return f(b) }); again != nil {
		return again
	}
	if unreadable && !some {
		return err
	}
	if unreadable && log.ReadBatches(start, end, func(batch.Batch) error { return nil }) == nil {
		return log.ReadBatches(start, end, f) // the I/O error was transient: replay the skipped batches too
	}
	p.log.Error("internal topic is corrupt; the group state and committed offsets in the corrupt range are lost", "partition", fmt.Sprintf("%s-%d", p.Topic, p.Index), "err", err)
	return nil
}

// Sync blocks until every acknowledged batch is on disk. It has to wait only if the topic has durability=async.
func (p internalPartition) Sync() error {
	end, deadline := p.HighWatermark(), time.Now().Add(appendTimeout)
	for p.Log().DurableOffset() < end {
		if err := p.Err(); err != nil {
			return fmt.Errorf("flush %s-%d: %w", p.Topic, p.Index, err)
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("flush %s-%d: timed out after %v", p.Topic, p.Index, appendTimeout)
		}
		p.Log().RequestFlush()
		time.Sleep(5 * time.Millisecond)
	}
	return nil
}

// appendTimeout is how long an append waits for memory or a file descriptor. Producers have the same limit.
const appendTimeout = 10 * time.Second

// Append appends one batch and calls done, on another goroutine, when the batch is acknowledged or has failed.
func (p internalPartition) Append(b batch.Batch, done func(baseOffset int64, err error)) {
	p.append(b, done, time.Now().Add(appendTimeout))
}

func (p internalPartition) append(b batch.Batch, done func(baseOffset int64, err error), until time.Time) {
	a := &internalAppend{done: done}
	info, err := p.AppendAsLeader(b, isr.AcksAll, a, 0)
	left := time.Until(until)
	if errors.Is(err, segment.ErrWouldBlock) || errors.Is(err, segment.ErrBusy) && left > 0 {
		go func() { // the caller may be an event loop that is handling a member's disconnect
			if !p.Await(err, max(left, time.Second)) { // after ErrWouldBlock, left may be negative
				time.Sleep(min(left, 100*time.Millisecond)) // Await can give up early, so back off and retry
			}
			p.append(b, done, until)
		}()
		return
	}
	if err != nil {
		err = fmt.Errorf("append to %s-%d: %w", p.Topic, p.Index, err)
		go done(-1, err) // the caller may hold a lock that done takes
		return
	}
	a.base = info.BaseOffset
	if a.inputs.Add(1) == 2 {
		go done(a.base, a.err)
	}
}

// internalAppend calls done once both of its inputs are known: the base offset, set when AppendAsLeader returns, and
// the acknowledgement, which may arrive before or after that.
type internalAppend struct {
	done   func(int64, error)
	base   int64
	err    error
	inputs atomic.Int32
}

// Appended is called on the log dir's writer goroutine. done runs on a new goroutine so that it cannot delay the
// writer: it takes the coordinator's lock, sends responses and appends the next batch.
func (a *internalAppend) Appended(_ int, err error) {
	a.err = err
	if a.inputs.Add(1) == 2 {
		go a.done(a.base, a.err)
	}
}
