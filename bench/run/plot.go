package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"millrace/bench/run/svg"
)

var plotted = []string{singleBulk, singleLatency, replicatedBulk, replicatedLatency}

// draw writes the plot of the README, if --plot is set.
func (s *workloadsSuite) draw(r *rows) error {
	if s.plot == "" {
		return nil
	}
	figure, err := plotOf(r)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(s.plot), 0o755); err != nil {
		return err
	}
	fmt.Fprintln(os.Stderr, "writing", s.plot)
	return os.WriteFile(s.plot, figure.Draw(), 0o644)
}

// plotPanel is a figure of one phase, in the scenarios with one replica and with three.
type plotPanel struct {
	title     string
	scenarios [2]string
	phase     string
	figure
	higherIsBetter bool
}

func plotPanels() []plotPanel {
	bulks, latencies := [2]string{singleBulk, replicatedBulk}, [2]string{singleLatency, replicatedLatency}
	return []plotPanel{
		{"Produce, MB/s", bulks, "produce", throughput, true},
		{"Produce, CPU s/GB", bulks, "produce", cpuCost, false},
		{"Consume, MB/s", bulks, firstPass, throughput, true},
		{"Consume, CPU s/GB", bulks, firstPass, cpuCost, false},
		{"Consume again, MB/s", bulks, secondPass, throughput, true},
		{"Consume again, CPU s/GB", bulks, secondPass, cpuCost, false},
		{"End-to-end latency, p50, ms", latencies, "e2e", endToEnd("p50"), false},
		{"End-to-end latency, p99, ms", latencies, "e2e", endToEnd("p99"), false},
	}
}

// plotOf takes every figure and condition from the rows. It ignores those of other scenarios.
func plotOf(all *rows) (f svg.Figure, err error) {
	r := &rows{all: slices.DeleteFunc(slices.Clone(all.all), func(x row) bool { return !slices.Contains(plotted, x.Scenario) || x.Peer == bareWrite })}
	for _, x := range r.all {
		if x.Errors > 0 {
			return f, fmt.Errorf("the %s phase of %s had errors in the scenario %s", x.Phase.Phase, x.Peer, x.Scenario)
		}
	}
	for _, p := range plotPanels() {
		panel := svg.Panel{Title: p.title}
		for i, name := range []string{"with 1 replica", "with 3 replicas"} {
			pair := svg.Pair{Name: name}
			for j, peer := range []string{ours, rival} {
				cells := r.cells(func(x row) bool { return x.Scenario == p.scenarios[i] && x.Phase.Phase == p.phase && x.Peer == peer })
				if len(cells) != 1 {
					return f, fmt.Errorf("the plot needs one case of %s in the scenario %s, phase %s, but there are %d", peer, p.scenarios[i], p.phase, len(cells))
				}
				s, _ := r.spread(cells[0], p.of)
				pair.Bars[j] = svg.Bar{Value: s.median, Low: s.low, High: s.high, Text: fmt.Sprintf("%.*f", p.places, s.median)}
				f.Legend[j] = r.of(cells[0])[0].Broker
			}
			pair.Verdict, pair.Outcome = compare(pair.Bars[0].Value, pair.Bars[1].Value, p.higherIsBetter)
			panel.Pairs = append(panel.Pairs, pair)
		}
		f.Panels = append(f.Panels, panel)
	}
	f.Legend[0] += ": flushes every replica"
	f.Legend[1] += ": does not flush"
	f.Notes = plotNotes(r)
	return f, nil
}

// compare describes Millrace's figure beside Kafka's. A loss is a factor above 1, like a win, so that it looks as large.
func compare(own, other float64, higherIsBetter bool) (string, svg.Outcome) {
	factor := max(own, other) / max(min(own, other), 1e-9)
	switch {
	case factor < 1.05:
		return "about equal", svg.Tie
	case own > other == higherIsBetter:
		return fmt.Sprintf("%.1f× better", factor), svg.Win
	}
	return fmt.Sprintf("%.1f× worse", factor), svg.Loss
}

// plotNotes states the conditions. r has rows of all plotted scenarios.
func plotNotes(r *rows) []string {
	first := func(scenario string) row { return r.all[slices.IndexFunc(r.all, inScenarios(scenario))] }
	produce, latency := first(singleBulk), first(singleLatency)
	var counts []float64
	for _, c := range r.cells(inScenarios(plotted...)) {
		counts = append(counts, float64(len(r.of(c))))
	}
	rounds := fmt.Sprint(slices.Min(counts))
	if slices.Max(counts) > slices.Min(counts) {
		rounds += fmt.Sprint(" to ", slices.Max(counts))
	}
	load := fmt.Sprintf("%.3g GB", produce.GB())
	if three := fmt.Sprintf("%.3g GB", first(replicatedBulk).GB()); three != load {
		load += " (3 replicas: " + three + ")"
	}
	notes := []string{
		fmt.Sprintf("Better and worse describe Millrace. Default settings, acks=%s, %s-byte records. One node or three share the machine and its disk with a franz-go client. "+
			"Throughput: %s in %s, read right after it is written; CPU is that of all nodes. Latency: %s in %s. "+
			"Medians and ranges of %s alternating rounds, after the same warm-up.",
			produce.Acks, withCommas(produce.Size), load, caseText(produce.Partitions, ""), rateText(int(latency.Rate)), caseText(latency.Partitions, ""), rounds),
		fmt.Sprintf("%s. Measured on %s.", produce.Machine, produce.Time.Format(time.DateOnly)),
	}
	if rising := r.stillRising(); rising != nil {
		notes = append(notes, "Kafka was still getting faster after the warm-up of: "+strings.Join(rising, ", ")+".")
	}
	if shared, stolen := r.disturbed(); shared+stolen > 0 {
		notes = append(notes, fmt.Sprintf("Of %d phases, the hypervisor disturbed %d, and other work or the kernel %d.", len(r.all), stolen, shared))
	}
	return notes
}
