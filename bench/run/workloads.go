package main

import (
	"context"
	"errors"
	"flag"
	"time"
)

// workloadsSuite measures common work beside a warm Kafka, on one node and on three.
type workloadsSuite struct {
	gb           float64
	length, warm time.Duration
	rateText     string
	rates        []int
	topics       int
	// before is the path of the build that takes the place of the other contenders. It may be empty.
	before string
}

// onRequest lists the scenarios that run only if --scenarios names them, which keeps a plain run within an hour.
var onRequest = []string{"disturbance", "replicated-bulk", "replicated-keyed", "replicated-rates", "rolling"}

// Names of the phases that read a topic twice.
const firstPass, secondPass = "first pass", "second pass"

const (
	recordBytes    = 1024
	bulkPartitions = 16
	// pacedRate is the records per second of the latency and failover scenarios.
	pacedRate = 1000
	// connectTime is left out of the latencies of a new client, whose first records wait for its connections.
	connectTime = time.Second
	// warmParts is how many times shorter than a round a pass of the warm-up is.
	warmParts = 4

	keyedProducers  = 50
	keyedConsumers  = 4
	keyedPartitions = 100
	keyedKeys       = 10_000
	keyedRate       = 20_000
)

func (s *workloadsSuite) flags(f *flag.FlagSet, o *options) {
	all, two := namesOf(s.contenders()), []string{ours, rival}
	o.scenarios = []scenario{
		// The latencies come first, because some disks pause after the large deletions of the other scenarios.
		{"keyed", nodesInTurn, all, s.measureKeyed("keyed", 1)},
		{"rates", nodesInTurn, all, s.measureRates("rates", 1)},
		// These two run alone, because the memory of idle brokers would be missing from Kafka's page cache.
		{"bulk", singleNode, all, s.measureBulk("bulk", 1)},
		{"topics", singleNode, two, s.measureTopics},
		{"catch-up", uncachedNodesInTurn, two, s.measureCatchUp},
		{"disturbance", uncachedNodesInTurn, two, s.measureDisturbance},
		{"replicated-keyed", clustersInTurn, two, s.measureKeyed("replicated-keyed", nodeCount)},
		{"replicated-rates", clustersInTurn, two, s.measureRates("replicated-rates", nodeCount)},
		{"replicated-bulk", clustersInTurn, two, s.measureBulk("replicated-bulk", nodeCount)},
		{"pause", warmCluster, two, measurePause},
		{"rolling", warmCluster, two, measureRollingRestart},
		{"kill", warmCluster, two, measureKill},
	}
	f.IntVar(&s.topics, "topics", 1000, "topics of the topics scenario")
	f.IntVar(&o.rounds, "rounds", 3, "rounds of each scenario")
	f.Float64Var(&s.gb, "gb", 4, "GB of record values in a round of the bulk, topics, catch-up and disturbance scenarios")
	f.DurationVar(&s.length, "length", 20*time.Second, "measured time of a round of the other scenarios")
	f.DurationVar(&s.warm, "warm", 3*time.Minute, "time limit of the warm-up of one broker in one scenario")
	f.StringVar(&s.rateText, "rates", "1000,5000,20000", "records per second of the rates scenario, comma-separated")
	f.StringVar(&s.before, "before", "", "compare with this build of Millrace instead of the other --peers")
}

