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

// securitySuite measures the cost of TLS and ACLs, and how well one node protects a client from others.
type securitySuite struct {
	scenarioRunner
	listeners        securedListeners
	gb               float64
	acls, handshakes int
	length, warm     time.Duration
	// lead is how long the client with a quota runs before it is measured.
	lead time.Duration
}

const (
	securityRecordBytes = 1024
	tlsPartitions       = 16
	// alone is the setting in which the paced producer has the node to itself, and beside the one in which it does not.
	alone, beside = "alone", "beside"
)

func (s *securitySuite) flags(f *flag.FlagSet, o *options) {
	both := []string{ours, rival}
	s.declare(f, []clusterScenario{
		{"tls", singleNode, both, s.measureTLS},
		{"quota", singleNode, both, s.measureQuota},
		{"acls", singleNode, both, s.measureACLs},
		{"handshakes", emptyNode, both, s.measureHandshakes},
	})
	f.IntVar(&o.rounds, "rounds", 3, "rounds of the tls scenario; the acls scenario has twice as many, each a third of --length long")
	f.Float64Var(&s.gb, "gb", 1, "GB of record values in a round of the tls scenario")
	f.IntVar(&s.acls, "acls", 50_000, "ACLs in the acls scenario")
	f.IntVar(&s.handshakes, "handshakes", 5000, "stalled TLS handshakes in the handshakes scenario")
	f.DurationVar(&s.length, "length", 5*time.Second, "length of a latency measurement; the quota is measured twice as long")
	f.DurationVar(&s.warm, "warm", 6*time.Second, "each case repeats its work for at least this long before it is measured")
	f.DurationVar(&s.lead, "lead", 11*time.Second, "time for which the client with a quota runs before it is measured; the default is Kafka's quota window")
}

func (s *securitySuite) check(_ *options, quick bool) error {
	if quick {
		s.gb, s.acls, s.handshakes, s.length, s.warm, s.lead = 0.02, 500, 50, time.Second, 0, time.Second
	}
	if s.gb <= 0 || min(s.acls, s.handshakes) < 1 || s.length <= 0 {
		return errors.New("--gb, --acls, --handshakes and --length must be positive")
	}
	return s.selectScenarios()
}

func (s *securitySuite) measure(ctx context.Context, b *bench) (err error) {
	if s.listeners, err = newSecuredListeners(b.o.dir); err != nil {
		return err
	}
	contenders := slices.Clone(b.o.peers)
	for i, c := range contenders {
		contenders[i].sets = slices.Concat(c.sets, s.listeners.settings(c.name, b.o.basePort))
	}
	return s.measureAll(ctx, b, contenders)
}

