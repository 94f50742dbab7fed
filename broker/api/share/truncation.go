package share

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/share/sharestate"
	"millrace/net/wait"
	"millrace/replication"
)

// readState is Store.Read for the first read in a leader epoch. If there has been an unclean election since the state was last
// read or set, the state loses what it says about the offsets that new records get. A clean election never changes the state.
func (s *Service) readState(group string, replica *replication.Partition, epoch int32, done func(sharestate.State, *kerr.Error)) {
	key, unclean := sharestate.Key{Group: group, TopicID: replica.TopicID, Partition: replica.Index}, replica.UncleanEpoch()
	if unclean == 0 {
		s.opts.Store.Read(key, epoch, done)
		return
	}
	s.opts.Store.Summary(key, func(stored sharestate.State, refusal *kerr.Error) {
		switch {
		case refusal != nil:
			done(stored, refusal)
		case stored.LeaderEpoch >= unclean:
			s.opts.Store.Read(key, epoch, done)
		default:
			go s.readTruncated(key, replica, epoch, stored.LeaderEpoch, unclean, done)
		}
	})
}

// readTruncated may wait for the remote store.
func (s *Service) readTruncated(key sharestate.Key, replica *replication.Partition, epoch, stored, unclean int32, done func(sharestate.State, *kerr.Error)) {
	switch offset, err := replica.ReusedFrom(stored, epoch); {
	case err == nil:
		s.opts.Store.ReadTruncated(key, epoch, sharestate.Truncation{UncleanEpoch: unclean, Offset: offset}, done)
	case replica.CheckLeaderEpoch(epoch) != nil:
		done(sharestate.State{}, kerr.FencedLeaderEpoch)
	default:
		done(sharestate.State{}, kerr.CoordinatorNotAvailable) // clients retry
	}
}

// Reconcile makes a group's stored state describe the log that replica leads in the given epoch, as a first fetch would. It blocks.
func (s *Service) Reconcile(ctx context.Context, group string, replica *replication.Partition, epoch int32) error {
	_, err := s.awaitState(ctx, group, replica, epoch)
	return err
}

// MoveBack makes a group receive the records from offset on again, even if it has members. It blocks.
//
// Only the group coordinator can raise the state epoch, so nothing fences a write of the old window. The share partition therefore
// stays loaded, without writing, until the stored state has changed.
func (s *Service) MoveBack(ctx context.Context, group string, replica *replication.Partition, offset int64) error {
	p, err := s.pin(group, replica)
	if err != nil {
		return err
	}
	defer p.close(kerr.NotLeaderForPartition)
	p.mu.Lock()
	p.store.stopped = true
	writing := p.store.writing
	p.mu.Unlock()
	if writing != nil {
		select {
		case <-writing:
		case <-p.life.Done():
		case <-ctx.Done():
		}
	}
	if err := cmp.Or(p.err(), ctx.Err()); err != nil {
		return err
	}
	cut := sharestate.Truncation{UncleanEpoch: p.leaderEpoch + 1, Offset: offset} // also applies to state of the present epoch
	refusal, err := wait.Result(ctx, func(done func(*kerr.Error, error)) {
		s.opts.Store.ReadTruncated(p.key, p.leaderEpoch, cut, func(_ sharestate.State, refusal *kerr.Error) { done(refusal, nil) })
	})
	if next := s.loaded(group, p.id); next != nil && next != p { // p has failed meanwhile
		next.close(kerr.NotLeaderForPartition)
	}
	if refusal != nil {
		return refusal
	}
	return cmp.Or(err, p.err())
}

// awaitState waits for readState. It fails with ErrNoState if the group has no start offset.
func (s *Service) awaitState(ctx context.Context, group string, replica *replication.Partition, epoch int32) (sharestate.State, error) {
	return wait.Result(ctx, func(done func(sharestate.State, error)) {
		s.readState(group, replica, epoch, func(state sharestate.State, refusal *kerr.Error) {
			switch {
			case refusal == kerr.InvalidRequest || refusal == nil && state.StartOffset < 0:
				done(state, ErrNoState)
			case refusal != nil:
				done(state, refusal)
			default:
				done(state, nil)
			}
		})
	})
}
