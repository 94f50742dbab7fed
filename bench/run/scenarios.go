package main

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"
)

// scenarioRunner is the part of a suite that starts nodes for its scenarios, and measures one contender at a time.
type scenarioRunner struct {
	scenarioText string
	scenarios    []clusterScenario
	profile      time.Duration
}

// clusterScenario measures one or more lines of the table.
type clusterScenario struct {
	name    string
	setup   setup
	peers   []string
	measure func(context.Context, *nodes) error
}

// setup is the kind of cluster that a scenario needs. Consecutive scenarios with the same setup share a cluster.
type setup int

const (
	warmCluster    setup = iota // has carried load, so that the JVM has compiled its hot code
	limitedCluster              // replicates through limited links
	emptyCluster                // has done nothing, so that its memory use does not depend on earlier scenarios
	singleNode
	emptyNode // a single node that has done nothing
	noCluster
)

// declare sets the scenarios, and declares the flags that select and profile them.
func (s *scenarioRunner) declare(f *flag.FlagSet, all []clusterScenario) {
	s.scenarios = all
	var names []string
	for _, sc := range all {
		names = append(names, sc.name)
	}
	f.StringVar(&s.scenarioText, "scenarios", strings.Join(names, ","), "comma-separated scenarios to run")
	f.DurationVar(&s.profile, "profile", 0, "save a CPU profile of this length of each Millrace node, from the start of each case, in --results")
}

// selectScenarios keeps the scenarios that --scenarios names.
func (s *scenarioRunner) selectScenarios() error {
	names := strings.Split(s.scenarioText, ",")
	for _, name := range names {
		if !s.has(name) {
			return fmt.Errorf("--scenarios: unknown scenario %q", name)
		}
	}
	s.scenarios = slices.DeleteFunc(s.scenarios, func(sc clusterScenario) bool { return !slices.Contains(names, sc.name) })
	return nil
}

func (s *scenarioRunner) has(scenario string) bool {
	return slices.ContainsFunc(s.scenarios, func(sc clusterScenario) bool { return sc.name == scenario })
}

// printsVerdicts marks the suites whose table includes the verdicts.
func (s *scenarioRunner) printsVerdicts() {}

func (s *scenarioRunner) contenders() []contender {
	cs := the(ours, rival)
	for i := range cs {
		cs[i].clustered = true
	}
	return cs
}

// measureAll runs all scenarios, even if some fail.
func (s *scenarioRunner) measureAll(ctx context.Context, b *bench, contenders []contender) error {
	for _, c := range contenders {
		s.measureContender(ctx, b, c)
	}
	if n := len(b.rows.notes); n > 0 {
		return fmt.Errorf("failed scenarios: %d", n)
	}
	return ctx.Err()
}

// measureContender runs a contender's scenarios. After a failure it continues on a new cluster.
func (s *scenarioRunner) measureContender(ctx context.Context, b *bench, c contender) {
	n := &nodes{b: b}
	defer n.discard()
	for _, sc := range s.scenarios {
		if !slices.Contains(sc.peers, c.name) || ctx.Err() != nil {
			continue
		}
		if err := s.runScenario(ctx, n, c, sc); err != nil && ctx.Err() == nil {
			b.rows.note("%s: failed to measure %s: %v; node logs: %s", sc.name, c.name, err, n.saveLogs(sc.name))
			n.discard()
		}
	}
}

func (s *scenarioRunner) runScenario(ctx context.Context, n *nodes, c contender, sc clusterScenario) error {
	ctx, cancel := context.WithTimeout(ctx, scenarioTime)
	defer cancel()
	if sc.setup == noCluster {
		n.discard()
	} else if n.peer == nil || n.setup != sc.setup {
		n.discard()
		if err := n.start(ctx, c, sc.setup); err != nil {
			return err
		}
		if sc.setup == warmCluster {
			if err := n.warmUp(ctx, replicated("produce", 16, recordsOf(2*n.b.o.warmGB, clusterRecordBytes))); err != nil {
				return err
			}
		}
	}
	return sc.measure(ctx, n)
}

// measureCase runs the rounds of one case.
func (s *scenarioRunner) measureCase(ctx context.Context, n *nodes, rounds int, scenario, setting string, w work) error {
	defer n.profile(ctx, s.profile, scenario, caseText(w.partitions, ""), setting)()
	return n.b.rounds(ctx, rounds, []*peer{n.peer}, trial{scenario: scenario, setting: setting, phases: []phase{{name: w.mode, work: w}}})
}
