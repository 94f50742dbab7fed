package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// scenarioTime bounds one scenario, with its warm-ups.
const scenarioTime = 20 * time.Minute

// scenario is one step of a suite. One without a name always runs.
type scenario struct {
	name  string
	setup setup
	// peers are the contenders that take part, unless they run side by side or in turn.
	peers   []string
	measure func(context.Context, *nodes) error
}

// setup is the kind of cluster that a scenario needs. Consecutive scenarios with the same setup share a cluster.
type setup int

const (
	sideBySide  setup = iota // all contenders run until the benchmark ends; a suite has no other setup beside this one
	warmCluster              // has carried load, so that the JVM has compiled its hot code
	singleNode
	nodesInTurn         // a single node of each contender; a suite has no other setups beside this one and the following
	uncachedNodesInTurn // the same without Millrace's cache of recent data, which evict cannot empty
	clustersInTurn      // a cluster of each contender
)

// bench is the state of one run.
type bench struct {
	o     *options
	peers []*peer // that run side by side, in the order of measuring
	rows  *rows
	// topics counts the topics created, so that each gets a new name.
	topics int
}

// run measures the scenarios for all contenders at once, or for one contender at a time.
func (b *bench) run(ctx context.Context) error {
	if b.o.sideBySide() {
		for i, c := range b.o.peers {
			p := b.o.newPeer(i, c)
			b.peers = append(b.peers, p)
			if p.renewed {
				continue // each measurement starts it
			}
			if err := b.o.start(ctx, p); err != nil {
				return err
			}
		}
		return b.runScenarios(ctx, contender{})
	}
	if b.o.inTurn() {
		b.runInTurn(ctx)
		return b.failure(ctx)
	}
	for _, c := range b.o.peers {
		if err := b.runScenarios(ctx, c); err != nil {
			return err
		}
	}
	return b.failure(ctx)
}

// failure returns an error if a scenario has failed or the run was canceled.
func (b *bench) failure(ctx context.Context) error {
	if n := len(b.rows.notes); n > 0 {
		return fmt.Errorf("failed scenarios: %d", n)
	}
	return ctx.Err()
}

// runScenarios ends at a failure of brokers that run side by side. Otherwise it continues on a new cluster of c.
func (b *bench) runScenarios(ctx context.Context, c contender) error {
	n := &nodes{bench: b}
	defer n.discard()
	for _, sc := range b.o.scenarios {
		if sc.setup == sideBySide {
			if err := sc.measure(ctx, n); err != nil {
				return err
			}
		} else if slices.Contains(sc.peers, c.name) && ctx.Err() == nil {
			if err := n.runScenario(ctx, c, sc); err != nil && ctx.Err() == nil {
				b.rows.note("%s: failed to measure %s: %v; node logs: %s", sc.name, c.name, err, n.saveLogs(sc.name))
				n.discard()
			}
		}
	}
	return nil
}

func (n *nodes) runScenario(ctx context.Context, c contender, sc scenario) error {
	ctx, cancel := context.WithTimeout(ctx, scenarioTime)
	defer cancel()
	if n.peer == nil || n.setup != sc.setup {
		n.discard()
		if err := n.start(ctx, c, sc.setup); err != nil {
			return err
		}
		if sc.setup == warmCluster {
			if err := n.warmWith(ctx, replicated("produce", 16, recordsOf(2*n.o.warmGB, recordBytes))); err != nil {
				return err
			}
		}
	}
	return sc.measure(ctx, n)
}
