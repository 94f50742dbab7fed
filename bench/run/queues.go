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
	jvmWarmFactor = 4
)

var ordinaryPartitions = []int{1, 16}

// rocketQueueSettings turn on SQL filters, and let a pull scan 100,000 messages instead of 800 and return 1,024 instead of 32.
var rocketQueueSettings = []string{
	"enablePropertyFilter=true", "maxFilterMessageSize=2000000", "maxTransferCountOnMessageInMemory=1024", "maxTransferBytesOnMessageInMemory=1048576",
}

func (s *queuesSuite) flags(f *flag.FlagSet, o *options) {
	o.scenarios = []scenario{
		{"delay", singleNode, []string{ours, rocketmq}, s.measureDelay},
		{"filter", singleNode, []string{ours, rocketmq}, s.measureFilter},
		{"priority", singleNode, []string{ours, rabbit}, s.measurePriority},
		// RocketMQ goes on releasing this backlog, so it is the last scenario on its node.
		{"lateness", singleNode, []string{ours, rocketmq}, s.measureLateness},
		{"memory", emptyNode, []string{ours}, s.measureMemory},
		{"ordinary", noCluster, []string{ours}, s.measureOrdinary},
	}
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
	return nil
}

func (s *queuesSuite) contenders() []contender {
	cs := the(ours, rocketmq, rabbit)
	cs[0].sets, cs[1].sets = slices.Concat(cs[0].sets, quickHeartbeats), rocketQueueSettings
	cs[1].renewed = false
	return cs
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
	defer n.profile(ctx, scenario)()
	warm, runs, results := s.warmRounds, s.warmRounds+n.o.rounds, map[string]int{}
	if n.client == rocketClient {
		// All rounds share a process, so that the warm-up also warms the client's JVM.
		warm *= jvmWarmFactor
		w.rounds, runs = warm+n.o.rounds, 1
	}
	t := trial{scenario: scenario, phases: []phase{{work: w}}}
	for range runs {
		err := n.measure(ctx, n.peer, t, func(x result.Phase) error {
			results[x.Phase]++
			round := results[x.Phase] - warm
			if round < 1 && x.Errors == 0 {
				return nil
			}
			return n.keep(t, n.peer, round)(x)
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
	return n.measureCase(ctx, 1, "lateness", "", s.backlog(n, s.waiting, s.window))
}

// measureMemory measures the RSS of a new node before and with the backlog, and that of another with as many ordinary
// records. The messages that become due are a sample of the whole backlog, and so show that the node knows all of it.
func (s *queuesSuite) measureMemory(ctx context.Context, n *nodes) error {
	if err := n.keepIdle("memory", "idle", n.peer); err != nil {
		return err
	}
	w := s.backlog(n, s.manyWaiting, s.window/4)
	if err := n.measureCase(ctx, 1, "memory", "", w); err != nil {
		return err
	}
	if err := n.o.restart(ctx, n.peer); err != nil {
		return err
	}
	return n.measureCase(ctx, 1, "memory", "", s.work(n, "produce", "", w.records))
}

// measureOrdinary runs the short scenario of the overview on this build and on the earlier one, in turn.
func (s *queuesSuite) measureOrdinary(ctx context.Context, n *nodes) error {
	before, err := earlierBuild(s.before)
	if err != nil {
		return err
	}
	var peers []*peer
	for i, c := range append(the(ours), before) {
		peers = append(peers, n.o.newPeer(i, c))
		defer (&nodes{peer: peers[i]}).discard()
		if err := n.o.start(ctx, peers[i]); err != nil {
			return err
		}
	}
	for _, partitions := range ordinaryPartitions {
		w := work{partitions: partitions, size: recordBytes, records: recordsOf(s.gb, recordBytes), maxTime: s.limit}
		t := trial{scenario: "ordinary", phases: phasesOf(w, "produce", "consume")}
		if err := n.warmUp(ctx, peers, t.phases...); err != nil {
			return err
		}
		err := alternate(2*n.o.rounds, peers[0], peers[1], func(round int, p *peer) error { return n.measure(ctx, p, t, n.keep(t, p, round)) })
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *queuesSuite) tables(r *rows) []table {
	of := func(scenario, phase string) cell { return cellOf(scenario, phase, queuePartitions) }
	late, many, idle, stored := of("lateness", "lateness"), of("memory", "lateness"), cellOf("memory", "idle", 0), of("memory", "produce")
	moreMB := func(mib func(row) float64, than cell) figure {
		base, _ := r.spread(than.with(ours), rssMiB)
		return figure{of: func(x row) float64 { return megabytes(mib(x) - base.median) }}
	}
	waiting, manyWaiting := withCommas(int(s.waiting))+" waiting, ", withCommas(int(s.manyWaiting))+" waiting, "
	var ordinary []target
	for _, partitions := range ordinaryPartitions {
		for _, verb := range []string{"produce", "consume"} {
			c, name := cellOf("ordinary", verb, partitions), "no features, "+verb+", "+caseText(partitions, "")
			ordinary = append(ordinary, target{name + ", MB/s", c, throughput, atLeast(0.97, oursBefore)}, target{name + ", CPU s/GB", c, cpuCost, shown})
		}
	}
	return []table{{beside: rocketmq, targets: []target{
		{"delayed messages accepted/s", of("delay", "produce"), recordRate, atLeast(3, rocketmq)},
		{"delayed messages released/s", of("delay", "release"), recordRate, atLeast(3, rocketmq)},
		{waiting + "lateness p50, ms", late, figure{of: publishMs("p50"), places: 1}, shown},
		{waiting + "lateness p99, ms", late, publishP99.to(1), atMost(0.1, rocketmq)},
		{waiting + "early deliveries", late, figure{of: func(x row) float64 { return float64(x.Early) }}, shown},
		{waiting + "RSS, MiB", late, memory, shown},
		{manyWaiting + "more RSS than idle, MB", many, moreMB(rssMiB, idle), atMost(200, fixedBound)},
		{manyWaiting + "the same at its peak", many, moreMB(peakMiB, idle), shown},
		{manyWaiting + "more RSS than with ordinary records, MB", many, moreMB(rssMiB, stored), atMost(200, fixedBound)},
		{manyWaiting + "lateness p99, ms", many, publishP99.to(1), shown},
		{"as many ordinary records, more RSS than idle, MB", stored, moreMB(rssMiB, idle), shown},
		{"1 % filter, view topic, records scanned/s", of("filter", "view"), recordRate, atLeast(3, rocketmq)},
		{"1 % filter, share group, records scanned/s", of("filter", "share"), recordRate, atLeast(3, rocketmq)},
	}}, {beside: rabbit, targets: []target{
		{"priority queue, messages published/s", cellOf("priority", "produce", 1), recordRate, atLeast(5, rabbit)},
		{"priority queue, messages acknowledged/s", cellOf("priority", "share", 1), recordRate, atLeast(5, rabbit)},
	}}, {beside: oursBefore, targets: ordinary}}
}

func (s *queuesSuite) print(w io.Writer, r *rows) {
	fmt.Fprint(w, "One node, 100-byte messages (1 KiB without features). Millrace flushes, RocketMQ does not, and RabbitMQ confirms persistent messages.\n\n")
}
