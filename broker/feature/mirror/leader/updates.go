package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"millrace/broker/feature/mirror/link"
	"millrace/net/wait"
)

const (
	// updateTimeout bounds the time for which a missing controller holds up a lane.
	updateTimeout       = 5 * time.Second
	maxUpdatesPerCommit = 2000
)

// updateQueue collects the updates of a mirror's partitions, so that those of many share a commit.
type updateQueue struct {
	ready chan struct{}
	mu    sync.Mutex
	next  *updateRound // nil if nothing waits
}

// updateRound is the updates that are sent together.
type updateRound struct {
	updates []link.PartitionUpdate
	done    chan struct{}
	err     error // set before done is closed
}

// add queues updates, and returns their round. It returns nil if there are none.
func (q *updateQueue) add(updates []link.PartitionUpdate) *updateRound {
	if len(updates) == 0 {
		return nil
	}
	defer wait.Wake(q.ready)
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == nil {
		q.next = &updateRound{done: make(chan struct{})}
	}
	q.next.updates = append(q.next.updates, updates...)
	return q.next
}

func (q *updateQueue) take() *updateRound {
	q.mu.Lock()
	defer q.mu.Unlock()
	r := q.next
	q.next = nil
	return r
}

func (m *mirror) sendUpdates() {
	for {
		select {
		case <-m.updates.ready:
		case <-m.ctx.Done():
			return
		}
		if r := m.updates.take(); r != nil {
			r.err = m.send(r.updates)
			close(r.done)
		}
	}
}

func (m *mirror) send(updates []link.PartitionUpdate) error {
	for chunk := range slices.Chunk(updates, maxUpdatesPerCommit) {
		change := m.link.Load().Change()
		change.Partitions = chunk
		ctx, cancel := context.WithTimeout(m.ctx, updateTimeout)
		_, err := m.service.opts.Change(ctx, change)
		cancel()
		if err != nil {
			return fmt.Errorf("failed to store the partition's state with this cluster's controller: %w", err)
		}
	}
	return nil
}

// store returns when the image shows the updates, apart from those that the controller has ignored as outdated.
func (m *mirror) store(ctx context.Context, updates ...link.PartitionUpdate) error {
	r := m.updates.add(updates)
	if r == nil {
		return nil
	}
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

var errOutdated = errors.New("the partition's state has changed meanwhile")

// store replaces the state that the term has read, and returns the stored one. It fails unless that has the step of next.
func (t *term) store(next link.Partition) (link.Partition, error) {
	if err := t.mirror.store(t.ctx, t.update(next)); err != nil {
		return next, err
	}
	stored := t.state(t.mirror.service.opts.Image())
	if stored.Version != next.Version+1 || stored.Step != next.Step {
		return next, errOutdated
	}
	return stored, nil
}
