package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"time"

	"millrace/bench/load/result"
)

// transactionsSuite measures transactions on one node (RF 1) and on three (RF 3).
type transactionsSuite struct {
	size    int
	length  time.Duration
	warm    time.Duration
	readGB  float64
	idCount int
}

const (
	transactionRecords    = 100
	transactionPartitions = 4
	transactionProducers  = 16
	// abortEvery makes a tenth of the transactions of the read scenario abort.
	abortEvery = 10

	readCommitted   = "read_committed"
	readUncommitted = "read_uncommitted"
)

func (s *transactionsSuite) flags(f *flag.FlagSet, o *options) {
	both := []string{ours, rival}
	rate := func(name string, setup setup, producers, replicas int) scenario {
		return scenario{name, setup, both, func(ctx context.Context, n *nodes) error { return s.measureRate(ctx, n, name, producers, replicas) }}
	}
	o.scenarios = []scenario{
		rate("rate-rf1", singleNode, transactionProducers, 1),
		rate("commit-rf1", singleNode, 1, 1),
		{"read", singleNode, both, s.measureRead},
		{"ids", emptyNode, both, s.measureIDs},
		rate("rate-rf3", emptyCluster, transactionProducers, nodeCount),
		rate("commit-rf3", emptyCluster, 1, nodeCount),
	}
	f.IntVar(&o.rounds, "rounds", 3, "rounds of each case")
	f.IntVar(&s.size, "size", 100, "bytes of a record's value in the rate and commit scenarios")
	f.DurationVar(&s.length, "length", 6*time.Second, "length of one round of the rate and commit scenarios")
	f.DurationVar(&s.warm, "warm", 20*time.Second, "how long transactions run on new nodes before the first of those rounds")
	f.Float64Var(&s.readGB, "read-gb", 0.5, "GB of record values in the read scenario")
	f.IntVar(&s.idCount, "ids", 100_000, "transactional IDs in the ids scenario")
}

func (s *transactionsSuite) check(_ *options, quick bool) error {
	if quick {
		s.length, s.warm, s.readGB, s.idCount = time.Second, time.Second, 0.01, 1000
	}
	if s.idCount < 1 || s.length <= 0 || s.warm <= 0 {
		return errors.New("--ids, --length and --warm must be positive")
	}
	return nil
}

func (s *transactionsSuite) contenders() []contender { return the(ours, rival) }

// transact returns work that runs transactions for a given time.
func (s *transactionsSuite) transact(producers, replicas int, length time.Duration) work {
	return work{
		mode: "transact", partitions: transactionPartitions, size: s.size, producers: producers, replicas: replicas,
		transactionRecords: transactionRecords, records: math.MaxInt64, maxTime: length, cut: true,
	}
}

func (s *transactionsSuite) measureRate(ctx context.Context, n *nodes, scenario string, producers, replicas int) error {
	if !n.warm {
		if err := n.warmWith(ctx, s.transact(transactionProducers, replicas, s.warm)); err != nil {
			return err
		}
	}
	return n.measureCase(ctx, n.o.rounds, scenario, "", s.transact(producers, replicas, s.length))
}

// measureRead fills a topic once, and reads it with both isolation levels in turn. Round 0 warms the caches.
func (s *transactionsSuite) measureRead(ctx context.Context, n *nodes) error {
	const cycle = abortEvery * transactionRecords
	fill := s.transact(transactionProducers, 1, scenarioTime)
	fill.size, fill.abortEvery, fill.cut = recordBytes, abortEvery, false
	fill.records = max(recordsOf(s.readGB, fill.size)/cycle, 1) * cycle
	topic := n.newTopic()
	if err := n.o.load(ctx, n.peer, topic, fill, n.keep(trial{scenario: "read", setting: "fill"}, n.peer, 1)); err != nil {
		return err
	}
	defer n.profile(ctx, "read")()
	for round := range n.o.rounds + 1 {
		for _, level := range []string{readUncommitted, readCommitted} {
			w := work{mode: "consume", partitions: fill.partitions, size: fill.size, records: fill.records}
			if w.readCommitted = level == readCommitted; w.readCommitted {
				w.records -= w.records / abortEvery
			}
			err := n.o.load(ctx, n.peer, topic, w, func(x result.Phase) error {
				if x.Records != w.records {
					return fmt.Errorf("%s returned %d records instead of %d: %s", level, x.Records, w.records, x.FirstError)
				}
				if round == 0 {
					return nil
				}
				return n.keep(trial{scenario: "read", setting: level}, n.peer, round)(x)
			})
			if err != nil {
				return err
			}
		}
	}
	return n.o.remove(ctx, n.peer, fill, topic)
}

func (s *transactionsSuite) tables(*rows) []table {
	var out []target
	perS := figure{of: func(x row) float64 { return x.RecordsPerS / transactionRecords }}
	for _, rf := range []int{1, nodeCount} {
		of := func(scenario string) cell {
			return cellOf(fmt.Sprint(scenario, "-rf", rf), "transact", transactionPartitions)
		}
		out = append(out,
			target{fmt.Sprintf("transactions/s, %d producers, RF %d", transactionProducers, rf), of("rate"), perS, atLeast(2, rival)},
			target{fmt.Sprintf("commit p99, 1 producer, RF %d, ms", rf), of("commit"), publishP99, atMost(1, rival)},
			target{fmt.Sprintf("whole transaction p99, 1 producer, RF %d, ms", rf), of("commit"), endToEnd("p99"), shown})
	}
	read := cellOf("read", "consume", transactionPartitions)
	out = append(out,
		target{readUncommitted + ", MB/s", read.in(readUncommitted), throughput, shown},
		target{readCommitted + ", 10 % aborted, MB/s", read.in(readCommitted), throughput, atLeast(0.9, ours).with(readUncommitted)})
	return []table{{beside: rival, targets: append(out, loadTargets("ids", withCommas(s.idCount)+" IDs")...)}}
}

func (s *transactionsSuite) print(w io.Writer, r *rows) {
	fmt.Fprintf(w, "Transactions of %d records over %d partitions. RF 1 is one node, RF 3 is three. Millrace flushes, and Kafka does not.\n\n",
		transactionRecords, transactionPartitions)
}
