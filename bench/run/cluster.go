package main

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"time"
)

// clusterSuite measures three nodes with replication factor 3, acks=all and min.insync.replicas=2.
type clusterSuite struct {
	scenarioRunner
	limits []limit // measured so far
	// before is the path of the build that takes Kafka's place, if any.
	before string

	produceGB  float64
	producers  int
	latency    time.Duration
	moveGB     float64
	linkGB     float64
	balanceGB  float64
	cliGB      float64
	partitions int
	idle       time.Duration
}

// allScenarios are ordered so that those that restart nodes come after those that need warm ones.
func (s *clusterSuite) allScenarios() []clusterScenario {
	return []clusterScenario{
		{"produce", warmCluster, []string{ours, rival}, s.measureProduce},
		{"latency", warmCluster, []string{ours, rival}, s.measureLatency},
		{"cli", warmCluster, []string{ours}, s.measureCLI},
		{"move", warmCluster, []string{ours, rival}, s.measureMove},
		{"balance", warmCluster, []string{ours}, s.measureBalance},
		{"pause", warmCluster, []string{ours, rival}, s.measurePause},
		{"rolling", warmCluster, []string{ours, rival}, s.measureRollingRestart},
		{"kill", warmCluster, []string{ours, rival}, s.measureKill},
		{"link", limitedCluster, []string{ours, oursPlain}, s.measureLink},
		{"partitions", emptyCluster, []string{ours, rival}, s.measurePartitions},
		{"planner", noCluster, []string{ours}, s.measurePlanner},
	}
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
	s.declare(f, s.allScenarios())
	f.IntVar(&o.rounds, "rounds", 3, "rounds of each produce, latency and failover case; a slow failover gets fewer")
	f.StringVar(&s.before, "before", "", "compare with this build of Millrace instead of Kafka; each round of each build gets a new cluster")
	f.Float64Var(&s.produceGB, "produce-gb", 1, "GB of record values in one produce round")
	f.IntVar(&s.producers, "producers", 1, "producers in the produce scenario")
	f.DurationVar(&s.latency, "latency", 8*time.Second, "length of one latency round")
	f.Float64Var(&s.moveGB, "move-gb", 2, "GB of record values to move between nodes")
	f.Float64Var(&s.linkGB, "link-gb", 0.4, "GB of log lines to replicate over the limited links")
	f.Float64Var(&s.cliGB, "cli-gb", 1, "GB of lines that the millrace command and kcat produce and consume")
	f.Float64Var(&s.balanceGB, "balance-gb", 0.5, "GB of record values in the balance scenario")
	f.IntVar(&s.partitions, "partitions", 10_000, "partitions in the partitions scenario, a multiple of 100")
	f.DurationVar(&s.idle, "idle", 10*time.Second, "how long the nodes of the partitions scenario settle, and how long they are then observed")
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
	if s.before != "" {
		return s.selectBuildScenarios()
	}
	return s.selectScenarios()
}

func (s *clusterSuite) measure(ctx context.Context, b *bench) error {
	if s.before != "" {
		return s.measureBuilds(ctx, b)
	}
	var contenders []contender
	for _, c := range b.o.peers {
		contenders = append(contenders, c)
		if c.name == ours { // the link scenario compares Millrace with itself
			plain := the(oursPlain)[0]
			plain.sets = slices.Concat(b.o.sets[ours], plain.sets)
			contenders = append(contenders, plain)
		}
	}
	return s.measureAll(ctx, b, contenders)
}

// replicated returns work on three replicas whose records are read back afterwards.
func replicated(mode string, partitions int, records int64) work {
	return work{mode: mode, partitions: partitions, records: records, size: clusterRecordBytes, replicas: nodeCount, verify: true, maxTime: scenarioTime}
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
		if n.name == ours && s.before == "" {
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
