package main

import (
	"context"
	"errors"
	"slices"
)

// The targets of a comparison with an earlier build.
const (
	leastShareOfBefore = 0.9
	mostKillGapMs      = 300
)

// selectBuildScenarios keeps the scenarios that --scenarios names and that compare two builds.
func (s *clusterSuite) selectBuildScenarios() error {
	if err := s.selectScenarios(); err != nil {
		return err
	}
	s.scenarios = slices.DeleteFunc(s.scenarios, func(sc clusterScenario) bool { return sc.name != "produce" && sc.name != "kill" })
	if len(s.scenarios) == 0 {
		return errors.New("--before needs the scenario produce or kill")
	}
	for i := range s.scenarios {
		s.scenarios[i].peers = []string{ours, oursBefore}
	}
	return nil
}

// measureBuilds runs one round of each build in turn. Only one cluster runs at a time, because an idle one takes CPU time.
func (s *clusterSuite) measureBuilds(ctx context.Context, b *bench) error {
	before, err := earlierBuild(s.before)
	if err != nil {
		return err
	}
	builds := map[string]contender{ours: the(ours)[0], oursBefore: before}
	rounds := b.o.rounds
	b.o.rounds = 1
	return alternate(rounds, ours, oursBefore, func(_ int, name string) error {
		return s.measureAll(ctx, b, []contender{builds[name]})
	})
}

// buildComparisons returns the lines of the comparison with Kafka, with the targets for an earlier build.
func (s *clusterSuite) buildComparisons() (out []comparison) {
	for _, c := range s.comparisons() {
		switch {
		case c.cell.setting == unreplicated:
			continue
		case c.cell.scenario == "kill":
			c.than, c.factor = fixedBound, mostKillGapMs
		case c.atLeast:
			c.than, c.factor = oursBefore, leastShareOfBefore
		default:
			c.factor = 0
		}
		out = append(out, c)
	}
	return out
}
