package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"time"
)

// workloadsSuite measures common work beside a warm Kafka, on one node and on three.
type workloadsSuite struct {
	gb           float64
	length, warm time.Duration
	rateText     string
	rates        []int
	// before is the path of the build that takes Kafka's place, and plot that of the image to write. Both may be empty.
	before, plot string
}

// Names of the scenarios that the plot shows.
const (
	singleBulk, replicatedBulk       = "bulk", "replicated-bulk"
	singleLatency, replicatedLatency = "latency", "replicated-latency"
)

const singleKeyed, replicatedKeyed = "keyed", "replicated-keyed"

// Names of the phases that read a topic twice.
const firstPass, secondPass = "first pass", "second pass"

const (
	recordBytes    = 1024
	bulkPartitions = 16
	// pacedRate is the records per second of the latency and failover scenarios.
	pacedRate = 1000
	// connectTime is left out of the latencies of a new client, whose first records wait for its connections.
	connectTime = time.Second

	keyedProducers  = 50
	keyedConsumers  = 4
	keyedPartitions = 100
	keyedKeys       = 10_000
	keyedRate       = 20_000
)

func (s *workloadsSuite) flags(f *flag.FlagSet, o *options) {
	o.scenarios = []scenario{
		{name: singleBulk, setup: nodesInTurn, measure: s.measureBulk(singleBulk, 1)},
		{name: singleLatency, setup: nodesInTurn, measure: s.measureLatency(singleLatency, 1)},
		{name: "rates", setup: nodesInTurn, measure: s.measureRates},
		{name: singleKeyed, setup: nodesInTurn, measure: s.measureKeyed(singleKeyed, 1)},
		{name: "catch-up", setup: uncachedNodesInTurn, measure: s.measureCatchUp},
		{name: "disturbance", setup: uncachedNodesInTurn, measure: s.measureDisturbance},
		{name: replicatedBulk, setup: clustersInTurn, measure: s.measureBulk(replicatedBulk, nodeCount)},
		{name: replicatedLatency, setup: clustersInTurn, measure: s.measureLatency(replicatedLatency, nodeCount)},
		{name: replicatedKeyed, setup: clustersInTurn, measure: s.measureKeyed(replicatedKeyed, nodeCount)},
	}
	f.IntVar(&o.rounds, "rounds", 5, "rounds of each scenario")
	f.Float64Var(&s.gb, "gb", 1, "GB of record values in a round of the bulk, catch-up and disturbance scenarios")
	f.DurationVar(&s.length, "length", 5*time.Second, "measured time of a round of the other scenarios")
	f.DurationVar(&s.warm, "warm", 2*time.Minute, "time after which a scenario begins no further warm-up, even if Kafka is still getting faster")
	f.StringVar(&s.rateText, "rates", "1000,5000,20000", "records per second of the rates scenario, comma-separated")
	f.StringVar(&s.before, "before", "", "compare with this build of Millrace instead of the other --peers")
	f.StringVar(&s.plot, "plot", "", "draw the bulk and latency scenarios of one node and of three into this SVG file")
	f.StringVar(&o.from, "from", "", "take the raw rows in these comma-separated files instead of measuring")
}

func (s *workloadsSuite) check(o *options, quick bool) (err error) {
	if quick {
		s.gb, s.length, s.warm = 0.02, time.Second, 0
	}
	if s.gb <= 0 || s.length <= 0 {
		return errors.New("--gb and --length must be positive")
	}
	if s.before != "" {
		before, err := earlierBuild(s.before)
		if err != nil {
			return err
		}
		o.peers = append(the(ours), before)
	}
	s.rates, err = parseInts("rates", s.rateText)
	return err
}

// contenders lengthens Kafka's queue of new connections, which by default is shorter than the number of keyed clients.
func (s *workloadsSuite) contenders() []contender {
	kafkas := append(the(rival), optional(the(rivalFlushed))...)
	for i, c := range kafkas {
		kafkas[i].sets = slices.Concat(c.sets, []string{"socket.listen.backlog.size=1024"})
	}
	return append(the(ours), kafkas...)
}

