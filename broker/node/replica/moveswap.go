package replica

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"millrace/broker/meta"
	"millrace/replication"
	"millrace/segment"
)

// maxSwapTime limits the final pass and the sealing of the future log, during which appends to the partition are
// blocked.
const maxSwapTime = 3 * time.Second

var (
	// errRetrySwap means that a swap was aborted for a transient reason and the move can continue.
	errRetrySwap = errors.New("swap aborted")
	// errSwapFailed means that either log may be the current one. They have the same records, and startup picks one.
	errSwapFailed = errors.New("replace the log")
	// errCorruptCopy ends a move before its commit point, so the replica stays online in the source dir.
	errCorruptCopy = errors.New("the copy in the target log dir is corrupt")
)

// sealResult is the outcome of the final pass.
type sealResult struct {
	closed bool // Seal was called, which closes the future log even if it fails
	err    error
}

// recordTarget runs step 2 of the move.
func (m *move) recordTarget() error {
	// Once the metadata names the target dir, startup would take a leftover of an earlier move there for the replica.
	name := meta.TopicPartition{Topic: m.topic.name, Partition: m.partition.Index}.String()
	if m.to.TopicIDOf(name) == m.topic.id {
		if err := m.to.Discard(name); err != nil {
			return err
		}
	}
	id := m.partition.ID()
	m.mover.assigner.assign(id, m.to)
	if err := m.mover.assigner.await(m.ctx, id); err != nil {
		return err
	}
	if im := m.mover.metadata.Image(); listedPartition(im, id) == nil {
		return errReplicaRemoved
	}
	return m.to.Err()
}

// beginSwap blocks appends. It fails if the move was canceled; otherwise a deletion of the replica waits for endSwap.
func (m *move) beginSwap() (*replication.Swap, error) {
	// First, because this can wait for a truncation that only the deletion ends.
	swap, err := m.partition.BeginSwap(m.truncations)
	if err != nil {
		return nil, cmp.Or(m.ctx.Err(), err)
	}
	m.mover.mu.Lock()
	if err = m.ctx.Err(); err == nil {
		m.swapEnded = make(chan struct{})
	}
	m.mover.mu.Unlock()
	if err != nil {
		swap.Abort()
		return nil, err
	}
	return swap, nil
}

func (m *move) endSwap() {
	m.mover.mu.Lock()
	defer m.mover.mu.Unlock()
	close(m.swapEnded)
	m.swapEnded = nil
}

// swap runs steps 3 to 5 of the move and returns how long appends were blocked.
func (m *move) swap() (blocked time.Duration, err error) {
	swap, err := m.beginSwap()
	if errors.Is(err, replication.ErrLogTruncated) {
		return 0, errRetrySwap
	}
	if err != nil {
		return 0, err
	}
	began := time.Now()
	var seal sealResult
	result := m.startFinalPass()
	select {
	case seal = <-result:
		err, result = seal.err, nil
	case <-time.After(maxSwapTime):
		err = segment.ErrBusy
	}
	if err == nil {
		defer m.endSwap()
		return m.finishSwap(swap, began)
	}
	swap.Abort()
	m.endSwap()
	if result != nil {
		// The target dir hangs. The controller must not hold that against a replica that is still in the source dir.
		m.mover.assigner.assign(m.partition.ID(), m.source.Dir())
		seal = <-result
	}
	if seal.closed {
		future, reopenErr := m.to.OpenFuture(m.futureName(), m.logOptions())
		if reopenErr != nil {
			return 0, errors.Join(err, reopenErr)
		}
		m.future.Store(future)
	}
	if segment.IsTransient(err) || errors.Is(err, segment.ErrBusy) || errors.Is(err, replication.ErrLogTruncated) {
		return 0, errRetrySwap
	}
	return 0, err
}

// startFinalPass copies the rest of the log and seals the future log. It does so on another goroutine, so that the swap
// can be aborted if either disk hangs. The copier belongs to that goroutine until the result has been received.
func (m *move) startFinalPass() <-chan sealResult {
	result := make(chan sealResult, 1)
	end := m.source.LogEndOffset()
	go func() {
		if _, err := m.copyUpTo(end, finalPass); err != nil {
			result <- sealResult{err: err}
			return
		}
		if m.future.Load().Corrupt() { // the scrubber may have found that during a long move
			result <- sealResult{err: errCorruptCopy}
			return
		}
		result <- sealResult{closed: true, err: m.future.Load().Seal(m.source)}
	}()
	return result
}

// finishSwap runs steps 4 and 5. If it fails, the partition is offline until the next startup completes the move.
func (m *move) finishSwap(swap *replication.Swap, began time.Time) (blocked time.Duration, err error) {
	if err := m.to.Promote(m.futureName().Name, m.topic.name, m.partition.Index); err != nil {
		swap.Fail(err)
		return 0, fmt.Errorf("%w: %w", errSwapFailed, err)
	}
	old, err := swap.Finish(m.to, m.mover.currentConfig(m.topic))
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errSwapFailed, err)
	}
	blocked = time.Since(began)
	m.partition.Log().SetConfig(m.mover.currentConfig(m.topic)) // it may have changed while the log was being opened
	if err := old.Delete(); err != nil {
		m.logger().Warn("failed to delete the old log of a moved replica; the next startup will retry", "err", err)
	}
	m.mover.placement.moved(m.partition, m.source.Dir(), m.to)
	return blocked, nil
}
