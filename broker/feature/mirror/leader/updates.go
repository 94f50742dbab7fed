package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"millrace/broker/feature/mirror/link"
)

const (
	// updateTimeout bounds the time for which a missing controller holds up a lane.
	updateTimeout       = 5 * time.Second
	maxUpdatesPerCommit = 2000
)

func (m *mirror) send(updates []link.PartitionUpdate) error {
	if err := m.ctx.Err(); err != nil {
		return err
	}
	for chunk := range slices.Chunk(updates, maxUpdatesPerCommit) {
		ctx, cancel := context.WithTimeout(m.ctx, updateTimeout)
		_, err := m.service.opts.Change(ctx, *m.link.Load(), link.Change{Partitions: chunk})
		cancel()
		if err != nil {
			return fmt.Errorf("failed to store the partition's state with this cluster's controller: %w", err)
		}
	}
	return nil
}

var errOutdated = errors.New("the partition's state has changed meanwhile")

// store replaces the state that the term has read, and returns the stored one. It fails unless that has the step of next.
func (t *term) store(next link.Partition) (link.Partition, error) {
	if err := t.mirror.updates.Commit(t.ctx, t.update(next)); err != nil {
		return next, err
	}
	stored := t.state(t.mirror.service.opts.Image())
	if stored.Version != next.Version+1 || stored.Step != next.Step {
		return next, errOutdated
	}
	return stored, nil
}