// steadyRounds warms the peers up with t.warm until Kafka is steady, and then measures them in turn.
func (s *workloadsSuite) steadyRounds(ctx context.Context, b *bench, peers []*peer, t trial) (err error) {
	if t.rising, err = b.warmUntilSteady(ctx, s.warm, peers, t); err != nil {
		return err
	}
	return b.rounds(ctx, b.o.rounds, peers, t)
}

// produceAndRead returns the phases that fill a topic and read it once for each of the passes.
func produceAndRead(gb float64, replicas int, passes ...string) []phase {
	w := work{partitions: bulkPartitions, size: recordBytes, records: recordsOf(gb, recordBytes), replicas: replicas}
	phases := phasesOf(w, "produce")
	w.mode = "consume"
	for _, pass := range passes {
		phases = append(phases, phase{name: pass, work: w})
	}
	return phases
}

func (s *workloadsSuite) measureBulk(scenario string, replicas int) func(context.Context, *nodes) error {
	return func(ctx context.Context, n *nodes) error {
		return s.steadyRounds(ctx, n.bench, n.peers, trial{
			scenario: scenario,
			warm:     produceAndRead(n.o.warmGB, replicas, firstPass),
			phases:   produceAndRead(s.gb, replicas, firstPass, secondPass),
		})
	}
}

// pacedPhases returns a phase of w at the given rate, whose latencies are measured after w.warmUp.
func (s *workloadsSuite) pacedPhases(mode string, w work, rate float64) []phase {
	w.size, w.rate, w.records = recordBytes, rate, int64(rate*(w.warmUp+s.length).Seconds())
	return phasesOf(w, mode)
}

func (s *workloadsSuite) measureLatency(scenario string, replicas int) func(context.Context, *nodes) error {
	return func(ctx context.Context, n *nodes) error {
		return s.steadyRounds(ctx, n.bench, n.peers, trial{
			scenario: scenario, bareWrite: replicas == 1,
			// A JVM compiles code after a number of calls, so a higher rate warms it sooner. Every node leads a partition.
			warm:   s.pacedPhases("e2e", work{replicas: replicas, partitions: replicas, keys: keyedKeys, warmUp: connectTime}, 5*pacedRate),
			phases: s.pacedPhases("e2e", work{replicas: replicas, warmUp: connectTime}, pacedRate),
		})
	}
}

// measureKeyed leaves out the first half of a round. On a small machine, the batches of new producers take seconds to
// grow to the size at which the nodes keep up.
func (s *workloadsSuite) measureKeyed(scenario string, replicas int) func(context.Context, *nodes) error {
	return func(ctx context.Context, n *nodes) error {
		w := work{
			replicas: replicas, partitions: keyedPartitions, keys: keyedKeys,
			producers: keyedProducers, consumers: keyedConsumers, warmUp: s.length,
		}
		phases := s.pacedPhases("e2e", w, keyedRate)
		return s.steadyRounds(ctx, n.bench, n.peers, trial{scenario: scenario, warm: phases, phases: phases})
	}
}

// measureRates measures the end-to-end latency of one partition at each of the rates.
func (s *workloadsSuite) measureRates(ctx context.Context, n *nodes) error {
	for _, rate := range s.rates {
		phases := s.pacedPhases("e2e", work{warmUp: connectTime}, float64(rate))
		t := trial{scenario: "rates", setting: rateText(rate), warm: phases, phases: phases}
		if err := s.steadyRounds(ctx, n.bench, n.peers, t); err != nil {
			return err
		}
	}
	return nil
}

func rateText(rate int) string { return withCommas(rate) + " records/s" }

