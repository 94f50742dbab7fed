package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"millrace/bench/load/result"
)

// consoleSuite measures what the console, the metrics and the HTTP API cost on one Millrace node.
type consoleSuite struct {
	topics, clients int
	gb              float64
	length, pause   time.Duration
	limits          []verdict
}

const (
	watchedPartitions = 16
	// The settings of the watched scenario.
	unwatched, watched = "unwatched", "watched"
	// footprintMB bounds both the idle memory and the binary.
	footprintMB = 60
)

// watchers are the requests of an open overview page and of Prometheus.
var watchers = map[string]time.Duration{"/": 3 * time.Second, "/plots": 5 * time.Second, "/metrics": time.Second}

func (s *consoleSuite) contenders() []contender { return the(ours) }

func (s *consoleSuite) flags(f *flag.FlagSet, o *options) {
	only := []string{ours}
	o.scenarios = []scenario{
		{"start", noCluster, only, measureStarts},
		{"footprint", emptyNode, only, s.measureFootprint},
		{"watched", singleNode, only, s.measureWatched},
		{"http", singleNode, only, s.measureHTTPProduce},
		{"pages", emptyNode, only, s.measurePages},
	}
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
	return nil
}

func (s *consoleSuite) measureFootprint(ctx context.Context, n *nodes) error {
	release := n.o.program("millrace-release")
	defer os.Remove(release)
	// tools/release/packages/dist.sh links with the same flags.
	if err := command(ctx, "go", "build", "-trimpath", "-tags=uring", "-ldflags=-checklinkname=0 -w", "-o", release, "./tools/millrace"); err != nil {
		return err
	}
	binary, err := os.Stat(release)
	if err != nil {
		return err
	}
	s.limits = append(s.limits, limit("size of the release binary, MB", float64(binary.Size())/1e6, footprintMB))
	time.Sleep(s.pause)
	if err := n.keepIdle("footprint", "idle", n.peer); err != nil {
		return err
	}
	for path := range watchers {
		if _, err := get(ctx, n.url(path)); err != nil {
			return err
		}
	}
	time.Sleep(s.pause)
	return n.keepIdle("footprint", "visited", n.peer)
}

// alternate calls measure for two settings in each round. The order changes between rounds, so that a drift of the
// machine favors neither.
func alternate[T any](rounds int, first, second T, measure func(round int, setting T) error) error {
	for round := 1; round <= rounds; round++ {
		for _, setting := range []T{first, second} {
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
	w.size, w.cut = recordBytes, true
	t := trial{scenario: scenario, setting: setting, phases: phasesOf(w, "produce"), openEnded: true}
	return n.measure(ctx, n.peer, t, n.keep(t, n.peer, round))
}

func (s *consoleSuite) measureWatched(ctx context.Context, n *nodes) error {
	w := work{mode: "produce", partitions: watchedPartitions, size: recordBytes, records: recordsOf(n.o.warmGB, recordBytes)}
	if err := n.warmWith(ctx, w); err != nil {
		return err
	}
	defer n.profile(ctx, "watched")()
	w.records, w.maxTime = recordsOf(s.gb, recordBytes), s.length
	return alternate(2*n.o.rounds, unwatched, watched, func(round int, setting string) error {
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
	prefix := n.newTopic()
	if err := n.o.load(ctx, n.peer, prefix, work{mode: "create", topics: s.topics}, nil); err != nil {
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
	for round := range n.o.rounds + 1 { // round 0 opens the connections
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
			if err := n.rows.add(row{Scenario: "pages", Peer: n.name, Round: round, Time: time.Now(), Phase: x}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *consoleSuite) tables(r *rows) []table {
	produce, batched := cellOf("watched", "produce", watchedPartitions), cellOf("http", "produce", 1)
	batches, topics := fmt.Sprintf("batches of %d records", httpBatchRecords), withCommas(s.topics)+" topics, "
	rssMB := figure{of: func(x row) float64 { return megabytes(x.BrokerRSSMiB) }, places: 1}
	ms := figure{of: func(x row) float64 { return 1000 * x.Seconds }, places: 1}
	page := func(name string, g goal) target {
		return target{topics + name + ", ms", cellOf("pages", name, 0), ms, g}
	}
	metadata, _ := r.spread(cellOf("pages", pageRequests[0], 0).with(ours), ms.of)
	prompt := atMost(2*metadata.median+100, fixedBound)
	return []table{{beside: rival, extra: s.limits, targets: []target{
		{"produce, MB/s", produce.in(unwatched), throughput, shown},
		{"produce with the console open and scrapes, MB/s", produce.in(watched), throughput, atLeast(0.97, ours).with(unwatched)},
		{"produce, CPU s/GB", produce.in(unwatched), cpuCost, shown},
		{"produce with the console open and scrapes, CPU s/GB", produce.in(watched), cpuCost, shown},
		{batches + ", Kafka protocol, MB/s", batched.in(overKafka), throughput, shown},
		{batches + ", HTTP, MB/s", batched.in(overHTTP), throughput, atLeast(1.0/3, ours).with(overKafka)},
		{"start with no data, ms", cellOf("start", firstStart, 0).in(onLoopback), ms, atMost(startMs, fixedBound)},
		{"restart, ms", cellOf("start", secondStart, 0).in(onLoopback), ms, atMost(startMs, fixedBound)},
		{"start with no data at an address for other machines, ms", cellOf("start", firstStart, 0).in(reachable), ms, shown},
		{"restart at an address for other machines, ms", cellOf("start", secondStart, 0).in(reachable), ms, shown},
		{"idle RSS, MB", cellOf("footprint", "idle", 0), rssMB, atMost(footprintMB, fixedBound)},
		{"idle RSS after a visit to the console, MB", cellOf("footprint", "visited", 0), rssMB, shown},
		page(pageRequests[0], shown), page(pageRequests[1], prompt), page(pageRequests[2], prompt),
	}}}
}

func (s *consoleSuite) print(w io.Writer, r *rows) {
	fmt.Fprint(w, "One node, acks=all, 1 KiB records. A page may take twice as long as the Metadata request, plus 100 ms.\n\n")
}