func (s *workloadsSuite) check(o *options, quick bool) (err error) {
	if quick {
		s.gb, s.length, s.warm, s.topics = 0.02, time.Second/2, 0, warmTopics
	}
	if s.gb <= 0 || s.length <= 0 || s.topics <= 0 {
		return errors.New("--gb, --length and --topics must be positive")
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

func (s *workloadsSuite) contenders() []contender {
	return the(ours, rival, oursPwritev2, rivalFlushed)
}

// steadyRounds warms each peer up for the first trial, and then measures the peers in turn in each trial.
func (s *workloadsSuite) steadyRounds(ctx context.Context, b *bench, trials ...trial) error {
	var rising []string
	for _, p := range b.peers {
		steady, err := b.warmUntilSteady(ctx, s.warm, p, trials[0])
		if err != nil {
			return err
		}
		if !steady {
			rising = append(rising, p.name)
		}
	}
	for _, t := range trials {
		t.rising = rising
		if err := b.rounds(ctx, b.o.rounds, b.peers, t); err != nil {
			return err
		}
	}
	return nil
}

// produceAndRead returns the phases that fill a topic and read it once for each of the passes.
func produceAndRead(gb float64, replicas int, passes ...string) []phase {
	w := work{partitions: bulkPartitions, size: recordBytes, records: recordsOf(gb, recordBytes), replicas: replicas, maxTime: shortTime}
	phases := phasesOf(w, "produce")
	w.mode = "consume"
	for _, pass := range passes {
		phases = append(phases, phase{name: pass, work: w})
	}
	return phases
}

func (s *workloadsSuite) measureBulk(scenario string, replicas int) func(context.Context, *nodes) error {
	return func(ctx context.Context, n *nodes) error {
		return s.steadyRounds(ctx, n.bench, trial{
			scenario: scenario,
			warm:     produceAndRead(n.o.warmGB, replicas, firstPass),
			phases:   produceAndRead(s.gb, replicas, firstPass, secondPass),
		})
	}
}

// pacedPhases returns a phase of w at the given rate, whose end-to-end latencies are measured for length after w.warmUp.
func pacedPhases(w work, rate float64, length time.Duration) []phase {
	w.size, w.rate, w.records = recordBytes, rate, int64(rate*(w.warmUp+length).Seconds())
	w.cut = true // a backlog is a result, not a failure
	return phasesOf(w, "e2e")
}

// measureKeyed leaves out the beginning of a round. On a small machine, the batches of new producers take seconds to
// grow to the size at which the nodes keep up.
func (s *workloadsSuite) measureKeyed(scenario string, replicas int) func(context.Context, *nodes) error {
	return func(ctx context.Context, n *nodes) error {
		w := work{
			replicas: replicas, partitions: keyedPartitions, keys: keyedKeys,
			producers: keyedProducers, consumers: keyedConsumers, warmUp: s.length / warmParts,
		}
		warm, phases := pacedPhases(w, keyedRate, s.length/warmParts), pacedPhases(w, keyedRate, s.length)
		return s.steadyRounds(ctx, n.bench, trial{scenario: scenario, warm: warm, phases: phases})
	}
}

// measureRates measures the end-to-end latency of one partition at each of the rates.
func (s *workloadsSuite) measureRates(scenario string, replicas int) func(context.Context, *nodes) error {
	return func(ctx context.Context, n *nodes) error {
		// A JVM compiles code after a number of calls, so a higher rate warms it sooner. Every node leads a partition.
		warm := pacedPhases(work{replicas: replicas, partitions: replicas, keys: keyedKeys, warmUp: connectTime}, 5*pacedRate, s.length/warmParts)
		var trials []trial
		for _, rate := range s.rates {
			phases := pacedPhases(work{replicas: replicas, warmUp: connectTime}, float64(rate), s.length)
			trials = append(trials, trial{scenario: scenario, setting: withCommas(rate) + " records/s", warm: warm, phases: phases})
		}
		return s.steadyRounds(ctx, n.bench, trials...)
	}
}

// measureTopics warms up with requests of the same shape to fewer topics, which take less time to create and delete.
func (s *workloadsSuite) measureTopics(ctx context.Context, n *nodes) error {
	load := topicsSuite{gb: s.gb, recordBytes: recordBytes, limit: time.Minute}
	warm := load
	warm.gb /= warmParts
	return s.steadyRounds(ctx, n.bench, trial{
		scenario: "topics", setting: topicsText(s.topics), warm: warm.phases(warmTopics)[:1], phases: load.phases(s.topics),
	})
}
