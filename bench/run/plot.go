package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load"
	"millrace/bench/load/result"
	"millrace/bench/run/svg"
)

// plotSuite measures and draws the plot of the README.
type plotSuite struct {
	gb       float64
	length   time.Duration
	from, to string
}

const plotPartitions = 16

// plotSettings describes each contender in the plot.
var plotSettings = map[string]string{
	ours: "default: flushes", oursAsync: "async: no flush", rival: "default: no flush", rivalFlushed: "set to flush",
}

func (s *plotSuite) flags(f *flag.FlagSet, o *options) {
	o.scenarios = []scenario{{measure: s.measure}}
	f.IntVar(&o.rounds, "rounds", 3, "rounds after the warm-up, which is one more round")
	f.Float64Var(&s.gb, "gb", 1, "GB of record values in a round")
	f.DurationVar(&s.length, "length", 6*time.Second, "length of the latency phase; the first sixth is not measured")
	f.StringVar(&s.from, "from", "", "draw the raw rows in this file instead of measuring")
	f.StringVar(&s.to, "to", "", "file to write (default docs/images/benchmark.svg, or benchmark.svg in --results with --quick)")
}

func (s *plotSuite) check(o *options, quick bool) error {
	dir := "docs/images"
	if quick {
		s.gb, s.length, dir = 0.02, time.Second, o.results
	}
	s.to = cmp.Or(s.to, filepath.Join(dir, "benchmark.svg"))
	if s.from != "" {
		o.peers = nil
	}
	if s.gb <= 0 || s.length <= 0 {
		return errors.New("--gb and --length must be positive")
	}
	return nil
}

func (s *plotSuite) contenders() []contender {
	return append(the(ours, rivalFlushed, rival), optional(the(oursAsync))...)
}

func (s *plotSuite) measure(ctx context.Context, b *nodes) (err error) {
	if s.from != "" {
		b.rows.all, err = readRows(s.from)
	} else {
		err = s.measureRounds(ctx, b.bench)
	}
	if err != nil {
		return err
	}
	figure, err := plotOf(b.rows)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(s.to), 0o755); err != nil {
		return err
	}
	fmt.Fprintln(os.Stderr, "writing", s.to)
	return os.WriteFile(s.to, figure.Draw(), 0o644)
}

func (s *plotSuite) measureRounds(ctx context.Context, b *bench) error {
	latency := pacedWork(pacedRate, s.length)
	latency.mode, latency.warmUp = "e2e", s.length/6 // a new client's first records wait for its connections
	w := work{partitions: plotPartitions, size: recordBytes, records: recordsOf(s.gb, recordBytes)}
	t := trial{scenario: "plot", phases: append([]phase{{name: "e2e", work: latency, aside: true}}, phasesOf(w, "produce", "consume")...)}
	// Many small requests make a JVM compile its code sooner.
	warm := slices.Clone(t.phases)
	warm[0].work.rate, warm[0].work.records = 10*latency.rate, 10*latency.records
	if err := b.warmUp(ctx, b.peers, warm...); err != nil {
		return err
	}
	for round := 1; round <= b.o.rounds; round++ {
		for _, p := range b.peers {
			broker, err := brokerName(ctx, p)
			if err != nil {
				return err
			}
			err = b.measure(ctx, p, t, func(x result.Phase) error {
				fmt.Fprintf(os.Stderr, "round %d, %s: %s\n", round, p.name, brief(x))
				return b.rows.add(row{Scenario: t.scenario, Peer: p.name, Round: round, Time: time.Now(), Machine: b.rows.machine, Broker: broker, Phase: x})
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func brokerName(ctx context.Context, p *peer) (string, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(p.addr))
	if err != nil {
		return "", err
	}
	defer client.Close()
	cluster, err := load.Describe(ctx, client)
	return cluster.Name(), err
}

func readRows(path string) (all []row, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	for d := json.NewDecoder(f); d.More(); {
		var x row
		if err := d.Decode(&x); err != nil {
			return nil, fmt.Errorf("read %s: %w", path, err)
		}
		all = append(all, x)
	}
	return all, nil
}

// plotOf takes every figure and condition from the rows.
func plotOf(r *rows) (f svg.Figure, err error) {
	first := map[string]row{} // of each phase
	for _, p := range []struct {
		phase, title, better string
		figure               func(row) float64
		places               int
	}{
		{"produce", "Produce, MB/s", "higher", mbPerS, 0},
		{"consume", "Consume, MB/s", "higher", mbPerS, 0},
		{"produce", "Broker CPU seconds per GB produced", "lower", cpuPerGB, 2},
		{"e2e", "End-to-end latency, p99, ms", "lower", endToEndMs("p99"), 2},
	} {
		panel := svg.Panel{Title: p.title, Remark: p.better + " is better"}
		for _, c := range r.cells(func(x row) bool { return x.Scenario == "plot" && x.Phase.Phase == p.phase }) {
			rounds := r.of(c)
			if slices.ContainsFunc(rounds, func(x row) bool { return x.Errors > 0 }) {
				return f, fmt.Errorf("the %s phase of %s had errors", c.phase, c.peer)
			}
			first[p.phase] = rounds[0]
			s, _ := r.spread(c, p.figure)
			panel.Bars = append(panel.Bars, svg.Bar{
				Name: rounds[0].Broker, Detail: plotSettings[c.peer], Highlight: c.peer == ours || c.peer == oursAsync,
				Value: s.median, Low: s.low, High: s.high, Text: fmt.Sprintf("%.*f", p.places, s.median),
			})
		}
		if panel.Bars == nil {
			return f, fmt.Errorf("there are no rows of the plot suite's %s phase", p.phase)
		}
		f.Panels = append(f.Panels, panel)
	}
	produce, latency := first["produce"], first["e2e"]
	f.Notes = []string{
		fmt.Sprintf("One broker and one franz-go client share a machine, over loopback. One replica, acks=%s, %s-byte records, compression %s. "+
			"Throughput: %.3g GB in %s, consumed right after it is written. Latency: %s for %.0f s in %s, without the first sixth.",
			produce.Acks, withCommas(produce.Size), produce.Compression, produce.GB(), caseText(produce.Partitions, ""),
			rateText(int(latency.Rate)), latency.Seconds, caseText(latency.Partitions, "")),
		fmt.Sprintf("A broker that flushes has a record on disk before it acknowledges it; Kafka does so with log.flush.interval.messages=1. "+
			"Bars are medians and lines are ranges. Rounds after a warm-up: %d.", len(r.of(produce.cell()))),
		fmt.Sprintf("%s. Measured on %s with make bench SUITE=plot.", produce.Machine, produce.Time.Format(time.DateOnly)),
	}
	if shared, stolen := r.disturbed(); shared+stolen > 0 {
		f.Notes = append(f.Notes, fmt.Sprintf("The machine was not quiet: of %d phases, the hypervisor disturbed %d and other processes %d.", len(r.all), stolen, shared))
	}
	return f, nil
}

func (s *plotSuite) print(w io.Writer, r *rows) {
	r.printThroughput(w, func(x row) bool { return x.Rate == 0 }, theFloor)
	r.printLatency(w, func(x row) bool { return x.Rate > 0 })
}

func (s *plotSuite) tables(*rows) []table { return nil }
