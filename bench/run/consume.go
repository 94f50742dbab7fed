package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"slices"
	"time"

	"millrace/bench/load/result"
)

// consumeSuite measures reads at the tail of the log and from disk.
type consumeSuite struct {
	tailGB      float64
	catchUpGB   float64
	pace        float64 // records per second of the producer in the disturbance scenario
	before      time.Duration
	library     bool
	recordBytes int
}

func (s *consumeSuite) flags(f *flag.FlagSet, o *options) {
	o.scenarios = []scenario{{measure: s.measure}}
	f.IntVar(&o.rounds, "rounds", 3, "rounds of each case")
	f.Float64Var(&s.tailGB, "tail-gb", 2, "GB of record values per tail phase")
	f.Float64Var(&s.catchUpGB, "catch-up-gb", 4, "GB of record values per catch-up phase")
	f.Float64Var(&s.pace, "pace", 5000, "records per second to produce during a cold catch-up")
	f.DurationVar(&s.before, "before", 10*time.Second, "how long to measure the producer before the cold catch-up")
	f.BoolVar(&s.library, "library", false, "catch up with franz-go instead of a reader that decodes no records")
	f.IntVar(&s.recordBytes, "record-bytes", 1024, "record value size in bytes")
}

func (s *consumeSuite) check(o *options, quick bool) error {
	if quick {
		s.tailGB, s.catchUpGB, s.before = 0.1, 0.2, 2*time.Second
	}
	return nil
}

// contenders turns off Millrace's cache of recent data, which evict could not empty for the cold reads.
func (s *consumeSuite) contenders() []contender {
	cs := the(rival, ours, floor)
	cs[1].sets = slices.Concat(cs[1].sets, []string{"log.cache.bytes=0"})
	return cs
}

// consumerCounts are the numbers of consumers to measure. Each consumer has its own partition.
var consumerCounts = []int{1, 16}

func (s *consumeSuite) measure(ctx context.Context, b *nodes) error {
	for _, n := range consumerCounts {
		produce, tail, read := s.works(n, b.o.warmGB)
		t := trial{scenario: "tail", setting: consumersText(n), warm: []phase{{work: produce}, {work: read}, {work: tail}}}
		_, tail, _ = s.works(n, s.tailGB)
		t.phases = []phase{{name: "tail", work: tail}}
		if err := b.rounds(ctx, b.o.rounds, b.peers, t); err != nil {
			return err
		}
		produce, _, read = s.works(n, s.catchUpGB)
		err := b.rounds(ctx, b.o.rounds, b.peers, trial{scenario: "catch-up", setting: consumersText(n), phases: []phase{
			{name: "fill", work: produce, hidden: true},
			{name: "push", work: s.push(), hidden: true, aside: true},
			{name: "cold", work: read, before: func(p *peer, _ string) error { return evict(p.dir) }},
			{name: "again", work: read},
		}})
		if err != nil {
			return err
		}
	}
	for round := 1; round <= b.o.rounds; round++ {
		for _, p := range b.peers {
			if err := s.disturb(ctx, b.bench, p, round); err != nil {
				return err
			}
		}
	}
	return nil
}

func consumersText(n int) string {
	if n == 1 {
		return "1 consumer"
	}
	return fmt.Sprintf("%d consumers", n)
}

// works returns the work for producing only, for producing with consumers at the tail, and for consuming only.
func (s *consumeSuite) works(n int, gb float64) (produce, tail, read work) {
	w := work{partitions: n, size: s.recordBytes, records: recordsOf(gb, s.recordBytes), maxTime: shortTime}
	produce, tail, read = w, w, w
	produce.mode = "produce"
	tail.mode, tail.consumers = "e2e", n
	read.mode, read.consumers, read.raw = "consume", n, !s.library
	return produce, tail, read
}

// pushGB exceeds the amount of recent data that Millrace keeps in its slabs.
const pushGB = 0.4

// push returns work that writes another topic, to displace the measured topic from the broker's own memory.
func (s *consumeSuite) push() work {
	return work{mode: "produce", size: s.recordBytes, records: recordsOf(pushGB, s.recordBytes), maxTime: shortTime}
}

// disturb measures a rate-limited producer before and during a cold read of another topic.
func (s *consumeSuite) disturb(ctx context.Context, b *bench, p *peer, round int) error {
	cold, other, victim := b.newTopic(), b.newTopic(), b.newTopic()
	fill, _, read := s.works(1, s.catchUpGB)
	paced := work{mode: "produce", partitions: 1, size: s.recordBytes, rate: s.pace, records: int64(s.pace * s.before.Seconds()), maxTime: shortTime}
	keep := func(name string, together bool) func(result.Phase) error {
		return func(x result.Phase) error {
			x.Phase = name
			return b.keep(trial{scenario: "disturbance", together: together}, p, round)(x)
		}
	}
	if err := b.o.load(ctx, p, cold, fill, nil); err != nil {
		return err
	}
	if err := b.o.load(ctx, p, other, s.push(), nil); err != nil {
		return err
	}
	if err := b.o.load(ctx, p, victim, paced, keep("produce before", false)); err != nil {
		return err
	}
	if err := evict(p.dir); err != nil {
		return err
	}
	paced.records = endless
	catchUp := func() error { return b.o.load(ctx, p, cold, read, keep("cold beside", true)) }
	if err := b.o.loadWhile(ctx, p, victim, paced, catchUp, keep("produce during", true)); err != nil {
		return err
	}
	return b.o.remove(ctx, p, paced, cold, other, victim)
}

// endless is more records than any phase sends.
const endless = 1 << 50

func (s *consumeSuite) print(w io.Writer, r *rows) {
	reader := "a reader on plain sockets that decodes no records"
	if s.library {
		reader = "franz-go"
	}
	fmt.Fprintf(w, "Each consumer has its own partition. Tail: consumers follow one producer at full speed (broker CPU covers both).\nCatch-up: %s. Before a cold read, another topic is written and the broker's files are evicted from the page cache.\n", reader)
	fmt.Fprintf(w, "Disturbance: a producer of %.0f records/s, acks=all, before and during a cold catch-up of another topic.\n\n", s.pace)
	r.printThroughput(w, inScenarios("tail", "catch-up", "disturbance"), theFloor)
	r.printMemory(w)
}

// orClientLimit accepts 97 % of the floor's figure, which shows the load client's limit unless another broker exceeded it.
func orClientLimit(r *rows, t target, other float64) (bound float64, text string) {
	if limit, ok := r.spread(t.cell.with(floor), t.of); ok && limit.median >= other {
		return 0.97 * limit.median, fmt.Sprintf(" or the client's limit (%s: %.2f)", floor, limit.median)
	}
	return 0, ""
}

func (s *consumeSuite) tables(*rows) []table {
	tail, cold := cellOf("tail", "tail", 0), cellOf("catch-up", "cold", 0)
	faster, undisturbed := atLeast(1.2, rival), atMost(2, ours)
	faster.or, undisturbed.against.phase = orClientLimit, "produce before"
	return []table{{targets: []target{
		{"tail", tail, throughput, faster},
		{"tail", tail, cpuCost, atMost(1.15, floor)},
		{"cold", cold, throughput, faster},
		{"cold", cold, cpuCost, atMost(1.15, floor)},
		{"produce p99 during a cold catch-up", cellOf("disturbance", "produce during", 0), publishP99, undisturbed},
	}}}
}
