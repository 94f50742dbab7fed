package share

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/share/window"
	"millrace/net/fair"
	"millrace/net/wait"
	"millrace/replication"
)

// sweepTime is the time after which Sweep starts no further pass.
const sweepTime = time.Second

// sweeper is the user that is charged for all sweeps, because no client requests them. No client can have this name.
var sweeper = fair.User{Name: "expiry"}

// Sweep finishes the records of a partition that a group can no longer receive at nowMs, up to the first one that remains to
// be delivered. It does what a member's fetch would do, including dead letters, and so needs no member. The group must have
// state in the partition. Sweep does a bounded amount of work, and Options.Stored reports its result.
func (s *Service) Sweep(ctx context.Context, group string, replica *replication.Partition, nowMs int64) error {
	p, err := s.pin(group, replica)
	if err != nil {
		return err
	}
	w, wake := &watch{set: &watchSet{}}, make(chan struct{}, 1)
	w.set.setWaiter(&waiter{wake: wake, selective: true})
	defer p.unpin(w)
	p.verifyIfIdle()
	p.awaitReady(time.Now().Add(loadWait))
	for deadline := time.Now().Add(sweepTime); ; {
		more, err := p.sweep(ctx, w, nowMs)
		if !more || err != nil || time.Now().After(deadline) {
			return cmp.Or(err, p.err())
		}
		select {
		case <-wake:
		case <-time.After(time.Until(deadline)):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// pin returns a share partition that stays loaded until unpin, even if its group has no session.
func (s *Service) pin(id string, replica *replication.Partition) (*partition, error) {
	epoch := replica.LeaderEpoch()
	s.mu.Lock()
	if g := s.groups[id]; g != nil && g.partitions[replica.ID()] != nil {
		p := g.partitions[replica.ID()]
		s.mu.Unlock()
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.replica != replica || p.leaderEpoch != epoch {
			p.closeLocked(kerr.NotLeaderForPartition)
		}
		p.sweeps++
		return p, nil
	}
	var held fair.Holding
	if wait.IsClosed(s.stopping) || s.bytes.Grow(&held, sweeper, partitionBytes, 0) != nil {
		s.mu.Unlock()
		return nil, kerr.CoordinatorNotAvailable
	}
	p := newPartition(s, id, replica.ID(), replica, epoch)
	p.held, p.user, p.sweeps = held, sweeper, 1
	s.ensureGroup(id).partitions[p.id] = p
	s.mu.Unlock()
	p.load()
	return p, nil
}

func (p *partition) unpin(w *watch) {
	p.mu.Lock()
	p.delist(w)
	p.sweeps--
	p.mu.Unlock()
	p.update(func(*window.Set) {})
}

// sweep makes one pass. If more is set, w is woken when another pass can continue it.
func (p *partition) sweep(ctx context.Context, w *watch, nowMs int64) (more bool, err error) {
	if err := p.s.scans.Acquire(ctx, sweeper, 1); err != nil {
		return false, err
	}
	defer p.s.scans.Release(sweeper, 1)
	if !p.awaitTurn() {
		return false, nil
	}
	defer func() { <-p.reader.turn }()
	x := pass{p: p}
	var plan readPlan
	began := false
	p.update(func(set *window.Set) {
		plan, x.round, began = p.plan, set.Begin(p.bound()), p.phase == active
	})
	if !began {
		return false, nil
	}
	slot := p.s.opts.Slots.ForNode(ctx)
	x.scanner = newScanner(&slot, p.replica, plan)
	defer x.Finish()
	err = x.sweep(nowMs)
	p.update(func(set *window.Set) {
		x.round.End()
		if more = x.Work >= maxScanWork || x.round.Expired+x.round.Filtered > 0 && set.Full(); more {
			p.enlist(w) // a full window gets room when its dead letters are written
		}
	})
	x.count()
	return more, err
}

// sweep reads like a scan, but acquires no records.
func (s *pass) sweep(nowMs int64) error {
	for from := int64(0); s.Work < maxScanWork; {
		var offset int64
		ok := false
		s.locked(func() { offset, ok = s.round.NextToSweep(from) })
		if !ok {
			break
		}
		if !s.Has(offset) {
			if err := s.read(offset, minScanReadBytes); err != nil || !s.Has(offset) {
				return err
			}
		}
		chunk, err := s.Decode(offset, nowMs, maxScanReadBytes)
		postponed := chunk.First > chunk.Last
		if err == nil && !postponed {
			s.locked(func() { s.round.Sweep(chunk, time.Now()) })
		}
		s.Take(nil)
		if err != nil || postponed {
			return err
		}
		from = chunk.Last + 1
	}
	return nil
}
