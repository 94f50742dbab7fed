package replica

import (
	"errors"
	"fmt"
	"time"

	"millrace/broker/meta"
	"millrace/replication"
	"millrace/segment"
)

// maxSwapTime limits the final pass and the sealing of the future log, during which appends to the partition and all
// metadata changes are blocked.
const maxSwapTime = 3 * time.Second

// errRetrySwap means that a swap was aborted for a transient reason and the move can continue.
var errRetrySwap = errors.New("swap aborted")

// sealResult is the outcome of the final pass.
type sealResult struct {
	closed bool // Seal was called, which closes the future log even if it fails
	err    error
}

// swap runs steps 2 to 5 of the move and returns how long appends were blocked.
func (m *move) swap() (blocked time.Duration, err error) {
	var swap *replication.Swap
	var began time.Time
	var seal sealResult
	var overdue <-chan sealResult // not nil if the final pass is still running
	// Step 2 runs inside the commit, so that blocked appends never wait for another commit and the topic cannot be
	// deleted in between.
	err = m.mover.metadata.Commit(func(im *meta.Image) ([]meta.Change, error) {
		change := assignment{m.topic.id, m.partition.Index, m.to}.change(im)
		if change == nil {
			return nil, errPartitionDeleted
		}
		if err := m.ctx.Err(); err != nil {
			return nil, err
		}
		var err error
		if swap, err = m.partition.BeginSwap(0); err != nil {
			return nil, err
		}
		m.swapping.Store(true)
		began = time.Now()
		result := m.startFinalPass()
		select {
		case seal = <-result:
			err = seal.err
		case <-time.After(maxSwapTime):
			overdue, err = result, segment.ErrBusy
		}
		if err != nil {
			m.swapping.Store(false)
		}
		return []meta.Change{change}, err
	})
	switch {
	case err == nil:
		return m.finishSwap(swap, began)
	case swap == nil:
	case errors.Is(err, meta.ErrUncertain):
		swap.Fail(fmt.Errorf("the partition's log dir is unknown until the broker restarts: %w", err))
		return 0, err
	default:
		m.swapping.Store(false)
		swap.Abort()
	}
	if overdue != nil {
		seal = <-overdue
	}
	if seal.closed {
		future, reopenErr := m.to.OpenFuture(m.futureName(), m.logOptions())
		if reopenErr != nil {
			return 0, errors.Join(err, reopenErr)
		}
		m.future.Store(future)
	}
	if segment.IsTransient(err) || errors.Is(err, segment.ErrBusy) {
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
		result <- sealResult{closed: true, err: m.future.Load().Seal(m.source)}
	}()
	return result
}

// finishSwap runs steps 4 and 5. If it fails, the partition is offline until the next startup completes the move. It
// must not commit or wait for a metadata change, because the deletion of the topic waits for it.
func (m *move) finishSwap(swap *replication.Swap, began time.Time) (blocked time.Duration, err error) {
	if err := m.to.Promote(m.futureName().Name, m.topic.name, m.partition.Index); err != nil {
		swap.Fail(err)
		return 0, err
	}
	old, err := swap.Finish(m.to, m.mover.currentConfig(m.topic))
	if err != nil {
		return 0, err
	}
	blocked = time.Since(began)
	m.partition.Log().SetConfig(m.mover.currentConfig(m.topic)) // it may have changed while the log was being opened
	if err := old.Delete(); err != nil {
		m.logger().Warn("failed to delete the old log of a moved replica; the next startup will retry", "err", err)
	}
	m.mover.placement.moved(m.partition, m.source.Dir(), m.to)
	return blocked, nil
}
