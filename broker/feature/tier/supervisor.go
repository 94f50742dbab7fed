package tier

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/state"
	"millrace/broker/feature/tier/store"
	"millrace/broker/meta"
	"millrace/net/wait"
	"millrace/replication/election"
)

func sumOfEpochs(im *meta.Image) (sum int64) {
	for _, b := range im.Brokers {
		if b.Status == election.Active {
			sum += int64(b.Epoch)
		}
	}
	return sum
}

func supervises(im *meta.Image) bool {
	active := im.ActiveBrokers()
	return len(active) > 0 && active[0] == im.NodeID
}

// lastingError is a failure that has been repeated since some time.
type lastingError struct {
	err   error
	since time.Time
}

// supervise does the work that belongs to no partition, while this broker is the active one with the lowest ID.
func (s *Service) supervise() {
	for s.awaitImage(s.ctx, supervises) {
		ctx, cancel := context.WithCancel(s.ctx)
		var jobs sync.WaitGroup
		jobs.Go(func() { s.keepOwner(ctx) })
		jobs.Go(func() { s.repeat(ctx, wait.GridInterval, "failed to make a backup; retrying", s.backups.Step) })
		jobs.Go(func() { s.repeat(ctx, time.Second, "failed to delete old backups; retrying", s.backups.Expire) })
		jobs.Go(func() {
			emptied := map[string]time.Time{}
			s.repeat(ctx, time.Second, "failed to delete the objects of a deleted topic; retrying", func(ctx context.Context) error { return s.emptyDeleted(ctx, emptied) })
		})
		s.awaitImage(ctx, func(im *meta.Image) bool { return !supervises(im) })
		cancel()
		jobs.Wait()
		s.supervisorFailure.Store(nil)
	}
}

// awaitImage returns false if the context ends before an image fits.
func (s *Service) awaitImage(ctx context.Context, fits func(*meta.Image) bool) bool {
	return s.replicas.Await(ctx, func() bool { return fits(s.opts.Image()) })
}

func (s *Service) keepOwner(ctx context.Context) {
	var renewAt, failingSince time.Time
	var epochs int64 // of the brokers at the last renewal; one that has restarted may have a new place
	for failures := 0; ctx.Err() == nil; {
		pause, current := time.Second, sumOfEpochs(s.opts.Image())
		due := time.Now().After(renewAt) || current != epochs
		var err error
		if due || failures > 0 || s.awaitsBrokers(state.OwnerOf(s.opts.Image())) {
			before := state.OwnerOf(s.opts.Image()).Number
			err = s.renewOwner(ctx, due)
			if state.OwnerOf(s.opts.Image()).Number > before {
				renewAt, epochs = time.Now().Add(ownerRenewal), current
			}
		}
		if err == nil {
			s.supervisorFailure.Store(nil)
			failures = 0
		} else {
			if failures == 0 {
				failingSince = time.Now()
			}
			s.supervisorFailure.Store(&lastingError{err, failingSince})
			pause, failures = retryBackoff.Delay(failures), failures+1
		}
		wait.Sleep(ctx.Done(), wait.RoundUp(pause))
	}
}

// repeat calls f regularly, while this broker may write to the store.
func (s *Service) repeat(ctx context.Context, interval time.Duration, failure string, f func(context.Context) error) {
	for range wait.Ticks(ctx.Done(), interval) {
		if s.owner.problem(s.opts.Image(), s.bucket.Keys) != nil {
			continue
		}
		if err := f(ctx); err != nil && ctx.Err() == nil {
			if _, ok := s.failureLog.Admit(failureLogRate, failure); ok {
				s.opts.Logger.Warn(failure, "err", err)
			}
			wait.Sleep(ctx.Done(), time.Second)
		}
	}
}

// emptyDeleted deletes the objects of the deleted topics that no backup has. A topic is forgotten once its directory has stayed
// empty for as long as an upload may take to arrive. emptied has the times from which that counts.
func (s *Service) emptyDeleted(ctx context.Context, emptied map[string]time.Time) (failure error) {
	im := s.opts.Image()
	var change state.Change
	deleted := state.DeletedTopics(im)
	maps.DeleteFunc(emptied, func(id string, _ time.Time) bool { return deleted[id] == state.Topic{} })
	for _, id := range slices.Sorted(maps.Keys(deleted)) {
		since := time.Since(emptied[id])
		switch t := deleted[id]; {
		case len(change.EndTopics)+len(change.ForgetTopics) == maxUpdatesPerCommit:
		case t.Until == 0:
			change.EndTopics = append(change.EndTopics, id)
		case t.Needed(im) || graceTime < since && since < lateWriteTime:
		default:
			n, err := store.DeleteTree(ctx, s.bucket.Store, format.TopicDir(state.OwnerOf(im).Dir, id))
			failure = errors.Join(failure, err)
			if n > 0 || err != nil || emptied[id].IsZero() {
				emptied[id] = time.Now()
			} else if since >= lateWriteTime {
				change.ForgetTopics = append(change.ForgetTopics, id)
			}
		}
		if failure != nil {
			break
		}
	}
	if len(change.EndTopics)+len(change.ForgetTopics) == 0 {
		return failure
	}
	return errors.Join(failure, s.change(ctx, change))
}
