package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"millrace/bench/load/result"
)

// consoleSuite measures what the console, the metrics and the HTTP API cost on one Millrace node.
type consoleSuite struct {
	scenarioRunner
	topics, clients int
	gb              float64
	length, pause   time.Duration
	limits          []limit
}

const (
	consoleRecordBytes = 1024
	watchedPartitions  = 16
	// The settings of the watched scenario.
	unwatched, watched = "unwatched", "watched"
	// footprintMB bounds both the idle memory and the binary.
	footprintMB = 60
)

// watchers are the requests of an open overview page and of Prometheus.
var watchers = map[string]time.Duration{"/": 3 * time.Second, "/plots": 5 * time.Second, "/metrics": time.Second}

func (s *consoleSuite) contenders() []contender { return s.scenarioRunner.contenders()[:1] }

func (s *consoleSuite) flags(f *flag.FlagSet, o *options) {
	only := []string{ours}
	s.declare(f, []clusterScenario{
		{"footprint", emptyNode, only, s.measureFootprint},
		{"watched", singleNode, only, s.measureWatched},
		{"http", singleNode, only, s.measureHTTPProduce},
		{"pages", emptyNode, only, s.measurePages},
	})
	f.IntVar(&o.rounds, "rounds", 4, "rounds of each scenario; the watched scenario has twice as many")
	f.DurationVar(&s.length, "length", 6*time.Second, "time limit of a produce phase; half of it in the http scenario")
	f.Float64Var(&s.gb, "gb", 8, "limit on the GB of record values in a produce phase")
	f.IntVar(&s.clients, "clients", 8, "concurrent requests in the http scenario")
	f.IntVar(&s.topics, "topics", 10_000, "topics in the pages scenario")
	f.DurationVar(&s.pause, "pause", 11*time.Second, "idle time before memory and pages are measured; the default outlasts the console's caches")
}

func (s *consoleSuite) check(_ *options, quick bool) error {
	if quick {
		s.length, s.gb, s.topics, s.pause = time.Second, 0.05, 200, time.Second
	}
	if s.length <= 0 || s.gb <= 0 || min(s.clients, s.topics) < 1 {
		return errors.New("--length, --gb, --clients and --topics must be positive")
	}
	return s.selectScenarios()
}

func (s *consoleSuite) measure(ctx context.Context, b *bench) error {
	return s.measureAll(ctx, b, b.o.peers)
}

func (s *consoleSuite) measureFootprint(ctx context.Context, n *nodes) error {
	release := n.b.o.program("millrace-release")
	defer os.Remove(release)
	// tools/release/packages/dist.sh links with the same flags.
	if err := command(ctx, "go", "build", "-trimpath", "-tags=uring", "-ldflags=-checklinkname=0 -w", "-o", release, "./tools/millrace"); err != nil {
		return err
	}
	binary, err := os.Stat(release)
	if err != nil {
		return err
	}
	s.limits = append(s.limits, limit{"size of the release binary, MB", float64(binary.Size()) / 1e6, footprintMB})
	idle := func(name string) error {
		time.Sleep(s.pause)
		usage, err := n.usage()
		if err != nil {
			return err
		}
		return n.b.rows.add(row{Scenario: "footprint", Peer: n.name, Round: 1, Time: time.Now(), Phase: result.Phase{Phase: name, BrokerRSSMiB: usage.RSSMiB}})
	}
	if err := idle("idle"); err != nil {
		return err
	}
	for path := range watchers {
		if _, err := get(ctx, n.url(path)); err != nil {
			return err
		}
	}
	return idle("visited")
}

// alternate calls measure for two settings in each round. The order changes between rounds, so that a drift of the
// machine favors neither.
func alternate(rounds int, first, second string, measure func(round int, setting string) error) error {
	for round := 1; round <= rounds; round++ {
		for _, setting := range []string{first, second} {
			if err := measure(round, setting); err != nil {
				return err
			}
		}
		first, second = second, first
	}
	return nil
}

// produceFor runs a produce phase that is meant to end at its time limit.
func produceFor(ctx context.Context, n *nodes, scenario, setting string, round int, w work) error {
	w.mode, w.size, w.cut = "produce", consoleRecordBytes, true
	t := trial{scenario: scenario, setting: setting, phases: []phase{{name: "produce", work: w}}}
	return n.b.measure(ctx, n.peer, t, func(ph phase, x result.Phase) error {
		x.CutShort = false
		return n.b.keep(t, n.peer, round)(ph, x)
	})
}

