package coordinator

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/fair"
	"millrace/net/wait"
	"millrace/replication/isr"
	"millrace/segment/batch"
)

// Shard is the life cycle, the lock and the writer of one partition's StateMachine. All methods except Lock and LockFor
// require the lock.
type Shard struct {
	Index      int32 // the partition
	Partitions int32 // of the topic

	env     *environment
	machine StateMachine

	turn     *fair.Semaphore // held by the one request that waits for mu; see LockFor
	mu       sync.Mutex
	deferred []func() // run by Unlock after it has released the lock
	state    State
	part     Partition // nil exactly in the state NotLeader
	retired  bool      // the topic was deleted, so the shard never leads again
	// incarnation is incremented by each unload. Callbacks of an earlier incarnation are stale. The leader epoch is not
	// enough, because a shard can be loaded several times in one epoch.
	incarnation int
	// writer is the latest Writer of part, or nil. It is closed unless the state is Active.
	writer  *Writer
	failing bool  // the last append failed
	retry   Timer // retries a failed load
	retries int
	loadErr error // of the last load in this leader epoch, until one succeeds
}

func newShard(env *environment, index, partitions int32) *Shard {
	sh := &Shard{env: env, Index: index, Partitions: partitions, turn: fair.NewSemaphore(1, 1)}
	sh.retry.Fire = func() { sh.load(kerr.NotCoordinator) }
	return sh
}

// Lock locks the shard and its StateMachine. Nothing may block under the lock.
func (sh *Shard) Lock() { sh.mu.Lock() }

// LockFor is Lock for a request of u. Users take turns, so a request does not wait for the backlog of another user.
func (sh *Shard) LockFor(u fair.User) {
	_ = sh.turn.Acquire(context.Background(), u, 1) // fails only if the context ends
	sh.mu.Lock()
	sh.turn.Release(u, 1)
}

// Unlock releases the lock and then runs the functions passed to AfterUnlock. Sending a reply can encode, write and
// call back into the coordinator, none of which may happen under the lock.
func (sh *Shard) Unlock() {
	effects := sh.deferred
	sh.deferred = nil
	sh.mu.Unlock()
	for _, f := range effects {
		f()
	}
}

// AfterUnlock runs f when the lock is released.
func (sh *Shard) AfterUnlock(f func()) { sh.deferred = append(sh.deferred, f) }

// State returns the shard's state.
func (sh *Shard) State() State { return sh.state }

// LeaderEpoch returns the epoch in which this broker leads the partition. The state must not be NotLeader.
func (sh *Shard) LeaderEpoch() int32 { return sh.part.LeaderEpoch() }

// Ready returns nil if the shard can serve a request, and otherwise the error for the client. It asks the partition,
// so it does not depend on this broker having learned of a leadership change.
func (sh *Shard) Ready() *kerr.Error {
	if sh.part == nil || sh.part.CheckLeader() != nil {
		sh.Refresh()
		if sh.part == nil || sh.part.CheckLeader() != nil {
			return kerr.NotCoordinator
		}
	}
	switch {
	case sh.state == Active:
		return nil
	case sh.state.InProgress():
		return kerr.CoordinatorLoadInProgress
	}
	return kerr.NotCoordinator
}

// Refresh unloads the shard if its leadership has ended, and starts a load if a new one has begun. Another broker may
// have led in between, so nothing is kept from one leader epoch to the next.
func (sh *Shard) Refresh() {
	var part Partition
	if !sh.retired && !sh.env.stopping() {
		part = sh.env.opts.Topics.Partition(sh.env.opts.Topic, sh.Index)
	}
	if part == sh.part {
		return
	}
	sh.unload(NotLeader, kerr.NotCoordinator)
	sh.part, sh.writer, sh.retries, sh.loadErr = part, nil, 0, nil
	if part != nil {
		sh.load(kerr.NotCoordinator)
	}
}