// warmUp repeats the phases on each peer, so that a JVM has compiled the code that they need.
func (s *securitySuite) warmUp(ctx context.Context, b *bench, peers []*peer, phases ...phase) error {
	for _, p := range peers {
		for began := time.Now(); time.Since(began) < s.warm; {
			if err := b.warmUp(ctx, []*peer{p}, phases...); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *securitySuite) measureTLS(ctx context.Context, n *nodes) error {
	t, peers := trial{scenario: "tls"}, []*peer{s.listeners.overTLS(n.peer)}
	for _, mode := range []string{"produce", "consume"} {
		w := work{mode: mode, partitions: tlsPartitions, size: securityRecordBytes, records: recordsOf(s.gb, securityRecordBytes)}
		t.phases = append(t.phases, phase{name: mode, work: w})
	}
	if err := s.warmUp(ctx, n.b, peers, t.phases...); err != nil {
		return err
	}
	defer n.profile(ctx, s.profile, t.scenario)()
	return n.b.rounds(ctx, n.b.o.rounds, peers, t)
}

// pacedProducer is a healthy client, which writes to a topic that exists.
type pacedProducer struct {
	b               *bench
	peer            *peer
	scenario, topic string
}

// measureAlone returns a paced producer that has been warmed up, and measured without other load.
func (s *securitySuite) measureAlone(ctx context.Context, b *bench, p *peer, scenario string, length time.Duration) (pacedProducer, error) {
	pp := pacedProducer{b, p, scenario, b.newTopic()}
	// Many small requests make a JVM compile its code sooner.
	if err := b.o.load(ctx, p, pp.topic, pacedWork(10*pacedRate, max(s.warm, time.Second)), nil); err != nil {
		return pp, err
	}
	return pp, pp.measure(ctx, alone, length)
}

func (pp pacedProducer) measure(ctx context.Context, setting string, length time.Duration) error {
	return pp.b.o.load(ctx, pp.peer, pp.topic, pacedWork(pacedRate, length), func(x result.Phase) error {
		return pp.b.keepTogether(trial{scenario: pp.scenario, setting: setting}, pp.peer, 1, "produce", x, setting == beside)
	})
}

func pacedWork(rate float64, length time.Duration) work {
	return work{mode: "produce", size: securityRecordBytes, rate: rate, records: int64(math.Ceil(rate * length.Seconds()))}
}

func (s *securitySuite) comparisons() (out []comparison) {
	for _, verb := range []string{"produce", "consume"} {
		c := cell{scenario: "tls", phase: verb, partitions: tlsPartitions}
		out = append(out,
			comparison{verb + " over TLS, MB/s", c, mbPerS, 0, true, 1.5, rival, ""},
			comparison{verb + " over TLS, CPU s/GB", c, cpuPerGB, 2, false, 0.5, rival, ""})
	}
	produce := func(scenario, setting string) cell {
		return cell{scenario: scenario, phase: "produce", partitions: 1, setting: setting}
	}
	p99, acls, stalled := publishMs("p99"), "produce with "+withCommas(s.acls)+" ACLs", withCommas(s.handshakes)+" stalled handshakes, "
	out = append(out,
		comparison{name: "produce without an authorizer, MB/s", cell: produce("acls", noAuthorizer), figure: mbPerS},
		comparison{acls + ", MB/s", produce("acls", withACLs), mbPerS, 0, true, 0.97, ours, noAuthorizer},
		comparison{name: "produce without an authorizer, CPU s/GB", cell: produce("acls", noAuthorizer), figure: cpuPerGB, places: 2},
		comparison{name: acls + ", CPU s/GB", cell: produce("acls", withACLs), figure: cpuPerGB, places: 2},
		comparison{name: "client with a 10 MB/s quota, MB/s", cell: quotaCell, figure: mbPerS, places: 2},
		comparison{"client with a 10 MB/s quota, % from it", quotaCell, quotaDeviation, 1, false, 10, fixedBound, ""},
		comparison{name: "neighbour's p99 alone, ms", cell: produce("quota", alone), figure: p99, places: 2},
		comparison{"neighbour's p99 beside that client, ms", produce("quota", beside), p99, 2, false, 2, ours, alone},
		comparison{stalled + "more RSS, MB", stalledCell, addedMB, 0, false, 200, fixedBound, ""},
		comparison{name: stalled + "open until the end", cell: stalledCell, figure: func(x row) float64 { return float64(x.Records) }},
		comparison{name: "healthy client's p99 alone, ms", cell: produce("handshakes", alone), figure: p99, places: 2},
		comparison{"healthy client's p99 beside them, ms", produce("handshakes", beside), p99, 2, false, 2, ours, alone})
	return slices.DeleteFunc(out, func(c comparison) bool { return !s.has(c.cell.scenario) })
}

func (s *securitySuite) print(w io.Writer, r *rows) {
	fmt.Fprintf(w, "One node, acks=all, 1 KiB records, TLS 1.3 with %s. Millrace flushes, and Kafka does not.\n\n", cipherSuite)
	printComparisons(w, r, s.comparisons(), nil)
}

func (s *securitySuite) judge(r *rows) []verdict { return judgeComparisons(r, s.comparisons(), nil) }
