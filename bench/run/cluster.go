package main

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"
)

// clusterSuite measures three nodes with replication factor 3, acks=all and min.insync.replicas=2.
type clusterSuite struct {
	scenarioText string
	scenarios    []clusterScenario
	limits       []limit // measured so far

	produceGB  float64
	producers  int
	latency    time.Duration
	moveGB     float64
	linkGB     float64
	balanceGB  float64
	cliGB      float64
	partitions int
	idle       time.Duration
	profile    time.Duration
}

// clusterScenario measures one or more lines of the table.
type clusterScenario struct {
	name    string
	setup   setup
	peers   []string
	measure func(*clusterSuite, context.Context, *nodes) error
}

// setup is the kind of cluster that a scenario needs. Consecutive scenarios with the same setup share a cluster.
type setup int

const (
	warmCluster    setup = iota // has carried load, so that the JVM has compiled its hot code
	limitedCluster              // replicates through limited links
	emptyCluster                // has done nothing, so that its memory use does not depend on earlier scenarios
	noCluster
)

// clusterScenarios are ordered so that those that restart nodes come after those that need warm ones.
var clusterScenarios = []clusterScenario{
	{"produce", warmCluster, []string{ours, rival}, (*clusterSuite).measureProduce},
	{"latency", warmCluster, []string{ours, rival}, (*clusterSuite).measureLatency},
	{"cli", warmCluster, []string{ours}, (*clusterSuite).measureCLI},
	{"move", warmCluster, []string{ours, rival}, (*clusterSuite).measureMove},
	{"balance", warmCluster, []string{ours}, (*clusterSuite).measureBalance},
	{"pause", warmCluster, []string{ours, rival}, (*clusterSuite).measurePause},
	{"rolling", warmCluster, []string{ours, rival}, (*clusterSuite).measureRollingRestart},
	{"kill", warmCluster, []string{ours, rival}, (*clusterSuite).measureKill},
	{"link", limitedCluster, []string{ours, oursPlain}, (*clusterSuite).measureLink},
	{"partitions", emptyCluster, []string{ours, rival}, (*clusterSuite).measurePartitions},
	{"planner", noCluster, []string{ours}, (*clusterSuite).measurePlanner},
}

const (
	clusterRecordBytes = 1024
	// pacedRate is the records per second of the latency and failover scenarios.
	pacedRate = 1000
	// scenarioTime bounds one scenario of one contender.
	scenarioTime = 7 * time.Minute
	// unreplicated is the setting of the produce case with replication factor 1.
	unreplicated = "RF 1"
)

var producePartitions = []int{1, 16}

func (s *clusterSuite) flags(f *flag.FlagSet, o *options) {
	var names []string
	for _, sc := range clusterScenarios {
		names = append(names, sc.name)
	}
	f.StringVar(&s.scenarioText, "scenarios", strings.Join(names, ","), "comma-separated scenarios to run")
	f.IntVar(&o.rounds, "rounds", 3, "rounds of each produce, latency and failover case; a slow failover gets fewer")
	f.Float64Var(&s.produceGB, "produce-gb", 1, "GB of record values in one produce round")
	f.IntVar(&s.producers, "producers", 1, "producers in the produce scenario")
	f.DurationVar(&s.latency, "latency", 8*time.Second, "length of one latency round")
	f.Float64Var(&s.moveGB, "move-gb", 2, "GB of record values to move between nodes")
	f.Float64Var(&s.linkGB, "link-gb", 0.4, "GB of log lines to replicate over the limited links")
	f.Float64Var(&s.cliGB, "cli-gb", 1, "GB of lines that the millrace command and kcat produce and consume")
	f.Float64Var(&s.balanceGB, "balance-gb", 0.5, "GB of record values in the balance scenario")
	f.IntVar(&s.partitions, "partitions", 10_000, "partitions in the partitions scenario, a multiple of 100")
	f.DurationVar(&s.idle, "idle", 10*time.Second, "how long the nodes of the partitions scenario settle, and how long they are then observed")
	f.DurationVar(&s.profile, "profile", 0, "save a CPU profile of this length of each Millrace node, from the start of each case, in --results")
}

