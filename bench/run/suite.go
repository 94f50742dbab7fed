package main

import (
	"flag"
	"io"
	"maps"
	"slices"
)

// suite is one subcommand: its contenders, scenarios and targets.
type suite interface {
	// flags sets the scenarios, and declares the suite's own flags and the defaults of the common ones.
	flags(f *flag.FlagSet, o *options)
	// check validates the parsed flags. If quick is set, it reduces the amounts to those of a smoke test.
	check(o *options, quick bool) error
	// contenders are the brokers that can take part, in the order in which they are measured.
	contenders() []contender
	// print writes the text and the figures that precede the targets.
	print(w io.Writer, r *rows)
	tables(r *rows) []table
}

// drawer is a suite that makes an image of its rows.
type drawer interface{ draw(r *rows) error }

// suites maps subcommand names to suites.
var suites = map[string]func() suite{
	"workloads": func() suite { return new(workloadsSuite) },
	"topics":    func() suite { return new(topicsSuite) },
	"failover":  func() suite { return new(failoverSuite) },
	"queues":    func() suite { return new(queuesSuite) },
}

func suiteNames() []string { return slices.Sorted(maps.Keys(suites)) }
