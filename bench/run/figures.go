package main

import (
	"slices"
)

// figure is a value of a row.
type figure struct {
	name, unit     string
	of             func(row) float64
	higherIsBetter bool
}

var (
	throughput  = figure{"throughput", "MB/s", func(x row) float64 { return x.MBPerS }, true}
	recordRate  = figure{"rate", "records/s", func(x row) float64 { return x.RecordsPerS }, true}
	cpuCost     = figure{"broker CPU", "s/GB", func(x row) float64 { return x.BrokerCPUGB }, false}
	memory      = figure{"memory", "MiB", func(x row) float64 { return x.BrokerRSSMiB }, false}
	endToEndP50 = figure{"end-to-end p50", "ms", func(x row) float64 { return x.E2EMs["p50"] }, false}
	endToEndP99 = figure{"end-to-end p99", "ms", func(x row) float64 { return x.E2EMs["p99"] }, false}
	latencyP99  = figure{"p99", "ms", func(x row) float64 { return x.LatencyMs["p99"] }, false}
	longestGap  = figure{"longest wait", "ms", func(x row) float64 { return x.LongestGapMs }, false}
	early       = figure{"too early", "records", func(x row) float64 { return float64(x.Early) }, false}

	rateAndCost  = []figure{throughput, cpuCost}
	latencies    = []figure{endToEndP50, endToEndP99}
	keyedFigures = []figure{endToEndP50, endToEndP99, recordRate, cpuCost}
)

// reported lists what the report shows of each phase. The headline plot has the first few figures of a phase's first case.
var reported = []struct {
	section, name, scenario, phase string
	figures                        []figure
	inHeadline                     int
}{
	{"Bulk", "Produce in bulk", "bulk", "produce", rateAndCost, 1},
	{"Bulk", "Consume in bulk", "bulk", firstPass, rateAndCost, 2},
	{"Bulk", "Consume again", "bulk", secondPass, rateAndCost, 0},
	{"Keyed producers", "50 keyed producers, no linger", "keyed", "e2e", keyedFigures, 2},
	{"Latency against rate", "One producer", "rates", "e2e", latencies, 2},
	{"Many topics", "First writes", "topics", "first", rateAndCost, 0},
	{"Many topics", "Produce", "topics", "warm", rateAndCost, 2},
	{"Catching up", "Catch up from disk", "catch-up", "cold", rateAndCost, 1},
	{"Catching up", "Produce before a catch-up", "disturbance", "produce before", []figure{latencyP99}, 0},
	{"Catching up", "Produce during a catch-up", "disturbance", "produce during", []figure{latencyP99}, 0},
	{"Three nodes", "Produce with RF 3", "replicated-bulk", "produce", rateAndCost, 0},
	{"Three nodes", "Consume with RF 3", "replicated-bulk", firstPass, rateAndCost, 0},
	{"Three nodes", "50 keyed producers with RF 3", "replicated-keyed", "e2e", keyedFigures, 0},
	{"Three nodes", "One producer with RF 3", "replicated-rates", "e2e", latencies, 0},
	{"Failover of three nodes", "Kill", "kill", "produce", []figure{longestGap}, 0},
	{"Failover of three nodes", "Silent stop", "pause", "produce", []figure{longestGap}, 0},
	{"Failover of three nodes", "Rolling restart", "rolling", "produce", []figure{longestGap}, 0},
	{"Delayed delivery", "Accept", "delay", "produce", []figure{recordRate}, 0},
	{"Delayed delivery", "Release", "delay", "release", []figure{recordRate}, 0},
	{"Delayed delivery", "Lateness with a backlog", "lateness", "lateness", []figure{latencyP99, early, memory}, 0},
	{"Work queues", "One job at a time", "latency", "e2e", latencies, 0},
	{"Work queues", "16 workers", "share", "share", []figure{recordRate}, 0},
}

// caveats says what a reader must know about the figures of a section.
var caveats = map[string]string{
	"Bulk": "One client, which can be the limit, sends and decodes uncompressed batches of up to 1 MB. Kafka as shipped " +
		"has unwritten data when a round ends, and its CPU time leaves out the kernel's write-back.",
	"Keyed producers": "They send 20,000 records/s without linger. That saturates a small machine, and the latency is then mostly a wait for a CPU.",
	"Catching up":     "Millrace's cache is off, and the page cache is emptied. The host of a virtual machine may still have the data.",
	"Failover of three nodes": "These mostly compare defaults: broker.session.timeout.ms is 1,500 in Millrace and 9,000 in Kafka. " +
		"After a kill, Millrace sees the closed port at once. After a silent stop, the client also waits for its own time-out, here 2 s.",
}

// line is one figure of one case: a line of a table, and a panel of a plot.
type line struct {
	section, load string
	figure
	inHeadline bool
	// peers took part. Those that had errors in a round have no value.
	peers  []string
	values map[string]spread
}

func (l line) title() string { return l.load + ": " + l.name }

func (l line) text(peer string) string {
	if s, ok := l.values[peer]; ok {
		return withUnit(s.median, l.unit)
	}
	if slices.Contains(l.peers, peer) {
		return "failed"
	}
	return "not run"
}

// lines returns the reported figures that have rows.
func (r *rows) lines() (out []line) {
	for _, p := range reported {
		for nth, c := range r.cases(p.scenario, p.phase) {
			for i, f := range p.figures {
				l := line{section: p.section, load: p.name, figure: f, inHeadline: nth == 0 && i < p.inHeadline}
				if c.setting != "" {
					l.load += ", " + c.setting
				}
				l.peers, l.values = r.spreads(c, f)
				out = append(out, l)
			}
		}
	}
	return out
}

// spreads returns the contenders of a case, and the figure of those without errors.
func (r *rows) spreads(c cell, f figure) (peers []string, spreads map[string]spread) {
	spreads = map[string]spread{}
	for _, peer := range namesOf(known) {
		var values []float64
		failed := false
		for _, x := range r.of(c.with(peer)) {
			values, failed = append(values, f.of(x)), failed || x.Errors > 0
		}
		if values == nil {
			continue
		}
		peers = append(peers, peer)
		if !failed {
			spreads[peer] = spreadOf(values)
		}
	}
	return peers, spreads
}