func (s *workloadsSuite) print(w io.Writer, r *rows) {
	fmt.Fprint(w, "acks=all, 1 KiB records; three nodes have RF 3 and min.insync.replicas=2. Millrace flushes on every replica, and Kafka does not.\n\n")
	if rising := r.stillRising(); rising != nil {
		fmt.Fprintf(w, "WARNING: Kafka was still getting faster when the warm-up of %v reached its time limit\n\n", rising)
	}
}

// stillRising returns the scenarios whose warm-up was too short.
func (r *rows) stillRising() (scenarios []string) {
	for _, x := range r.all {
		if x.Rising && !slices.Contains(scenarios, x.Scenario) {
			scenarios = append(scenarios, x.Scenario)
		}
	}
	return scenarios
}

// tables has the targets beside Kafka, and the same figures without goals beside each other contender that has rows.
func (s *workloadsSuite) tables(r *rows) (out []table) {
	if s.before == "" {
		out = append(out, table{beside: rival, targets: s.targets()})
	}
	for _, peer := range []string{rivalFlushed, oursBefore} {
		if !slices.ContainsFunc(r.all, func(x row) bool { return x.Peer == peer }) {
			continue
		}
		figures := s.targets()
		for i := range figures {
			figures[i].goal = shown
		}
		out = append(out, table{beside: peer, targets: figures})
	}
	return out
}

func (s *workloadsSuite) targets() []target {
	var out []target
	for _, on := range []struct{ scenario, name string }{{singleBulk, "one replica"}, {replicatedBulk, "three replicas"}} {
		c, name := cellOf(on.scenario, "produce", bulkPartitions), "produce, "+on.name
		out = append(out, target{name + ", MB/s", c, throughput, shown}, target{name + ", CPU s/GB", c, cpuCost, shown})
		for _, c.phase = range []string{firstPass, secondPass} {
			name = "consume, " + c.phase + ", " + on.name
			out = append(out, target{name + ", MB/s", c, throughput, atLeast(1, rival)}, target{name + ", CPU s/GB", c, cpuCost, atMost(1, rival)})
		}
	}
	one, three := cellOf(singleLatency, "e2e", 1), cellOf(replicatedLatency, "e2e", 1)
	tail := figure{of: func(x row) float64 { return x.E2EMs["p99"] / x.E2EMs["p50"] }, places: 1}
	out = append(out, []target{
		{"end-to-end p50, one node, ms", one, endToEnd("p50"), nearBareWrite},
		{"end-to-end p99, one node, ms", one, endToEnd("p99"), shown},
		{"end-to-end p50, three nodes, ms", three, endToEnd("p50"), shown},
		{"end-to-end p99, three nodes, ms", three, endToEnd("p99"), shown},
		{"end-to-end p99 / p50, three nodes", three, tail, atMost(3, fixedBound)},
	}...)
	for _, rate := range s.rates {
		c := cellOf("rates", "e2e", 1).in(rateText(rate))
		for _, q := range []string{"p50", "p99", "p99.9"} {
			out = append(out, target{"end-to-end " + q + " at " + c.setting + ", ms", c, endToEnd(q), shown})
		}
	}
	return slices.Concat(out, keyedTargets(singleKeyed, "one node"), keyedTargets(replicatedKeyed, "three nodes"), catchUpTargets())
}

func keyedTargets(scenario, where string) []target {
	c, name := cellOf(scenario, "e2e", keyedPartitions), fmt.Sprintf("%d producers with keys, %s, ", keyedProducers, where)
	cores := figure{of: func(x row) float64 { return (x.BrokerCPUS + x.ClientCPUS) / x.Seconds }, places: 1}
	return []target{
		{name + "records/s", c, recordRate, shown},
		{name + "produce p99, ms", c, publishP99, atMost(0.5, rival)},
		{name + "end-to-end p50, ms", c, endToEnd("p50"), shown},
		{name + "end-to-end p99, ms", c, endToEnd("p99"), shown},
		{name + "CPU s/GB", c, cpuCost, atMost(1.0/3, rival)},
		{name + "cores used with the client", c, cores, shown},
	}
}
