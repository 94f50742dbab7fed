package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"time"

	"millrace/bench/load/result"
)

// queuesSuite measures delayed delivery, priority and filters on one node, and their cost to topics without them.
type queuesSuite struct {
	scenarioRunner
	messages, waiting, manyWaiting, scanned int64
	// sending limits the sending of a round of the delay scenario. window is the measured time of the lateness scenario.
	sending, window time.Duration
	// limit bounds each phase.
	limit time.Duration
	// warmRounds is the number of rounds before the first that counts.
	warmRounds int
	gb         float64
	before     string
}

const (
	// queuePartitions is RocketMQ's default number of queues in a topic. Each has a consumer.
	queuePartitions = 4
	priorityWorkers = 4
	// settleTime lets a broker index the delayed messages that it has accepted, before any of the measured ones is due.
	settleTime = 2 * time.Second
	// rocketScanDivisor shortens the topic that RocketMQ filters, because it is slow to fill.
	rocketScanDivisor = 2
	// jvmWarmFactor lengthens the warm-up of RocketMQ, whose JVM compiles for half a minute on a small machine.
	jvmWarmFactor       = 4
	ordinaryRecordBytes = 1024
)

var ordinaryPartitions = []int{1, 16}

// rocketQueueSettings turn on SQL filters, and let a pull scan 100,000 messages instead of 800 and return 1,024 instead of 32.
var rocketQueueSettings = []string{
	"enablePropertyFilter=true", "maxFilterMessageSize=2000000", "maxTransferCountOnMessageInMemory=1024", "maxTransferBytesOnMessageInMemory=1048576",
}

func (s *queuesSuite) flags(f *flag.FlagSet, o *options) {
	s.declare(f, []clusterScenario{
		{"delay", singleNode, []string{ours, rocketmq}, s.measureDelay},
		{"filter", singleNode, []string{ours, rocketmq}, s.measureFilter},
		{"priority", singleNode, []string{ours, rabbit}, s.measurePriority},
		// RocketMQ goes on releasing this backlog, so it is the last scenario on its node.
		{"lateness", singleNode, []string{ours, rocketmq}, s.measureLateness},
		{"memory", emptyNode, []string{ours}, s.measureMemory},
		{"ordinary", noCluster, []string{ours}, s.measureOrdinary},
	})
	s.warmRounds = 1
	f.DurationVar(&s.limit, "limit", 4*time.Minute, "time limit of a round, including the sending of its backlog")
	f.IntVar(&o.rounds, "rounds", 3, "rounds of the delay, filter and priority scenarios; the ordinary scenario has twice as many")
	f.Int64Var(&s.messages, "messages", 1_000_000, fmt.Sprintf("messages in a round of the delay and priority scenarios; RabbitMQ gets 1/%d of them", rabbitBacklogDivisor))
	f.DurationVar(&s.sending, "sending", 6*time.Second, "time after which a round of the delay scenario sends no more messages")
	f.Int64Var(&s.scanned, "scanned", 4_000_000, fmt.Sprintf("records in the filter scenario; RocketMQ gets 1/%d of them", rocketScanDivisor))
	f.Int64Var(&s.waiting, "waiting", 1_000_000, "waiting messages in the lateness scenario")
	f.DurationVar(&s.window, "window", 20*time.Second, "measured time of the lateness scenario")
	f.Int64Var(&s.manyWaiting, "many-waiting", 10_000_000, "waiting messages in the memory scenario")
	f.Float64Var(&s.gb, "gb", 1, "GB of record values in a round of the ordinary scenario")
	f.StringVar(&s.before, "before", "bin/millrace-old", "the build of Millrace that the ordinary scenario compares with")
}

func (s *queuesSuite) check(_ *options, quick bool) error {
	if quick {
		s.messages, s.scanned, s.waiting, s.manyWaiting, s.gb = 100_000, 200_000, 10_000, 200_000, 0.05
		s.sending, s.window, s.limit, s.warmRounds = 2*time.Second, 2*time.Second, time.Minute, 0
	}
	if min(s.messages, s.scanned, s.waiting, s.manyWaiting) < 1000 || min(s.sending, s.window) < time.Second || s.gb <= 0 {
		return errors.New("--messages, --scanned, --waiting and --many-waiting must be at least 1000, --sending and --window at least 1s, and --gb positive")
	}
	return s.selectScenarios()
}

func (s *queuesSuite) contenders() []contender {
	cs := the(ours, rocketmq, rabbit)
	cs[0].sets, cs[1].sets = slices.Concat(cs[0].sets, quickHeartbeats), rocketQueueSettings
	for i := range cs {
		cs[i].clustered, cs[i].renewed = true, false
	}
	return cs
}

func (s *queuesSuite) measure(ctx context.Context, b *bench) error {
	return s.measureAll(ctx, b, b.o.peers)
}

