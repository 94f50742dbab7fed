package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"millrace/bench/load/result"
)

// workQueuesSuite measures the queues that `millrace queue create` makes, on one node.
type workQueuesSuite struct {
	messages, jobs int64
	queues         int
	// length is that of a round of the latency scenario. The idle scenario waits for settle, and then measures for idle.
	length, settle, idle time.Duration
	// limit bounds each round.
	limit time.Duration
	// warmRounds is the number of rounds before the first that counts.
	warmRounds int
}

const (
	orderedKeys = 10_000
	// jobsPerSecond is low enough that a job is finished before the next one is sent.
	jobsPerSecond = 100
	// The settings of the ordered scenario.
	byKey, oneKeyStuck, unordered = "ordered", "one key stuck", "unordered"
)

func (s *workQueuesSuite) flags(f *flag.FlagSet, o *options) {
	o.scenarios = []scenario{
		{"latency", singleNode, []string{ours, rabbit}, s.measureLatency},
		{"ordered", singleNode, []string{ours, rocketmq}, s.measureOrdered},
		{"http", singleNode, []string{ours}, s.measureHTTPWorkers},
		{"idle", emptyNode, []string{ours, rabbit}, s.measureIdle},
	}
	s.warmRounds = 1
	f.IntVar(&o.rounds, "rounds", 3, "rounds of each scenario but idle")
	f.DurationVar(&s.limit, "limit", 5*time.Minute, "time limit of a round, and of creating the queues of the idle scenario")
	f.Int64Var(&s.messages, "messages", 1_000_000, "messages in a round of the ordered scenario")
	f.Int64Var(&s.jobs, "jobs", 200_000, "jobs in a round of the http scenario")
	f.DurationVar(&s.length, "length", 20*time.Second, "length of a round of the latency scenario")
	f.IntVar(&s.queues, "queues", 5000, "queues in the idle scenario")
	f.DurationVar(&s.settle, "settle", time.Minute, "time between the last use of the idle queues and their measurement")
	f.DurationVar(&s.idle, "idle", 30*time.Second, "measured time of the idle scenario, both without and with the queues")
}

func (s *workQueuesSuite) check(_ *options, quick bool) error {
	if quick {
		s.messages, s.jobs, s.queues, s.warmRounds = 20_000, 2000, 20, 0
		s.length, s.settle, s.idle, s.limit = time.Second, time.Second, time.Second, time.Minute
	}
	if min(s.messages, s.jobs) < 1000 || s.queues < 1 || min(s.length, s.settle, s.idle, s.limit) < time.Second {
		return errors.New("--messages and --jobs must be at least 1000, --queues positive, and --length, --settle, --idle and --limit at least 1s")
	}
	return nil
}

func (s *workQueuesSuite) contenders() []contender {
	cs := the(ours, rocketmq, rabbit)
	cs[0].sets, cs[1].sets = slices.Concat(cs[0].sets, quickHeartbeats), rocketQueueSettings
	return cs
}

// createQueue creates a Millrace queue. settings is a JSON object.
func (n *nodes) createQueue(ctx context.Context, name, settings string) error {
	_, err := call(ctx, http.MethodPut, n.url("/v1/queues/"+name), []byte(settings))
	return err
}

// onQueue calls use with the name of a new queue. It creates and deletes the queue, unless the broker's load client does.
func (n *nodes) onQueue(ctx context.Context, settings string, use func(queue string) error) error {
	queue := n.newTopic()
	unix.Sync()
	if n.client != kafkaClient {
		return use(queue)
	}
	if err := n.createQueue(ctx, queue, settings); err != nil {
		return err
	}
	if err := use(queue); err != nil {
		return err
	}
	if _, err := call(ctx, http.MethodDelete, n.url("/v1/queues/"+queue), nil); err != nil {
		return err
	}
	return n.awaitGone(ctx, queue)
}

// keepWarm is like keep, but drops the results of the rounds before round 1, unless they have errors.
func (n *nodes) keepWarm(scenario, setting string, round int) func(result.Phase) error {
	return func(x result.Phase) error {
		if round < 1 && x.Errors == 0 {
			return nil
		}
		return n.keep(trial{scenario: scenario, setting: setting}, n.peer, round)(x)
	}
}

