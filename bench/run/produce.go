package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"strings"
	"time"
)

// produceSuite measures short and sustained produce runs under a variety of loads.
type produceSuite struct {
	full        bool
	cases       []produceCase
	shortGB     float64
	sustainedGB float64
	mostRecords int64
	limit       time.Duration
	sustained   int // rounds of the sustained scenario
}

// produceCase describes one load.
type produceCase struct {
	partitions, size, producers int
	keys                        bool
	acks                        string
	// async cases also measure the contenders that do not wait for the disk.
	async bool
}

const (
	// produceKeys is how many different keys there are in cases with keys.
	produceKeys = 100_000
	// flushedPartitions is the number of partitions at which Kafka is measured with a flush
	// for each batch.
	flushedPartitions = 16
)

// usualCases vary one parameter at a time. With the sustained scenario they take about twenty minutes.
var usualCases = []produceCase{
	{partitions: 1, size: 1024, producers: 1, acks: "all", async: true},
	{partitions: 16, size: 1024, producers: 1, acks: "all", async: true},
	{partitions: 16, size: 1024, producers: 16, acks: "all", keys: true, async: true},
	{partitions: 16, size: 1024, producers: 64, acks: "all"},
	{partitions: 16, size: 100, producers: 16, acks: "all"},
	{partitions: 16, size: 10240, producers: 16, acks: "all", async: true},
	{partitions: 1, size: 1024, producers: 16, acks: "1"},
}

// allCases returns every combination of parameters.
func allCases() []produceCase {
	var out []produceCase
	for _, partitions := range []int{1, 16} {
		for _, size := range []int{100, 1024, 10240} {
			for _, producers := range []int{1, 16, 64} {
				for _, keys := range []bool{false, true} {
					for _, acks := range []string{"1", "all"} {
						out = append(out, produceCase{partitions, size, producers, keys, acks, true})
					}
				}
			}
		}
	}
	return out
}

func (c produceCase) setting() string {
	size := fmt.Sprintf("%d B", c.size)
	if c.size >= 1024 && c.size%1024 == 0 {
		size = fmt.Sprintf("%d KiB", c.size/1024)
	}
	parts := []string{caseText(c.partitions, ""), size, fmt.Sprintf("%d producers", c.producers)}
	if c.producers == 1 {
		parts[2] = "1 producer"
	}
	if c.keys {
		parts = append(parts, "keys")
	}
	return strings.Join(append(parts, "acks="+c.acks), ", ")
}

func (c produceCase) phases(records int64, limit time.Duration) []phase {
	w := work{partitions: c.partitions, size: c.size, producers: c.producers, acks: c.acks, records: records, maxTime: limit, cut: true}
	if c.keys {
		w.keys = produceKeys
	}
	return phasesOf(w, "produce")
}

func (s *produceSuite) flags(f *flag.FlagSet, o *options) {
	o.scenarios = []scenario{{measure: s.measure}}
	f.BoolVar(&s.full, "full", false, "run every combination of parameters; takes hours")
	f.IntVar(&o.rounds, "rounds", 2, "rounds of each short case")
	f.IntVar(&s.sustained, "sustained-rounds", 1, "rounds of the sustained scenario")
	f.Float64Var(&s.shortGB, "short-gb", 1, "GB of record values per short phase")
	f.Int64Var(&s.mostRecords, "most-records", 4_000_000, "maximum number of records per short phase")
	f.Float64Var(&s.sustainedGB, "sustained-gb", 20, "GB of record values per sustained phase")
	f.DurationVar(&s.limit, "limit", 30*time.Second, "stop a short phase after this long and report its partial result")
}

func (s *produceSuite) check(o *options, quick bool) error {
	s.cases = usualCases
	if s.full {
		s.cases = allCases()
	}
	if quick {
		s.shortGB, s.sustainedGB, s.limit, s.mostRecords = 0.05, 0.2, 3*time.Second, 100_000
		if !s.full {
			s.cases = usualCases[1:5]
		}
	}
	return nil
}

func (s *produceSuite) contenders() []contender {
	return the(rival, ours, floor, rivalFlushed, oursAsync, floorAsync)
}

func (s *produceSuite) measure(ctx context.Context, b *nodes) error {
	for _, c := range s.cases {
		names := []string{rival, ours, floor}
		if c.partitions == flushedPartitions && c.acks == "all" {
			names = append(names, rivalFlushed)
		}
		if c.async {
			names = append(names, oursAsync, floorAsync)
		}
		t := trial{scenario: "short", setting: c.setting()}
		t.warm, t.phases = c.phases(recordsOf(b.o.warmGB, c.size), s.limit/2), c.phases(min(recordsOf(s.shortGB, c.size), s.mostRecords), s.limit)
		if err := b.rounds(ctx, b.o.rounds, b.running(names...), t); err != nil {
			return err
		}
	}
	for _, c := range s.sustainedCases() {
		t := trial{scenario: "sustained", setting: c.setting(), phases: c.phases(recordsOf(s.sustainedGB, c.size), shortTime)}
		if err := b.rounds(ctx, s.sustained, b.running(rival, ours), t); err != nil {
			return err
		}
	}
	return nil
}

// sustainedCases returns the cases that run long enough to keep needing fresh page cache.
func (s *produceSuite) sustainedCases() []produceCase {
	out := []produceCase{{partitions: 16, size: 1024, producers: 1, acks: "all"}}
	if s.full {
		out = append(out, produceCase{partitions: 1, size: 1024, producers: 1, acks: "all"})
	}
	return out
}

// itsFloor returns the floor that a contender is compared with.
func itsFloor(peer string) string {
	if peer == oursAsync || peer == floorAsync {
		return floorAsync
	}
	return floor
}

func (s *produceSuite) print(w io.Writer, r *rows) {
	fmt.Fprintf(w, "Producers with acks=all are idempotent. Multiple producers share a limit of %d MB of unacknowledged records.\n\n", bufferBytes/1_000_000)
	r.printThroughput(w, inScenarios("short", "sustained"), itsFloor)
	r.printMemory(w)
}

func (s *produceSuite) tables(*rows) []table {
	short, sustained := cellOf("short", "produce", 0), cellOf("sustained", "produce", 0)
	return []table{{targets: []target{
		{"short and warm", short, throughput, atLeast(1.4, rival)},
		{"short and warm", short, cpuCost, atMost(0.5, rival)},
		{"sustained", sustained, throughput, atLeast(4, rival)},
		{"sustained", sustained, cpuCost, atMost(0.2, rival)},
		{"both flushed", short, throughput, atLeast(5, rivalFlushed)},
		{"async", short.with(oursAsync), throughput, atLeast(0.8, floorAsync)},
	}}}
}
