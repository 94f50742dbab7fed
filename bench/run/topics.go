package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// topicsSuite sends the same load to a growing number of single-partition topics.
type topicsSuite struct {
	countText    string
	counts       []int
	gb           float64
	limit        time.Duration
	rocketText   string
	rocketCounts []int
	recordBytes  int
}

const (
	// topicsProducers is the number of connections. Each has five requests in flight.
	topicsProducers = 4
	// warmTopics is the number of topics of the warm-up.
	warmTopics = 64
)

func (s *topicsSuite) flags(f *flag.FlagSet, o *options) {
	o.scenarios = []scenario{{measure: s.measure}}
	f.StringVar(&s.countText, "counts", "1,64,256,1024,4096,10000", "numbers of topics, comma-separated")
	f.IntVar(&o.rounds, "rounds", 2, "rounds of each number of topics")
	f.Float64Var(&s.gb, "gb", 1.5, "GB of record values per phase")
	f.DurationVar(&s.limit, "limit", time.Minute, "stop a phase after this long and report its partial result")
	f.StringVar(&s.rocketText, "rocketmq-counts", "1,64,256,1024,4096", "those of --counts with which RocketMQ is measured")
	f.IntVar(&s.recordBytes, "record-bytes", 1024, "record value size in bytes")
}

func (s *topicsSuite) check(o *options, quick bool) (err error) {
	if quick {
		s.countText, s.rocketText, s.gb, s.limit = "1,64,1024", "1,64", 0.1, 5*time.Second
	}
	if s.counts, err = parseInts("counts", s.countText); err != nil {
		return err
	}
	s.rocketCounts, err = parseInts("rocketmq-counts", s.rocketText)
	return err
}

func (s *topicsSuite) contenders() []contender { return the(rival, ours, rocketmq) }

func (s *topicsSuite) measure(ctx context.Context, b *nodes) error {
	b.rows.lenient = true
	warm := s.work(warmTopics)
	warm.records = recordsOf(b.o.warmGB, s.recordBytes)
	if err := b.warmUp(ctx, b.peers, phase{work: warm}); err != nil {
		return err
	}
	one := warm
	one.topics = 1
	// The numbers of topics alternate too, because each is compared with one topic.
	failedAt := map[string]int{} // the number of topics with which a contender failed
	for round := 1; round <= b.o.rounds; round++ {
		for _, n := range s.counts {
			t := trial{
				scenario: "topics", setting: topicsText(n), rewarm: &one,
				phases: []phase{{name: "first", work: s.work(n)}, {name: "warm", work: s.work(n)}},
			}
			for _, p := range b.peers {
				if most, failed := failedAt[p.name]; failed && n >= most || p.name == rocketmq && !slices.Contains(s.rocketCounts, n) {
					continue
				}
				err := b.measure(ctx, p, t, b.keep(t, p, round))
				if p.renewed {
					p.kill() // thousands of idle topics would take CPU time from the next broker
				}
				if err == nil {
					continue
				}
				if ctx.Err() != nil || !b.rows.mayFail(p.name) {
					return err
				}
				b.rows.note("skipping %s after it failed with %s: %v", p.name, t.setting, err)
				failedAt[p.name] = n
			}
		}
	}
	return nil
}

// work returns one phase, which sends pre-encoded batches to n topics.
func (s *topicsSuite) work(n int) work {
	return work{
		mode: "produce", topics: n, size: s.recordBytes, records: recordsOf(s.gb, s.recordBytes),
		producers: topicsProducers, raw: true, maxTime: s.limit, cut: true,
	}
}

func topicsText(n int) string {
	if n == 1 {
		return "1 topic"
	}
	return withCommas(n) + " topics"
}

func (s *topicsSuite) print(w io.Writer, r *rows) {
	fmt.Fprintf(w, "%d connections with five requests of %.1f MB in flight each, acks=all, records of %d bytes; a request to many topics has a batch of at least %d records for each of up to %d topics.\n",
		topicsProducers, float64(rawBytes)/1e6, s.recordBytes, rawRecords, max(rawBytes/s.recordBytes/rawRecords, 1))
	fmt.Fprint(w, "RocketMQ uses its own client, with the same number and size of batches in flight, or fewer if it refuses some.\n"+
		"First: newly created topics.\n\n")
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "topics\tphase\tbroker\tMB/s\tof 1 topic\tbroker CPU s/GB\tuser\tsys\tp50 ms\tp99\tclient CPU s\tRSS MiB")
	for _, c := range r.cells(inScenarios("topics")) {
		get := func(f func(row) float64) spread { s, _ := r.spread(c, f); return s }
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%.2f\t%.2f\t%s\t%s\t%.1f\t%.0f\n", strings.TrimSuffix(strings.TrimSuffix(c.setting, "s"), " topic"), c.phase, c.peer,
			get(mbPerS).format(0), r.share(c, c.in(topicsText(1)), mbPerS), get(cpuPerGB).format(2), get(userPerGB).median, get(sysPerGB).median,
			millis(get(publishMs("p50"))), millis(get(publishMs("p99"))), get(func(x row) float64 { return x.ClientCPUS }).median, get(rssMiB).median)
	}
	t.Flush()
	fmt.Fprintln(w)
}

// tables has the same targets for new and warm topics.
func (s *topicsSuite) tables(*rows) []table {
	var out []target
	for _, phase := range []string{"first", "warm"} {
		name, c, one := phase+" run", cellOf("topics", phase, 0), topicsText(1)
		out = append(out,
			target{name, c.in(topicsText(1024)), throughput, atLeast(0.95, ours).with(one)},
			target{name, c.in(topicsText(4096)), throughput, atLeast(0.80, ours).with(one)},
			target{name, c.in(topicsText(4096)), throughput, atLeast(3, rocketmq)},
			target{name, c.in(topicsText(10000)), throughput, atLeast(0.80, ours).with(one)},
			target{name, c, throughput, atLeast(1, rival)})
	}
	return []table{{targets: out}}
}
