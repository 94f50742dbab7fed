package delay

import (
	"context"
	"errors"
	"time"

	"millrace/replication"
	"millrace/segment"
)

const (
	// fewMessages are carried forward for DeleteRecords however little that frees.
	fewMessages = 1000
	// carryTimeout is the part of requestTimeout that DeleteRecords may spend on carrying messages forward.
	carryTimeout = 2 * time.Second
)

// RaiseHold raises the hold of a leader's log as far towards offset as it can without the loss of a waiting message. It
// carries the messages below offset forward if that is cheap, and possible before ctx ends. Otherwise the hold stays at
// the oldest of them, which is not an error.
func (s *Service) RaiseHold(ctx context.Context, replica *replication.Partition, offset int64) error {
	carrying, cancel := context.WithTimeout(ctx, carryTimeout)
	defer cancel()
	return s.serve(context.WithoutCancel(ctx), replica, func(ctx context.Context, p *partition) error {
		if p.service.opts.HoldPaused(p.replica) {
			return nil
		}
		var below int64
		err := p.do(ctx, false, func(*worker) error {
			x := p.store.index
			below = min(offset, x.FirstUncommitted())
			if n := x.CountBelow(below); n == 0 || n > fewMessages {
				below = worthCarrying(x, replica.Log().LogStartOffset(), offset)
			}
			return nil
		})
		if err != nil {
			return err
		}
		if err := p.carryAll(carrying, below); err != nil {
			p.logger.Info("failed to carry delayed messages forward; records are deleted only up to the oldest one", "err", err)
		}
		return p.do(ctx, false, func(*worker) error {
			p.store.log.RaiseHold(holdName, p.store.index.FirstNeeded())
			return nil
		})
	})
}

// carryAll returns nil when no message waits below an offset.
func (p *partition) carryAll(ctx context.Context, below int64) error {
	for done := below == 0; !done; {
		err := p.do(ctx, true, func(w *worker) error {
			done = p.store.index.CountBelow(below) == 0
			if done {
				return nil
			}
			return p.carry(w, below)
		})
		if errors.Is(err, segment.ErrWouldBlock) && p.replica.Await(err, carryTimeout) && ctx.Err() == nil {
			continue
		}
		if err != nil {
			return err
		}
	}
	return nil
}
