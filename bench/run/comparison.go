package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
)

// comparison is one line of the table of a suite of scenarios.
type comparison struct {
	name   string
	cell   cell // without a contender
	figure func(row) float64
	places int
	// Millrace's figure is to be at least, or at most, factor times that of the contender than. A factor of 0 means that
	// the line has no target.
	atLeast bool
	factor  float64
	than    string
	// against is the setting of the case to compare with, if that is not the line's own.
	against string
}

// fixedBound is the value of than in a line whose factor is the bound itself.
const fixedBound = ""

// unreplicatedShare is the part of a third of the RF 1 throughput that is the target if the shared disk is the limit.
const unreplicatedShare = 0.8

// comparisons returns the lines of the selected scenarios.
func (s *clusterSuite) comparisons() []comparison {
	var out []comparison
	atMost := func(name string, c cell, figure func(row) float64, places int, factor float64) {
		out = append(out, comparison{name, c, figure, places, false, factor, rival, ""})
	}
	for _, n := range producePartitions {
		c, text := cell{scenario: "produce", phase: "produce", partitions: n}, caseText(n, "")
		out = append(out, comparison{"produce, " + text + ", MB/s", c, mbPerS, 0, true, 2, rival, ""})
		atMost("produce, "+text+", CPU s/GB of all brokers", c, cpuPerGB, 2, 1.0/3)
		c.setting = unreplicated
		out = append(out, comparison{name: "produce, " + text + ", RF 1, MB/s", cell: c, figure: mbPerS})
	}
	atMost("end-to-end p99 at "+rateText(pacedRate)+", ms", cell{scenario: "latency", phase: "e2e", partitions: 1}, endToEndMs("p99"), 2, 0.5)
	for _, verb := range []string{"produce", "consume"} {
		c := cell{scenario: "cli", phase: verb, partitions: 1}
		out = append(out, comparison{fmt.Sprintf("millrace %s, %d-byte lines, MB/s", verb, cliLineBytes), c, mbPerS, 0, true, 1, kcat, ""})
	}
	moved, during := cell{scenario: "move", phase: "move", partitions: movedPartitions}, cell{scenario: "move", phase: "produce", partitions: 1, setting: duringMove}
	out = append(out,
		comparison{fmt.Sprintf("moving %g GB, unthrottled, MB/s", s.moveGB), moved, mbPerS, 0, true, 2, rival, ""},
		comparison{"produce p99 during a move at the default throttle, ms", during, publishMs("p99"), 2, false, 3, ours, beforeMove})
	gap := func(name, scenario, role string, factor float64) {
		c := cell{scenario: scenario, phase: "produce", partitions: 1, setting: role}
		atMost("longest gap, "+name+", ms", c, func(x row) float64 { return x.LongestGapMs }, 0, factor)
	}
	gap("kill -9 of the leader", "kill", leaderOnly, 0.1)
	gap("kill -9 of the leader and controller", "kill", leaderAndController, 0.1)
	gap("SIGSTOP of the leader", "pause", leaderOnly, 1.0/3)
	gap("SIGSTOP of the leader and controller", "pause", leaderAndController, 1.0/3)
	gap("rolling restart", "rolling", leaderOnly, 1)
	link := cell{scenario: "link", phase: "produce", partitions: 1}
	out = append(out, comparison{fmt.Sprintf("log lines over %d Mbit/s, MB/s", linkMbitPerS), link, mbPerS, 1, true, 2, oursPlain, ""})
	many := func(name, phase string, places int, figure func(row) float64) {
		atMost(withCommas(s.partitions)+" partitions, "+name, cell{scenario: "partitions", phase: phase, partitions: s.partitions}, figure, places, 0.5)
	}
	many("move leaders off a killed node, s", "failover", 2, func(x row) float64 { return x.Seconds })
	many("idle CPU per node, % of a core", "idle", 2, func(x row) float64 { return 100 * x.BrokerCPUS / x.Seconds / nodeCount })
	many("RSS per node, MiB", "idle", 0, func(x row) float64 { return x.BrokerRSSMiB / nodeCount })
	return slices.DeleteFunc(out, func(c comparison) bool { return !s.has(c.cell.scenario) })
}