// retire unloads the shard for good. It takes the lock.
func (sh *Shard) retire() {
	sh.Lock()
	defer sh.Unlock()
	sh.retired = true
	sh.Refresh()
}

// unload discards the machine's state, fails the writes that were not submitted yet, and enters the state next.
func (sh *Shard) unload(next State, cause *kerr.Error) {
	sh.incarnation++
	sh.state = next
	sh.Disarm(&sh.retry)
	if sh.writer != nil {
		sh.writer.Close(cause)
	}
	sh.machine.Unload(cause)
}

// load discards the machine's state and rebuilds it from the partition in the background.
func (sh *Shard) load(cause *kerr.Error) {
	sh.unload(AwaitingCommit, cause)
	incarnation, part := sh.incarnation, sh.part
	sh.whenCommitted(func(err error) { sh.read(incarnation, part, err) })
}

// whenCommitted runs f on a loader goroutine once the shard's last write has ended and the whole log is below the high
// watermark. The high watermark of a new leader can lack commits that its predecessor has acknowledged, and a write
// that is still in flight could reach the log after the read. The writer must be closed.
func (sh *Shard) whenCommitted(f func(error)) {
	part := sh.part
	await := func(error) {
		part.AwaitCommitted(func(err error) { sh.env.jobs.push(func() { f(err) }) })
	}
	if sh.writer == nil {
		sh.AfterUnlock(func() { await(nil) })
		return
	}
	sh.writer.Append(nil, await)
	sh.AfterUnlock(sh.writer.Flush)
}

// errUnloaded ends the read of a shard that was unloaded meanwhile.
var errUnloaded = errors.New("the partition was unloaded")

// ifCurrent runs f under the lock, unless the incarnation has ended or the Runtime is stopping. It takes the lock.
func (sh *Shard) ifCurrent(incarnation int, f func() error) error {
	sh.Lock()
	defer sh.Unlock()
	if sh.incarnation != incarnation || sh.env.stopping() { // shutdown does not wait for a large partition
		return errUnloaded
	}
	return f()
}

// read replays the partition into the machine. err is the outcome of the wait for the high watermark. read runs on a
// loader goroutine, without the lock.
func (sh *Shard) read(incarnation int, part Partition, err error) {
	start := sh.env.timers.Now()
	if err == nil {
		err = sh.ifCurrent(incarnation, func() error { sh.state = Loading; return nil })
	}
	var open []OpenRecord
	if err == nil {
		open, err = Load(part, func(key, value []byte) error {
			return sh.ifCurrent(incarnation, func() error { return sh.machine.Replay(key, value) })
		})
	}
	sh.Lock()
	sh.Refresh() // a load that fails because the leadership has ended is not an error
	switch {
	case sh.incarnation != incarnation:
	case err != nil:
		sh.failLoad(err)
	default:
		if m, ok := sh.machine.(TransactionalMachine); ok {
			m.ReplayOpen(open)
		}
		sh.env.opts.Logger.Debug("loaded a partition of "+sh.env.opts.Topic, "partition", sh.Index,
			"leader_epoch", part.LeaderEpoch(), "took", sh.env.timers.Now()-start)
		sh.state, sh.retries, sh.loadErr = Active, 0, nil
		sh.writer = NewWriter(sh.part, sh.env.opts.ClusterTime)
		sh.machine.Activated()
	}
	sh.Unlock()
}

// failLoad discards what was loaded and schedules a retry with exponential backoff.
func (sh *Shard) failLoad(err error) {
	sh.unload(Failed, kerr.NotCoordinator)
	delay := wait.Backoff{First: time.Second, Max: time.Minute}.Delay(sh.retries)
	sh.retries++
	sh.loadErr = err
	sh.env.opts.Logger.Error("failed to load a partition of "+sh.env.opts.Topic+"; its coordinator is unavailable",
		"partition", sh.Index, "err", err, "retry_in", delay)
	sh.Arm(&sh.retry, delay)
}

