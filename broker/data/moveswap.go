package data

import (
	"errors"
	"fmt"
	"time"

	"millrace/broker/meta"
	"millrace/replication"
	"millrace/segment"
)

// longestSwap is how long the disk may take for the rest of a copy. Appends to the partition wait meanwhile, and changes of topics.
const longestSwap = 3 * time.Second

// swap has the partition served from the future log. False without an error: not now.
func (m *move) swap() (done bool, err error) {
	var swap *replication.Swap
	sealed := false
	// Inside the commit, so that appends do not wait for others' commits, and nobody deletes the topic meanwhile.
	err = m.s.images.Commit(func(im *meta.Image) ([]meta.Change, error) {
		change := assign(im, assignment{m.topic.id, m.p.Index, m.to})
		if change == nil {
			return nil, errMoveGone
		}
		if err := m.ctx.Err(); err != nil {
			return nil, err
		}
		var err error
		if swap, err = m.p.BeginSwap(); err != nil {
			return nil, err
		}
		m.hurry, m.began = true, time.Now()
		defer func() { m.hurry = false }()
		current := m.p.Log()
		if _, err := m.pass(current, current.LogEndOffset()); err != nil {
			return nil, err
		}
		sealed = true
		return []meta.Change{change}, m.future.Seal(current)
	})
	switch {
	case err == nil:
		return true, m.finish(swap)
	case swap == nil:
	case errors.Is(err, meta.ErrUncertain):
		m.keep = true
		swap.Fail(fmt.Errorf("which log dir has the partition is known after a restart: %w", err))
	default:
		swap.Abort()
	}
	if sealed && !m.keep {
		if again := m.reopen(); again != nil {
			return false, errors.Join(err, again)
		}
	}
	if segment.IsTransient(err) || errors.Is(err, segment.ErrBusy) {
		return false, nil
	}
	return false, err
}

// reopen goes on with a future log that was sealed in vain.
func (m *move) reopen() error {
	future, err := m.to.OpenFuture(m.name, m.options())
	if err != nil {
		return err
	}
	m.s.placement.Lock()
	m.future = future
	m.s.placement.Unlock()
	return nil
}

// finish does what follows from the commit. If it cannot, the partition is offline until the next start, which does it.
// From here on the move commits nothing and waits for no change of topics: a deletion of the topic waits for its end.
func (m *move) finish(swap *replication.Swap) error {
	s, from := m.s, m.p.Log().Dir()
	m.keep = true
	if err := m.to.Promote(m.name.Name, m.topic.name, m.p.Index); err != nil {
		swap.Fail(err)
		return err
	}
	old, err := swap.Finish(m.to, s.currentConfig(m.topic))
	if err != nil {
		return err
	}
	m.waited = time.Since(m.began)
	m.p.Log().SetConfig(s.currentConfig(m.topic)) // it may have changed while the log was opened
	if err := old.Delete(); err != nil {
		s.log.Warn("log of a replica that was moved is not deleted; the next start does that", "topic", m.topic.name, "partition", m.p.Index, "error", err)
	}
	s.placement.Lock()
	defer s.placement.Unlock()
	if _, exists := s.perDir[from][m.p]; !exists {
		return nil // deleted meanwhile
	}
	delete(s.perDir[from], m.p)
	if s.perDir[m.to] == nil {
		s.perDir[m.to] = map[*replication.Partition]struct{}{}
	}
	s.perDir[m.to][m.p] = struct{}{}
	return nil
}

// currentConfig is what the logs of a topic are to follow.
func (s *Service) currentConfig(t *topic) segment.LogConfig {
	im := s.images.Image()
	if m := im.TopicByID(t.id); m != nil {
		return logConfigOf(m, im.Config)
	}
	return logConfig(t.config.Load(), im.Config) // deleted meanwhile
}
