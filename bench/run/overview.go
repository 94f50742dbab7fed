package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/net/wait"
)

// overview is the default suite: idle memory, short and sustained produce runs, consuming, and latency.
type overview struct {
	partitionText string
	partitions    []int
	sustained     int // rounds of the sustained scenario
	shortGB       float64
	sustainedGB   float64
	latency       time.Duration
	latencyRate   float64
	recordBytes   int
	settle        time.Duration

	// slabMiB is the slab budget that Millrace reports.
	slabMiB float64
	cached  bool // the bound on RSS applies only with --set millrace:log.cache.bytes=0
}

func (s *overview) flags(f *flag.FlagSet, o *options) {
	o.scenarios = []scenario{
		{measure: s.readSlabBudget}, {name: "idle", measure: s.idle}, {name: "short", measure: s.short},
		{name: "latency", measure: s.paced}, {name: "sustained", measure: s.long},
	}
	f.StringVar(&s.partitionText, "partitions", "1,16", "partition counts of the short and the sustained scenario")
	f.IntVar(&o.rounds, "rounds", 3, "rounds of the short and the latency scenario")
	f.IntVar(&s.sustained, "sustained-rounds", 2, "rounds of the sustained scenario")
	f.Float64Var(&s.shortGB, "short-gb", 2, "GB of record values per short run")
	f.Float64Var(&s.sustainedGB, "sustained-gb", 10, "GB of record values per sustained run")
	f.DurationVar(&s.latency, "latency", 30*time.Second, "length of one latency run")
	f.Float64Var(&s.latencyRate, "latency-rate", 1000, "records per second of the latency scenario")
	f.IntVar(&s.recordBytes, "record-bytes", 1024, "record value size in bytes")
	f.DurationVar(&s.settle, "settle", 5*time.Second, "how long to wait after startup before measuring idle memory")
}

func (s *overview) check(o *options, quick bool) (err error) {
	if quick {
		s.sustained, s.shortGB, s.sustainedGB, s.latency = 1, 0.5, 2, 8*time.Second
	}
	s.partitions, err = parseInts("partitions", s.partitionText)
	return err
}

func (s *overview) contenders() []contender { return the(rival, ours, floor) }

func (s *overview) readSlabBudget(ctx context.Context, n *nodes) (err error) {
	for _, p := range n.running(ours) {
		slabs, failed := brokerSetting(ctx, p.addr, "log.slab.bytes")
		cache, _ := brokerSetting(ctx, p.addr, "log.cache.bytes") // earlier versions have no cache
		s.slabMiB, s.cached, err = slabs/(1<<20), cache != 0, failed
	}
	return err
}

// idle measures the memory of brokers that have served no load yet.
func (s *overview) idle(ctx context.Context, n *nodes) error {
	if !wait.Sleep(ctx.Done(), s.settle) {
		return context.Cause(ctx)
	}
	for _, p := range n.peers {
		if err := n.keepIdle("idle", "idle", p); err != nil {
			return err
		}
	}
	return nil
}

// phases returns a phase with gb gigabytes in each of the given modes.
func (s *overview) phases(partitions int, gb float64, modes ...string) []phase {
	return phasesOf(work{partitions: partitions, size: s.recordBytes, records: recordsOf(gb, s.recordBytes), maxTime: shortTime}, modes...)
}

func (s *overview) short(ctx context.Context, n *nodes) error {
	for _, p := range s.partitions {
		t := trial{scenario: "short", warm: s.phases(p, n.o.warmGB, "produce", "consume"), phases: s.phases(p, s.shortGB, "produce", "consume", "consume")}
		t.phases[2].name = "consume again"
		if err := n.rounds(ctx, n.o.rounds, n.peers, t); err != nil {
			return err
		}
	}
	return nil
}

func (s *overview) long(ctx context.Context, n *nodes) error {
	for _, p := range s.partitions {
		t := trial{scenario: "sustained", warm: s.phases(p, n.o.warmGB, "produce"), phases: s.phases(p, s.sustainedGB, "produce")}
		if err := n.rounds(ctx, s.sustained, n.peers, t); err != nil {
			return err
		}
	}
	return nil
}

func (s *overview) paced(ctx context.Context, n *nodes) error {
	return n.rounds(ctx, n.o.rounds, n.peers, latencyTrial("", s.latencyRate, s.latency, s.recordBytes))
}

func (s *overview) print(w io.Writer, r *rows) {
	r.printThroughput(w, inScenarios("short", "sustained"), theFloor)
	r.printLatency(w, inScenarios("latency"))
	r.printMemory(w)
}

// megabytes converts from MiB, which the kernel reports, to the 10^6 bytes in which targets are stated.
func megabytes(mib float64) float64 { return mib * (1 << 20) / 1e6 }

func (s *overview) tables(r *rows) []table {
	short, sustained := cellOf("short", "produce", 0), cellOf("sustained", "produce", 0)
	first, again, latency := cellOf("short", "consume", 0), cellOf("short", "consume again", 0), cellOf("latency", "e2e", 0)
	idle, measured := r.spread(cellOf("idle", "idle", 0).with(ours), rssMiB)
	under := func(target string, mib, boundMB float64, judged bool) verdict {
		return verdict{target: target, have: fmt.Sprintf("%.1f MB", megabytes(mib)), judged: judged, met: megabytes(mib) < boundMB}
	}
	slabs, peak := megabytes(s.slabMiB), r.peak(ours)
	return []table{{targets: []target{
		{"produce, short and warm", short, throughput, atLeast(1.2, rival)},
		{"produce, short and warm", short, cpuCost, atMost(0.5, rival)},
		{"produce, sustained", sustained, throughput, atLeast(2.5, rival)},
		{"produce, sustained", sustained, cpuCost, atMost(0.25, rival)},
		{"consume", first, throughput, atLeast(1, rival)},
		{"consume", first, cpuCost, atMost(1.25, floor)},
		{"consume again", again, throughput, atLeast(1, rival)},
		{"consume again", again, cpuCost, atMost(1.25, floor)},
		{"end to end p50", latency, endToEnd("p50"), atMost(1, rival)},
		{"end to end p99", latency, endToEnd("p99"), atMost(0.5, rival)},
	}, extra: []verdict{
		under("idle RSS under 60 MB", idle.median, 60, measured),
		under(fmt.Sprintf("RSS in this run under the slab budget (%.0f MB) plus 150 MB", slabs), peak, slabs+150, peak > 0 && !s.cached),
	}}}
}

// brokerSetting asks the broker for the value of a numeric config.
func brokerSetting(ctx context.Context, addr, key string) (float64, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	brokers, err := adm.ListBrokers(ctx)
	if err != nil || len(brokers) == 0 {
		return 0, fmt.Errorf("list brokers at %s: %w", addr, err)
	}
	configs, err := adm.DescribeBrokerConfigs(ctx, brokers[0].NodeID)
	if err != nil {
		return 0, fmt.Errorf("describe broker configs: %w", err)
	}
	for _, rc := range configs {
		for _, c := range rc.Configs {
			if c.Key == key {
				return strconv.ParseFloat(c.MaybeValue(), 64)
			}
		}
	}
	return 0, fmt.Errorf("the broker does not report %s", key)
}
