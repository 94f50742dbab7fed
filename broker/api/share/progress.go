package share

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/share/sharestate"
	"millrace/broker/api/share/window"
	"millrace/replication"
	"millrace/replication/election"
)

// Progress says which records of a partition a share group has not finished. It may include acknowledgements that are not
// durable yet, so no record may be deleted based on it.
type Progress struct {
	Unfinished []window.Unfinished
	// Begun is false if the group has no start offset. All offsets are then unfinished.
	Begun bool
	// Incomplete means that Unfinished also has finished records, because the coordinator has returned only the start offset.
	Incomplete bool
	// Obstacle says why the dead letters of the archiving records cannot be written, or is nil.
	Obstacle error
	// Stalled means that so many records wait for their keys that the group reads no further.
	Stalled bool
}

// Progress calls done once, on another goroutine, with the progress of a group in a partition that this broker leads. done
// must not block. Progress loads and writes nothing. It fails if the share partition is not loaded and one attempt does not
// reach its coordinator.
func (s *Service) Progress(group string, replica *replication.Partition, done func(Progress, error)) {
	id := election.PartitionID{Topic: replica.TopicID, Index: replica.Index}
	var confirmed int64 // the coordinator's answer cannot be below it, unless the state was replaced
	p, unclean := s.loaded(group, id), replica.UncleanEpoch()
	if p != nil {
		p.mu.Lock()
		confirmed = p.store.start
		p.mu.Unlock()
	}
	s.opts.Store.Inspect(sharestate.Key{Group: group, TopicID: id.Topic, Partition: id.Index}, func(state sharestate.State, refusal *kerr.Error) {
		if now := s.loaded(group, id); now != p {
			p, confirmed = now, sharestate.NoOffset
		}
		progress := Progress{Begun: true}
		if p != nil && p.replica == replica {
			p.mu.Lock()
			// A partition can stay loaded after its group's offsets were altered; see verify.
			if p.windows != nil && p.phase != closed && (refusal != nil ||
				state.StateEpoch == p.store.stateEpoch && confirmed <= state.StartOffset && state.StartOffset <= p.windows.Start()) {
				progress.Unfinished, progress.Stalled = p.windows.Unfinished(), p.windows.Stalled()
				_, progress.Obstacle = p.letters.waiting()
			}
			p.mu.Unlock()
		}
		switch {
		case progress.Unfinished != nil:
			done(progress, nil)
		case refusal != nil:
			done(Progress{}, refusal)
		case state.LeaderEpoch < unclean: // as the next load will find it
			_, end := replica.Log().EndOffsetForEpoch(state.LeaderEpoch)
			done(storedProgress(state.Truncated(max(end, 0))), nil)
		default:
			done(storedProgress(state), nil)
		}
	})
}

// LimitToUnfinished lowers offset to the first record that the loaded share partition of a group has not finished. That can be
// below the stored start offset, because a write of an earlier load may take effect after this load has read the state.
func (s *Service) LimitToUnfinished(group string, id election.PartitionID, offset int64) int64 {
	p := s.loaded(group, id)
	if p != nil && !p.update(func(w *window.Set) { offset = min(offset, w.Start()) }) {
		return 0 // the read in flight may have preceded such a write
	}
	return offset
}

// NotBegun returns the progress of a group without a start offset.
func NotBegun() Progress { return Progress{Unfinished: window.NewSet(0).Unfinished()} }

func storedProgress(state sharestate.State) Progress {
	if state.StartOffset < 0 {
		return NotBegun()
	}
	return Progress{Unfinished: window.RestoreSet(storedWindows(state, false, 0)).Unfinished(), Begun: true, Incomplete: state.Abridged}
}