// work returns a load on a topic with the given queue features.
func (s *queuesSuite) work(n *nodes, mode, features string, records int64) work {
	w := work{mode: mode, size: shareMessageBytes, records: records, consumers: queuePartitions, maxTime: s.limit}
	if n.client != rabbitClient {
		w.partitions, w.batchBytes, w.fetchWait, w.features = queuePartitions, shareBatchBytes, shareFetchWait, features
	}
	return w
}

// repeat runs the warm-up and the rounds of a scenario. The rows keep the names that the load client gives its phases.
func (s *queuesSuite) repeat(ctx context.Context, n *nodes, scenario string, w work) error {
	defer n.profile(ctx, s.profile, scenario)()
	warm, runs, results := s.warmRounds, s.warmRounds+n.b.o.rounds, map[string]int{}
	if n.client == rocketClient {
		// All rounds share a process, so that the warm-up also warms the client's JVM.
		warm *= jvmWarmFactor
		w.rounds, runs = warm+n.b.o.rounds, 1
	}
	t := trial{scenario: scenario, phases: []phase{{work: w}}}
	for range runs {
		err := n.b.measure(ctx, n.peer, t, func(_ phase, x result.Phase) error {
			results[x.Phase]++
			round := results[x.Phase] - warm
			if round < 1 && x.Errors == 0 {
				return nil
			}
			return n.b.keep(t, n.peer, round)(phase{name: x.Phase}, x)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *queuesSuite) measureDelay(ctx context.Context, n *nodes) error {
	w := s.work(n, "delay", "delay", s.messages)
	w.length, w.warmUp = s.sending, settleTime
	return s.repeat(ctx, n, "delay", w)
}

func (s *queuesSuite) measureFilter(ctx context.Context, n *nodes) error {
	w := s.work(n, "filter", "", s.scanned)
	if n.client == rocketClient {
		w.records /= rocketScanDivisor
	}
	w.records -= w.records % 100
	return s.repeat(ctx, n, "filter", w)
}

func (s *queuesSuite) measurePriority(ctx context.Context, n *nodes) error {
	w := s.work(n, "priority", "priority", s.messages)
	w.partitions, w.consumers = 0, priorityWorkers
	if n.client == rabbitClient {
		w.records /= rabbitBacklogDivisor
	}
	return s.repeat(ctx, n, "priority", w)
}

// backlog returns a load in which one message is due in each millisecond, and at least the given number wait until its end.
func (s *queuesSuite) backlog(n *nodes, waiting int64, window time.Duration) work {
	w := s.work(n, "lateness", "delay", waiting+s.limit.Milliseconds())
	w.length, w.warmUp = window, 2*settleTime
	return w
}

func (s *queuesSuite) measureLateness(ctx context.Context, n *nodes) error {
	return s.measureCase(ctx, n, 1, "lateness", "", s.backlog(n, s.waiting, s.window))
}

// measureMemory measures the RSS of a new node before and with the backlog, and that of another with as many ordinary
// records. The messages that become due are a sample of the whole backlog, and so show that the node knows all of it.
func (s *queuesSuite) measureMemory(ctx context.Context, n *nodes) error {
	idle, err := n.usage()
	if err != nil {
		return err
	}
	if err := n.b.rows.add(row{Scenario: "memory", Peer: n.name, Round: 1, Time: time.Now(), Phase: result.Phase{Phase: "idle", BrokerRSSMiB: idle.RSSMiB}}); err != nil {
		return err
	}
	w := s.backlog(n, s.manyWaiting, s.window/4)
	if err := s.measureCase(ctx, n, 1, "memory", "", w); err != nil {
		return err
	}
	if err := n.b.o.restart(ctx, n.peer); err != nil {
		return err
	}
	return s.measureCase(ctx, n, 1, "memory", "", s.work(n, "produce", "", w.records))
}

// measureOrdinary runs the short scenario of the overview on this build and on the earlier one, in turn.
func (s *queuesSuite) measureOrdinary(ctx context.Context, n *nodes) error {
	before, err := earlierBuild(s.before)
	if err != nil {
		return err
	}
	b, peers := n.b, map[string]*peer{}
	for i, c := range append(the(ours), before) {
		p, err := b.o.startPeer(ctx, i, c)
		if p != nil {
			defer (&nodes{peer: p}).discard()
		}
		if err != nil {
			return err
		}
		peers[c.name] = p
	}
	for _, partitions := range ordinaryPartitions {
		t := trial{scenario: "ordinary"}
		for _, mode := range []string{"produce", "consume"} {
			w := work{mode: mode, partitions: partitions, size: ordinaryRecordBytes, records: recordsOf(s.gb, ordinaryRecordBytes), maxTime: s.limit}
			t.phases = append(t.phases, phase{name: mode, work: w})
		}
		if err := b.warmUp(ctx, []*peer{peers[ours], peers[oursBefore]}, t.phases...); err != nil {
			return err
		}
		err := alternate(2*b.o.rounds, ours, oursBefore, func(round int, name string) error {
			return b.measure(ctx, peers[name], t, b.keep(t, peers[name], round))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// peerTable is the part of the report that has one contender beside Millrace.
type peerTable struct {
	peer        string
	comparisons []comparison
}

func (s *queuesSuite) tables(r *rows) []peerTable {
	of := func(scenario, phase string) cell {
		return cell{scenario: scenario, phase: phase, partitions: queuePartitions}
	}
	perS, early := func(x row) float64 { return x.RecordsPerS }, func(x row) float64 { return float64(x.Early) }
	idle, stored := cell{scenario: "memory", phase: "idle", peer: ours}, of("memory", "produce").with(ours)
	moreMB := func(mib func(row) float64, than cell) func(row) float64 {
		base, _ := r.spread(than, rssMiB)
		return func(x row) float64 { return (mib(x) - base.median) * (1 << 20) / 1e6 }
	}
	late, many := of("lateness", "lateness"), of("memory", "lateness")
	waiting, manyWaiting := withCommas(int(s.waiting))+" waiting, ", withCommas(int(s.manyWaiting))+" waiting, "
	filter := func(name, phase string) comparison {
		return comparison{name: "1 % filter, " + name + ", records scanned/s", cell: of("filter", phase), figure: perS, atLeast: true, factor: 3, than: rocketmq}
	}
	var ordinary []comparison
	for _, partitions := range ordinaryPartitions {
		for _, verb := range []string{"produce", "consume"} {
			c, name := cell{scenario: "ordinary", phase: verb, partitions: partitions}, "no features, "+verb+", "+caseText(partitions, "")
			ordinary = append(ordinary,
				comparison{name + ", MB/s", c, mbPerS, 0, true, 0.97, oursBefore, ""},
				comparison{name: name + ", CPU s/GB", cell: c, figure: cpuPerGB, places: 2})
		}
	}
	tables := []peerTable{
		{rocketmq, []comparison{
			{"delayed messages accepted/s", of("delay", "produce"), perS, 0, true, 3, rocketmq, ""},
			{"delayed messages released/s", of("delay", "release"), perS, 0, true, 3, rocketmq, ""},
			{name: waiting + "lateness p50, ms", cell: late, figure: publishMs("p50"), places: 1},
			{waiting + "lateness p99, ms", late, publishMs("p99"), 1, false, 0.1, rocketmq, ""},
			{name: waiting + "early deliveries", cell: late, figure: early},
			{name: waiting + "RSS, MiB", cell: late, figure: rssMiB},
			{manyWaiting + "more RSS than idle, MB", many, moreMB(rssMiB, idle), 0, false, 200, fixedBound, ""},
			{name: manyWaiting + "the same at its peak", cell: many, figure: moreMB(peakMiB, idle)},
			{manyWaiting + "more RSS than with ordinary records, MB", many, moreMB(rssMiB, stored), 0, false, 200, fixedBound, ""},
			{name: manyWaiting + "lateness p99, ms", cell: many, figure: publishMs("p99"), places: 1},
			{name: "as many ordinary records, more RSS than idle, MB", cell: stored, figure: moreMB(rssMiB, idle)},
			filter("view topic", "view"),
			filter("share group", "share"),
		}},
		{rabbit, []comparison{
			{"priority queue, messages published/s", cell{scenario: "priority", phase: "produce", partitions: 1}, perS, 0, true, 5, rabbit, ""},
			{"priority queue, messages acknowledged/s", cell{scenario: "priority", phase: "share", partitions: 1}, perS, 0, true, 5, rabbit, ""},
		}},
		{oursBefore, ordinary},
	}
	for i, t := range tables {
		tables[i].comparisons = slices.DeleteFunc(t.comparisons, func(c comparison) bool { return !s.has(c.cell.scenario) })
	}
	return slices.DeleteFunc(tables, func(t peerTable) bool { return len(t.comparisons) == 0 })
}

func (s *queuesSuite) print(w io.Writer, r *rows) {
	fmt.Fprint(w, "One node, 100-byte messages (1 KiB without features). Millrace flushes, RocketMQ does not, and RabbitMQ confirms persistent messages.\n\n")
	for _, t := range s.tables(r) {
		printBeside(w, r, t.peer, t.comparisons, nil)
	}
}

func (s *queuesSuite) judge(r *rows) (out []verdict) {
	for _, t := range s.tables(r) {
		out = append(out, judgeComparisons(r, t.comparisons, nil)...)
	}
	return out
}
