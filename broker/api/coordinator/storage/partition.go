package storage

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/sys/unix"

	"millrace/broker/api/coordinator"
	"millrace/broker/base/memory"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"

	"github.com/twmb/franz-go/pkg/kerr"
)

// internalPartition is this broker's leadership of one partition of an internal topic in one epoch.
type internalPartition struct {
	*replication.Partition
	epoch   int32
	log     *slog.Logger
	backlog *replication.AppendBacklog
}

func (p internalPartition) LeaderEpoch() int32 { return p.epoch }

func (p internalPartition) CheckLeader() error { return p.CheckLeaderEpoch(p.epoch) }

// AwaitCommitted calls done once the high watermark has reached the present log end offset, or the leadership has
// ended. It has no time limit, because the coordinator cannot do anything else meanwhile.
func (p internalPartition) AwaitCommitted(done func(error)) {
	go func() { done(p.AwaitHighWatermark(context.Background(), p.epoch, p.LogEndOffset())) }()
}

// ReadAll calls f with each batch from the log start offset to the high watermark.
//
// If the only replica meets corrupt data or an unreadable sector, it starts over and calls f with every intact
// batch. Losing some commits rewinds a few consumers, whereas failing would leave all groups of the partition without a
// coordinator. If nothing at all is readable the disk has failed, and ReadAll returns the error instead of an empty state.
func (p internalPartition) ReadAll(f func(batch.Batch) error) error {
	all := segment.BatchOptions{UpTo: p.HighWatermark(), Offset: p.LogStartOffset()}
	f = memory.WhileHeapHasRoom(f)
	err := p.Batches(all, f)
	unreadable := errors.Is(err, unix.EIO)
	if !unreadable && !errors.Is(err, segment.ErrCorrupt) {
		return err
	}
	if len(p.State().Replicas) > 1 {
		return err // another replica will lead or repair this one, even if it is down now
	}
	some, intact := false, segment.BatchOptions{Offset: all.Offset, UpTo: all.UpTo, SkipCorrupt: true}
	if again := p.Batches(intact, func(b batch.Batch) error { some = true; return f(b) }); again != nil {
		return again
	}
	if unreadable && !some {
		return err
	}
	if unreadable && p.Batches(all, func(batch.Batch) error { return nil }) == nil {
		return p.Batches(all, f) // the I/O error was transient: replay the skipped batches too
	}
	p.log.Error("internal topic is corrupt; the groups, offsets, transactions or share state in the corrupt range are lost", "partition", fmt.Sprintf("%s-%d", p.Topic, p.Index), "err", err)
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
		time.Sleep(5 * time.Millisecond)
	}
	return nil
}

// appendTimeout is how long an append waits for memory or a file descriptor. Producers have the same limit.
const appendTimeout = 10 * time.Second

// commitTimeout is how long an appended batch waits for the high watermark. The coordinator then has to load its
// partition again, which a slow disk should not cause. Offset commits are answered sooner, after
// offsets.commit.timeout.ms.
const commitTimeout = 30 * time.Second

// Append appends one batch in the leadership's epoch, after the batches of earlier calls. It calls done, on another
// goroutine, when the batch is committed, has failed or has timed out.
func (p internalPartition) Append(b batch.Batch, done func(baseOffset int64, err error)) {
	p.append(b, segment.TxnRules{FromCoordinator: true}, done)
}

// AppendMarker is Append for a marker.
func (p internalPartition) AppendMarker(b batch.Batch, bumpsEpoch bool, done func(baseOffset int64, err error)) {
	p.append(b, segment.TxnRules{BumpsEpoch: bumpsEpoch}, done)
}

func (p internalPartition) append(b batch.Batch, rules segment.TxnRules, done func(int64, error)) {
	until := time.Now().Add(appendTimeout)
	o := replication.AppendOptions{Rules: rules, InEpoch: true, Epoch: p.epoch, Backlog: p.backlog, CommitTimeout: commitTimeout}
	o.Await = func(blocked error) error {
		left := time.Until(until)
		if left <= 0 && errors.Is(blocked, segment.ErrBusy) {
			return blocked
		}
		if !p.Await(blocked, max(left, time.Second)) { // after ErrWouldBlock, left may be negative
			time.Sleep(min(left, 100*time.Millisecond)) // Await can give up early, so back off and retry
		}
		return nil
	}
	p.AppendAndWait(b, o, func(baseOffset int64, err error) { p.report(done, baseOffset, err) })
}

// report passes the result of an append to done. done runs on a new goroutine, because it takes the coordinator's lock,
// sends responses and appends the next batch. The caller may hold that lock, or be the log dir's writer.
func (p internalPartition) report(done func(int64, error), baseOffset int64, err error) {
	if errors.Is(err, replication.ErrAckTimeout) {
		err = kerr.RequestTimedOut
	}
	if baseOffset < 0 {
		err = fmt.Errorf("append to %s-%d: %w", p.Topic, p.Index, err)
	} else if err != nil {
		err = fmt.Errorf("%w: %w", coordinator.ErrOutcomeUnknown, err)
	}
	go done(baseOffset, err)
}