func (s *clusterSuite) check(o *options, quick bool) error {
	if quick {
		s.produceGB, s.latency, s.linkGB, s.partitions, s.idle = 0.02, time.Second, 0.02, 200, time.Second
		o.warmGB, s.cliGB = 0.005, 0.02
		s.moveGB, s.balanceGB = 0.05, 0.02
	}
	if s.partitions < partitionsPerTopic || s.partitions%partitionsPerTopic != 0 {
		return fmt.Errorf("--partitions must be a multiple of %d", partitionsPerTopic)
	}
	names := strings.Split(s.scenarioText, ",")
	for _, name := range names {
		if !slices.ContainsFunc(clusterScenarios, func(sc clusterScenario) bool { return sc.name == name }) {
			return fmt.Errorf("--scenarios: unknown scenario %q", name)
		}
	}
	s.scenarios = slices.DeleteFunc(slices.Clone(clusterScenarios), func(sc clusterScenario) bool { return !slices.Contains(names, sc.name) })
	return nil
}

func (s *clusterSuite) contenders() []contender {
	cs := the(ours, rival)
	for i := range cs {
		cs[i].clustered = true
	}
	return cs
}

// measure runs all scenarios, even if some fail.
func (s *clusterSuite) measure(ctx context.Context, b *bench) error {
	for _, c := range b.o.peers {
		s.measureContender(ctx, b, c)
		if c.name == ours { // the link scenario compares Millrace with itself
			plain := the(oursPlain)[0]
			plain.sets = slices.Concat(b.o.sets[ours], plain.sets)
			s.measureContender(ctx, b, plain)
		}
	}
	if n := len(b.rows.notes); n > 0 {
		return fmt.Errorf("failed scenarios: %d", n)
	}
	return ctx.Err()
}

// measureContender runs a contender's scenarios. After a failure it continues on a new cluster.
func (s *clusterSuite) measureContender(ctx context.Context, b *bench, c contender) {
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

func (s *clusterSuite) runScenario(ctx context.Context, n *nodes, c contender, sc clusterScenario) error {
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
	return sc.measure(s, ctx, n)
}

// replicated returns work on three replicas whose records are read back afterwards.
func replicated(mode string, partitions int, records int64) work {
	return work{mode: mode, partitions: partitions, records: records, size: clusterRecordBytes, replicas: nodeCount, verify: true, maxTime: scenarioTime}
}

// measureCase runs the rounds of one case.
func (s *clusterSuite) measureCase(ctx context.Context, n *nodes, rounds int, scenario, setting string, w work) error {
	defer n.profile(ctx, s.profile, scenario, caseText(w.partitions, ""), setting)()
	return n.b.rounds(ctx, rounds, []*peer{n.peer}, trial{scenario: scenario, setting: setting, phases: []phase{{name: w.mode, work: w}}})
}

func (s *clusterSuite) measureProduce(ctx context.Context, n *nodes) error {
	for _, partitions := range producePartitions {
		w := replicated("produce", partitions, recordsOf(n.b.o.warmGB, clusterRecordBytes))
		w.producers = s.producers
		if err := n.warmUp(ctx, w); err != nil {
			return err
		}
		w.records = recordsOf(s.produceGB, clusterRecordBytes)
		if err := s.measureCase(ctx, n, n.b.o.rounds, "produce", "", w); err != nil {
			return err
		}
		if n.name == ours {
			w.replicas = 1
			if err := s.measureCase(ctx, n, n.b.o.rounds, "produce", unreplicated, w); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *clusterSuite) measureLatency(ctx context.Context, n *nodes) error {
	w := replicated("e2e", 1, int64(pacedRate*s.latency.Seconds()))
	w.rate = pacedRate
	// The JVM compiles code after a number of calls, so a higher rate warms it sooner. Three partitions make every node
	// a leader.
	warm := w
	warm.partitions, warm.keys, warm.rate, warm.records = nodeCount, 1000, 5*w.rate, 5*w.records
	if err := n.warmUp(ctx, warm); err != nil {
		return err
	}
	return s.measureCase(ctx, n, n.b.o.rounds, "latency", "", w)
}

// measureLink has a single round, which includes the time that "auto" takes to begin compressing.
func (s *clusterSuite) measureLink(ctx context.Context, n *nodes) error {
	w := replicated("produce", 1, recordsOf(s.linkGB, clusterRecordBytes))
	w.payload = "logs"
	return s.measureCase(ctx, n, 1, "link", "", w)
}