func (s *consoleSuite) measureWatched(ctx context.Context, n *nodes) error {
	w := work{mode: "produce", partitions: watchedPartitions, size: consoleRecordBytes, records: recordsOf(n.b.o.warmGB, consoleRecordBytes)}
	if err := n.warmUp(ctx, w); err != nil {
		return err
	}
	defer n.profile(ctx, s.profile, "watched")()
	w.records, w.maxTime = recordsOf(s.gb, consoleRecordBytes), s.length
	return alternate(2*n.b.o.rounds, unwatched, watched, func(round int, setting string) error {
		watching, stop := context.WithCancel(ctx)
		var polls errgroup.Group
		for path, interval := range watchers {
			if setting == watched {
				polls.Go(func() error { return poll(watching, n.url(path), interval) })
			}
		}
		err := produceFor(ctx, n, "watched", setting, round, w)
		stop()
		return errors.Join(err, polls.Wait())
	})
}

// poll requests a URL at intervals until ctx ends.
func poll(ctx context.Context, url string, interval time.Duration) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		if _, err := get(ctx, url); err != nil && ctx.Err() == nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// pageRequests are the phases of the pages scenario. The first is the reference for the others.
var pageRequests = []string{"Metadata request", "topics page", "overview page"}

// measurePages times each request after a pause, so that a page cannot come from the console's caches.
func (s *consoleSuite) measurePages(ctx context.Context, n *nodes) error {
	prefix := n.b.newTopic()
	if err := n.b.o.load(ctx, n.peer, prefix, work{mode: "create", topics: s.topics}, nil); err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(n.addr))
	if err != nil {
		return err
	}
	defer client.Close()
	metadata := func() error {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.SeedBrokers()[0])
		if err == nil && len(resp.Topics) < s.topics {
			err = fmt.Errorf("the metadata has only %d topics", len(resp.Topics))
		}
		return err
	}
	// A page that reports a problem may also have status 200.
	page := func(path, want string) func() error {
		return func() error {
			body, err := get(ctx, n.url(path))
			if err == nil && !bytes.Contains(body, []byte(want)) {
				err = fmt.Errorf("the page %s does not contain %q", path, want)
			}
			return err
		}
	}
	requests := []func() error{metadata, page("/topics", prefix), page("/", withCommas(s.topics))}
	for round := range n.b.o.rounds + 1 { // round 0 opens the connections
		for i, request := range requests {
			if round > 0 && i > 0 {
				time.Sleep(s.pause)
			}
			began := time.Now()
			if err := request(); err != nil {
				return err
			}
			x := result.Phase{Phase: pageRequests[i], Topics: s.topics, Seconds: time.Since(began).Seconds()}
			if round == 0 {
				continue
			}
			if err := n.b.rows.add(row{Scenario: "pages", Peer: n.name, Round: round, Time: time.Now(), Phase: x}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *consoleSuite) comparisons(r *rows) []comparison {
	produce := func(scenario, setting string, partitions int) cell {
		return cell{scenario: scenario, phase: "produce", partitions: partitions, setting: setting}
	}
	without, with := produce("watched", unwatched, watchedPartitions), produce("watched", watched, watchedPartitions)
	batches := fmt.Sprintf("batches of %d records", httpBatchRecords)
	rssMB := func(x row) float64 { return x.BrokerRSSMiB * (1 << 20) / 1e6 }
	out := []comparison{
		{name: "produce, MB/s", cell: without, figure: mbPerS},
		{"produce with the console open and scrapes, MB/s", with, mbPerS, 0, true, 0.97, ours, unwatched},
		{name: "produce, CPU s/GB", cell: without, figure: cpuPerGB, places: 2},
		{name: "produce with the console open and scrapes, CPU s/GB", cell: with, figure: cpuPerGB, places: 2},
		{name: batches + ", Kafka protocol, MB/s", cell: produce("http", overKafka, 1), figure: mbPerS},
		{batches + ", HTTP, MB/s", produce("http", overHTTP, 1), mbPerS, 0, true, 1.0 / 3, ours, overKafka},
		{"idle RSS, MB", cell{scenario: "footprint", phase: "idle"}, rssMB, 1, false, footprintMB, fixedBound, ""},
		{name: "idle RSS after a visit to the console, MB", cell: cell{scenario: "footprint", phase: "visited"}, figure: rssMB, places: 1},
	}
	ms := func(x row) float64 { return 1000 * x.Seconds }
	reference, _ := r.spread(cell{scenario: "pages", phase: pageRequests[0], peer: ours}, ms)
	for i, name := range pageRequests {
		c := comparison{name: withCommas(s.topics) + " topics, " + name + ", ms", cell: cell{scenario: "pages", phase: name}, figure: ms, places: 1}
		if i > 0 {
			c.factor = 2*reference.median + 100
		}
		out = append(out, c)
	}
	return slices.DeleteFunc(out, func(c comparison) bool { return !s.has(c.cell.scenario) })
}

func (s *consoleSuite) print(w io.Writer, r *rows) {
	fmt.Fprint(w, "One node, acks=all, 1 KiB records. A page may take twice as long as the Metadata request, plus 100 ms.\n\n")
	printComparisons(w, r, s.comparisons(r), s.limits)
}

func (s *consoleSuite) judge(r *rows) []verdict {
	return judgeComparisons(r, s.comparisons(r), s.limits)
}
