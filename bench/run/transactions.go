package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"millrace/bench/load/result"
)

// transactionsSuite measures transactions on one node (RF 1) and on three (RF 3).
type transactionsSuite struct {
	scenarioRunner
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
	scenario := func(name string, setup setup, producers, replicas int) clusterScenario {
		return clusterScenario{name, setup, both, func(ctx context.Context, n *nodes) error { return s.measureRate(ctx, n, name, producers, replicas) }}
	}
	s.declare(f, []clusterScenario{
		scenario("rate-rf1", singleNode, transactionProducers, 1),
		scenario("commit-rf1", singleNode, 1, 1),
		{"read", singleNode, both, s.measureRead},
		{"ids", emptyNode, both, s.measureIDs},
		scenario("rate-rf3", emptyCluster, transactionProducers, nodeCount),
		scenario("commit-rf3", emptyCluster, 1, nodeCount),
	})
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
	return s.selectScenarios()
}

func (s *transactionsSuite) measure(ctx context.Context, b *bench) error {
	return s.measureAll(ctx, b, b.o.peers)
}

// transact returns work that runs transactions for a given time.
func (s *transactionsSuite) transact(producers, replicas int, length time.Duration) work {
	return work{
		mode: "transact", partitions: transactionPartitions, size: s.size, producers: producers, replicas: replicas,
		transactionRecords: transactionRecords, records: math.MaxInt64, maxTime: length, cut: true,
	}
}

func (s *transactionsSuite) measureRate(ctx context.Context, n *nodes, scenario string, producers, replicas int) error {
	if !n.warm {
		if err := n.warmUp(ctx, s.transact(transactionProducers, replicas, s.warm)); err != nil {
			return err
		}
	}
	return s.measureCase(ctx, n, n.b.o.rounds, scenario, "", s.transact(producers, replicas, s.length))
}

// measureRead fills a topic once, and reads it with both isolation levels in turn. Round 0 warms the caches.
func (s *transactionsSuite) measureRead(ctx context.Context, n *nodes) error {
	const cycle = abortEvery * transactionRecords
	fill := s.transact(transactionProducers, 1, scenarioTime)
	fill.size, fill.abortEvery, fill.cut = clusterRecordBytes, abortEvery, false
	fill.records = max(recordsOf(s.readGB, fill.size)/cycle, 1) * cycle
	topic := n.b.newTopic()
	filled := func(x result.Phase) error {
		return n.b.keep(trial{scenario: "read", setting: "fill"}, n.peer, 1)(phase{name: fill.mode}, x)
	}
	if err := n.b.o.load(ctx, n.peer, topic, fill, filled); err != nil {
		return err
	}
	defer n.profile(ctx, s.profile, "read")()
	for round := range n.b.o.rounds + 1 {
		for _, level := range []string{readUncommitted, readCommitted} {
			w := work{mode: "consume", partitions: fill.partitions, size: fill.size, records: fill.records}
			if w.readCommitted = level == readCommitted; w.readCommitted {
				w.records -= w.records / abortEvery
			}
			keep := n.b.keep(trial{scenario: "read", setting: level}, n.peer, round)
			err := n.b.o.load(ctx, n.peer, topic, w, func(x result.Phase) error {
				if x.Records != w.records {
					return fmt.Errorf("%s returned %d records instead of %d: %s", level, x.Records, w.records, x.FirstError)
				}
				if round == 0 {
					return nil
				}
				return keep(phase{name: w.mode}, x)
			})
			if err != nil {
				return err
			}
		}
	}
	return n.b.o.remove(ctx, n.peer, fill, topic)
}

func (s *transactionsSuite) comparisons() []comparison {
	var out []comparison
	for _, rf := range []int{1, nodeCount} {
		rate := cell{scenario: fmt.Sprint("rate-rf", rf), phase: "transact", partitions: transactionPartitions}
		commit := rate
		commit.scenario = fmt.Sprint("commit-rf", rf)
		perS := func(x row) float64 { return x.RecordsPerS / transactionRecords }
		out = append(out,
			comparison{fmt.Sprintf("transactions/s, %d producers, RF %d", transactionProducers, rf), rate, perS, 0, true, 2, rival, ""},
			comparison{fmt.Sprintf("commit p99, 1 producer, RF %d, ms", rf), commit, publishMs("p99"), 2, false, 1, rival, ""},
			comparison{name: fmt.Sprintf("whole transaction p99, 1 producer, RF %d, ms", rf), cell: commit, figure: endToEndMs("p99"), places: 2})
	}
	read := func(level string) cell {
		return cell{scenario: "read", phase: "consume", partitions: transactionPartitions, setting: level}
	}
	out = append(out,
		comparison{name: readUncommitted + ", MB/s", cell: read(readUncommitted), figure: mbPerS},
		comparison{readCommitted + ", 10 % aborted, MB/s", read(readCommitted), mbPerS, 0, true, 0.9, ours, readUncommitted})
	out = append(out, loadComparisons("ids", withCommas(s.idCount)+" IDs")...)
	return slices.DeleteFunc(out, func(c comparison) bool { return !s.has(c.cell.scenario) })
}

func (s *transactionsSuite) print(w io.Writer, r *rows) {
	fmt.Fprintf(w, "Transactions of %d records over %d partitions. RF 1 is one node, RF 3 is three. Millrace flushes, and Kafka does not.\n\n",
		transactionRecords, transactionPartitions)
	printComparisons(w, r, s.comparisons(), nil)
}

func (s *transactionsSuite) judge(r *rows) []verdict {
	return judgeComparisons(r, s.comparisons(), nil)
}
