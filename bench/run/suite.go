package main

import (
	"flag"
	"maps"
	"slices"
)

// suite is one subcommand: its contenders and scenarios.
type suite interface {
	// flags sets the scenarios, and declares the suite's own flags and the defaults of the common ones.
	flags(f *flag.FlagSet, o *options)
	// check validates the parsed flags. If quick is set, it reduces the amounts to those of a smoke test.
	check(o *options, quick bool) error
	// contenders are the brokers that can take part, in the order in which they are measured.
	contenders() []contender
}

// suites maps subcommand names to suites.
var suites = map[string]func() suite{
	"workloads": func() suite { return new(workloadsSuite) },
	"topics":    func() suite { return new(topicsSuite) },
	"queues":    func() suite { return new(queuesSuite) },
}

func suiteNames() []string { return slices.Sorted(maps.Keys(suites)) }