// Append writes records in order. done runs later, under the lock, with nil once the records are committed, or with the
// error for the client. The error is NOT_COORDINATOR if the shard was unloaded meanwhile, even if the records were
// written. With no records, done runs once all earlier appends have completed.
//
// If the records may be in the log although the write failed, the shard is loaded again after done has run.
func (sh *Shard) Append(records []Record, done func(*kerr.Error)) {
	sh.write(&write{records: records}, done)
}

// AppendTransactional is like Append for records that take effect only if the producer's transaction commits. The
// machine must be a TransactionalMachine. A fenced producer gets INVALID_PRODUCER_EPOCH.
func (sh *Shard) AppendTransactional(p Producer, records []Record, done func(*kerr.Error)) {
	sh.write(&write{records: records, producer: &p}, done)
}

// AppendMarker is like Append for the marker that ends a transaction. An outdated marker gets INVALID_PRODUCER_EPOCH or
// TRANSACTION_COORDINATOR_FENCED.
func (sh *Shard) AppendMarker(m *kmsg.WriteTxnMarkersRequestMarker, done func(*kerr.Error)) {
	marker := batch.Marker{ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, CoordinatorEpoch: m.CoordinatorEpoch, Commit: m.Committed}
	sh.write(&write{marker: &Marker{marker, m.TransactionVersion >= 2}}, done)
}

func (sh *Shard) write(x *write, done func(*kerr.Error)) {
	if sh.state != Active {
		sh.AfterUnlock(func() {
			sh.Lock()
			defer sh.Unlock()
			done(kerr.NotCoordinator)
		})
		return
	}
	x.done = sh.written(done)
	sh.writer.push(x)
	sh.AfterUnlock(sh.writer.Flush)
}

// written returns the Writer's callback for a write of the current incarnation.
func (sh *Shard) written(done func(*kerr.Error)) func(error) {
	incarnation := sh.incarnation
	return func(err error) {
		sh.Lock()
		defer sh.Unlock()
		if err != nil {
			sh.Refresh() // a write that fails because the leadership has ended is not worth a log line
		}
		if sh.incarnation != incarnation {
			done(kerr.NotCoordinator)
			return
		}
		failed := err != nil && fencingCode(err) == nil
		if failed && !sh.failing { // log once per run of failures
			level := slog.LevelError
			if ErrorCode(err) == kerr.CoordinatorNotAvailable || errors.Is(err, isr.ErrNotLeader) { // other brokers are out of reach
				level = slog.LevelWarn
			}
			sh.env.opts.Logger.Log(context.Background(), level, "failed to append to "+sh.env.opts.Topic, "partition", sh.Index, "err", err)
		}
		sh.failing = failed
		done(ErrorCode(err))
		if errors.Is(err, ErrOutcomeUnknown) {
			sh.load(ErrorCode(err))
		}
	}
}

// Confirm calls done, under the lock, with nil once it is certain that no other broker had taken over the partition
// when Confirm was called. The machine then holds every write that any coordinator had acknowledged by that time. The
// shard must be Active. If the partition has no other replica, done runs before Confirm returns.
//
// A leader that was paused or cut off does not know that it has been replaced. A lease would not help, because the
// controller replaces a broker without waiting when its port is closed. The proof is therefore a write: the successor
// comes from the ISR, and stops following before it leads.
func (sh *Shard) Confirm(timeout time.Duration, done func(*kerr.Error)) {
	if sh.env.opts.Topics.IsOnlyReplica(sh.env.opts.Topic, sh.Index) {
		done(nil)
		return
	}
	expiry := &Timer{Fire: func() { done(kerr.CoordinatorNotAvailable) }}
	sh.Arm(expiry, timeout)
	sh.writer.Confirm(sh.env.opts.NoOp, sh.written(func(err *kerr.Error) {
		if expiry.Armed() {
			sh.Disarm(expiry)
			done(err)
		}
	}))
	sh.AfterUnlock(sh.writer.Flush)
}