// backlog returns a load in which workers empty a queue that is filled beforehand.
func (s *workQueuesSuite) backlog(mode string, records int64) work {
	return work{
		mode: mode, size: shareMessageBytes, records: records, consumers: shareWorkers,
		batchBytes: shareBatchBytes, fetchWait: shareFetchWait, maxTime: s.limit,
	}
}

func (s *workQueuesSuite) measureLatency(ctx context.Context, n *nodes) error {
	defer n.profile(ctx, "latency")()
	for round := 1 - s.warmRounds; round <= n.o.rounds; round++ {
		w := work{mode: "job", size: shareMessageBytes, rate: jobsPerSecond, records: int64(s.length.Seconds() * jobsPerSecond), maxTime: s.limit}
		if round < 1 {
			w.records /= 4
		}
		if n.client == kafkaClient {
			w.fetchRecords = 1
		}
		err := n.onQueue(ctx, "{}", func(queue string) error { return n.o.load(ctx, n.peer, queue, w, n.keepWarm("latency", "", round)) })
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *workQueuesSuite) measureOrdered(ctx context.Context, n *nodes) error {
	w := s.backlog("ordered", s.messages)
	w.keys = orderedKeys
	if n.client == rocketClient {
		// All rounds share a process, so that the warm-up also warms the client's JVM.
		round := -s.warmRounds * jvmWarmFactor
		w.rounds = n.o.rounds - round
		return n.o.load(ctx, n.peer, n.newTopic(), w, func(x result.Phase) error {
			round++
			return n.keepWarm("ordered", byKey, round)(x)
		})
	}
	defer n.profile(ctx, "ordered")()
	for round := 1 - s.warmRounds; round <= n.o.rounds; round++ {
		for _, c := range []struct{ setting, mode, queue string }{
			{byKey, "ordered", `{"ordered": true}`}, {oneKeyStuck, "stuck", `{"ordered": true}`}, {unordered, "share", "{}"},
		} {
			w.mode = c.mode
			err := n.onQueue(ctx, c.queue, func(queue string) error {
				return n.o.load(ctx, n.peer, queue, w, n.keepWarm("ordered", c.setting, round))
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *workQueuesSuite) tables(r *rows) []table {
	ordered, job, batches := cellOf("ordered", "share", 1), cellOf("latency", "e2e", 1), cellOf("http", "share", 1)
	idle, many := cellOf("idle", withQueues, 0), withCommas(s.queues)+" idle queues, "
	added := func(of func(row) float64, places int) figure {
		return figure{places: places, of: func(x row) float64 {
			base, _ := r.spread(cellOf("idle", withoutQueues, 0).with(x.Peer), of)
			return of(x) - base.median
		}}
	}
	return []table{{beside: rocketmq, targets: []target{
		{"ordered by key, messages/s", ordered.in(byKey), recordRate, atLeast(3, rocketmq)},
		{"the same, against no order", ordered.in(byKey), recordRate, atLeast(0.5, ours).with(unordered)},
		{"the same while one key is stuck", ordered.in(oneKeyStuck), recordRate, atLeast(0.9, ours).with(byKey)},
	}}, {beside: rabbit, targets: []target{
		{"one job at a time, send to receipt, p50, ms", job, endToEnd("p50"), atMost(1, rabbit)},
		{"one job at a time, send to receipt, p99, ms", job, endToEnd("p99"), atMost(1, rabbit)},
		{"HTTP workers, batches of 10, jobs/s", batches.in(overHTTP), recordRate, atLeast(0.25, ours).with(overKafka)},
		{many + "added RSS, MiB", idle, added(rssMiB, 0), atMost(1, rabbit)},
		{many + "added CPU, % of a core", idle, added(func(x row) float64 { return 100 * x.BrokerCPUS / x.Seconds }, 1), atMost(1, rabbit)},
	}}}
}

func (s *workQueuesSuite) print(w io.Writer, _ *rows) {
	fmt.Fprint(w, "One node, 100-byte messages. Millrace and RabbitMQ's quorum queues flush, and RocketMQ does not.\n\n")
}
