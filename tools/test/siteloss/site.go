package siteloss

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/test/rig"
	"millrace/tools/test/rig/mirrored"
)

// site is one of the two clusters.
type site struct {
	*rig.Cluster
	name  string
	other *site
}

var settings = []string{
	"group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "log.slab.bytes=33554432",
}

func newSite(binary, dir, name string) (*site, error) {
	c, err := rig.NewCluster(binary, filepath.Join(dir, name), 3, slices.Concat(settings, mirrored.CleanerSettings))
	return &site{Cluster: c, name: name}, err
}

// status asks a random node, which may be down. Any goroutine may call it.
func (s *site) status(ctx context.Context) (mirrors.Mirror, error) {
	return mirrored.Status(ctx, s.Nodes[rand.IntN(len(s.Nodes))].Addr, mirrorName)
}

// awaitAll waits until all partitions of the mirror are in a state.
func (s *site) awaitAll(ctx context.Context, state mirrors.State) (m mirrors.Mirror, err error) {
	var stopped error
	err = rig.EventuallyWithin(ctx, s, rig.Patience, pollInterval, func(ctx context.Context) (err error) {
		if m, err = s.status(ctx); err != nil {
			return err
		}
		if stopped = mirrored.CheckNotStopped(m); stopped == nil && (m.State != state || len(m.Counts) != 1 || m.Counts[state] == 0) {
			return fmt.Errorf("the mirror of site %s is not %s: %+v", s.name, state, m)
		}
		return nil
	})
	return m, errors.Join(err, stopped)
}

// transition is a command after which the leaders have work to do.
type transition struct {
	verb string
	// committed has the states of the mirror that show that the command has taken effect. The last is also the goal of all
	// partitions.
	committed []mirrors.State
}

var (
	failover = transition{"mirror failover", []mirrors.State{mirrors.Promoting, mirrors.Promoted}}
	promote  = transition{"mirror promote", []mirrors.State{mirrors.Promoting, mirrors.Promoted}}
	failback = transition{"mirror failback", []mirrors.State{mirrors.Copying}}
)

func (x transition) checkCommitted(ctx context.Context, s *site) error {
	m, err := s.status(ctx)
	if err == nil && !slices.Contains(x.committed, m.State) {
		err = fmt.Errorf("the mirror of site %s is %s", s.name, m.State)
	}
	return err
}

// transit runs a command while nodes of the site are killed, and repeats it as an operator would. It returns the final status.
func (t *trial) transit(ctx context.Context, x transition, s *site) (mirrors.Mirror, error) {
	t.logf("site %s: %s", s.name, x.verb)
	limited, cancel := context.WithTimeout(ctx, 2*rig.Patience)
	defer cancel()
	done := make(chan error, 1)
	go func() {
		done <- rig.Retry(limited, pollInterval, func() error {
			err := t.command(limited, x.verb, s)
			if err != nil && x.checkCommitted(limited, s) == nil {
				return nil // only its answer was lost
			}
			return err
		})
	}()
	killErr := t.killNodes(limited, x, s)
	if killErr != nil {
		cancel()
	}
	if err := errors.Join(killErr, <-done); err != nil {
		return mirrors.Mirror{}, err
	}
	if err := s.Start(ctx); err != nil {
		return mirrors.Mirror{}, err
	}
	return s.awaitAll(ctx, x.committed[len(x.committed)-1])
}

// killNodes kills one node after another, and starts each again. The leaders' work is short, so the first kill usually waits
// for its beginning.
func (t *trial) killNodes(ctx context.Context, x transition, s *site) error {
	for i := range t.kills {
		longest := 500 * time.Millisecond
		if i == 0 && t.rng.IntN(4) > 0 {
			longest = 40 * time.Millisecond
			if err := rig.Retry(ctx, 5*time.Millisecond, func() error { return x.checkCommitted(ctx, s) }); err != nil {
				return err
			}
		}
		victim := s.Nodes[t.rng.IntN(len(s.Nodes))]
		if err := errors.Join(t.pause(ctx, longest), s.CheckRunning(), victim.Kill()); err != nil {
			return err
		}
		t.logf("site %s: killed node %d", s.name, victim.ID)
		if err := errors.Join(t.pause(ctx, time.Second), victim.Start()); err != nil {
			return err
		}
	}
	return nil
}