// of returns a contender's figure. ok is false if there is none, or if a round had errors.
func (c comparison) of(r *rows, peer string) (s spread, ok bool) {
	if slices.ContainsFunc(r.of(c.cell.with(peer)), func(x row) bool { return x.Errors > 0 }) {
		return spread{}, false
	}
	return r.spread(c.cell.with(peer), c.figure)
}

// judge returns the verdict, whose field have is the ratio. ok is false if there is no target or a figure is missing.
func (c comparison) judge(r *rows) (v verdict, ok bool) {
	v = verdict{target: "-", have: "-"}
	if c.factor == 0 {
		return v, false
	}
	v.target = fmt.Sprintf("at most %.2f", c.factor)
	if c.atLeast {
		v.target = fmt.Sprintf("at least %.2f", c.factor)
	}
	own, haveOwn := c.of(r, ours)
	if c.than == fixedBound {
		v.met = haveOwn && target{atLeast: c.atLeast}.met(own.median, c.factor)
		return v, haveOwn
	}
	reference := c
	reference.cell.setting = cmp.Or(c.against, c.cell.setting)
	other, haveOther := reference.of(r, c.than)
	if !haveOwn || !haveOther {
		return v, false
	}
	v.have = fmt.Sprintf("%.2f", own.median/max(other.median, 1e-9))
	v.met = target{atLeast: c.atLeast}.met(own.median, c.factor*other.median)
	if c.than != rival {
		v.target += fmt.Sprintf(" of %s (%s)", cmp.Or(c.against, c.than), other.format(c.places))
	}
	if bound := diskShare * r.diskMBPerS; c.cell.phase == "move" && bound > 0 {
		v.target += fmt.Sprintf(", or %.0f MB/s (disk limit)", bound)
		v.met = v.met || own.median >= bound
	}
	// The disk is the limit if it cannot write three copies at the rate that the target asks for.
	if c.cell.scenario == "produce" && c.than == rival && c.atLeast && r.diskMBPerS > 0 && r.diskMBPerS < nodeCount*c.factor*other.median {
		c.cell.setting = unreplicated
		if single, ok := c.of(r, ours); ok {
			bound := unreplicatedShare * single.median / nodeCount
			v.target += fmt.Sprintf(", or %.0f MB/s (disk limit)", bound)
			v.met = v.met || own.median >= bound
		}
	}
	return v, true
}

func (s *clusterSuite) print(w io.Writer, r *rows) {
	if s.before != "" {
		printBeside(w, r, oursBefore, s.buildComparisons(), nil)
		return
	}
	fmt.Fprint(w, "Three nodes, RF 3, acks=all, min.insync.replicas=2, 1 KiB records. Millrace flushes on every replica, and Kafka does not.\n\n")
	printComparisons(w, r, s.comparisons(), s.limits)
}

func (s *clusterSuite) judge(r *rows) []verdict {
	if s.before != "" {
		return judgeComparisons(r, s.buildComparisons(), nil)
	}
	return judgeComparisons(r, s.comparisons(), s.limits)
}

func printComparisons(w io.Writer, r *rows, comparisons []comparison, limits []limit) {
	printBeside(w, r, rival, comparisons, limits)
}

// printBeside prints a table with a column for Millrace and one for the contender other.
func printBeside(w io.Writer, r *rows, other string, comparisons []comparison, limits []limit) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "figure\tmillrace\t%s\tratio\ttarget\tverdict\n", other)
	for _, c := range comparisons {
		text := func(peer string) string {
			if figure, ok := c.of(r, peer); ok {
				return figure.format(c.places)
			}
			return "-"
		}
		v, judged := c.judge(r)
		word := "-"
		if judged {
			word = v.word()
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n", c.name, text(ours), text(other), v.have, v.target, word)
	}
	for _, l := range limits {
		v := l.verdict()
		fmt.Fprintf(t, "%s\t%s\t-\t-\t%s\t%s\n", l.name, v.have, v.target, v.word())
	}
	t.Flush()
	fmt.Fprintln(w)
}

func judgeComparisons(r *rows, comparisons []comparison, limits []limit) (out []verdict) {
	for _, c := range comparisons {
		if v, ok := c.judge(r); ok {
			out = append(out, v)
		}
	}
	for _, l := range limits {
		out = append(out, l.verdict())
	}
	return out
}
