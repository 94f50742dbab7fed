package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load/result"
	"millrace/net/wait"
)

// compactedSegments is the number of segments into which the topic of the compaction scenario is divided.
const compactedSegments = 12

// measureCompaction measures the latency of light traffic alone, and while another topic is compacted. It also measures the speed of
// that compaction, and of one on an idle node.
func (s *workloadsSuite) measureCompaction(ctx context.Context, n *nodes) error {
	light := traffic(lightTraffic)
	light.rate, light.maxLagBytes = lowRate, 0
	if err := s.steadyRounds(ctx, n.bench, trial{scenario: "compaction"}, light); err != nil {
		return err
	}
	light.maxTime = shortTime
	for round := 1; round <= n.o.rounds; round++ {
		for _, p := range n.peers {
			if err := s.compactionRound(ctx, n.bench, p, light, round); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *workloadsSuite) compactionRound(ctx context.Context, b *bench, p *peer, light work, round int) error {
	t := trial{scenario: "compaction", together: true, openEnded: true}
	// The raw client repeats a few prepared batches, so only the client library can send millions of keys.
	fill := work{mode: "produce", partitions: 1, size: recordBytes, records: recordsOf(s.coldGB, recordBytes), maxTime: shortTime}
	fill.keys, fill.segmentBytes = int(fill.records*2/3), max(int(s.coldGB*1e9/compactedSegments), 1<<20)
	for _, name := range []string{"idle", "loaded"} {
		topic := b.newTopic()
		if err := b.o.load(ctx, p, topic, fill, failureOf); err != nil {
			return err
		}
		b.settle(ctx)
		compact := func() error {
			seconds, err := p.compact(ctx, topic)
			if err != nil {
				return err
			}
			speed := result.Phase{Partitions: 1, Size: fill.size, Records: fill.records, Seconds: seconds}
			speed.MBPerS = speed.GB() * 1000 / seconds
			return b.keepAs(name, t, p, round)(speed)
		}
		var err error
		if name == "idle" {
			err = compact()
		} else {
			other := b.newTopic()
			err = errors.Join(b.o.loadWhile(ctx, p, other, light, compact, b.keepAs("beside", t, p, round)), b.o.retire(ctx, p, other))
		}
		if err := errors.Join(err, b.o.retire(ctx, p, topic)); err != nil {
			return err
		}
	}
	return nil
}

// compact turns compaction on for a topic with one partition, and returns how long the first pass over it took.
func (p *peer) compact(ctx context.Context, topic string) (seconds float64, _ error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(p.addrOf(1, 0)))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	// By default a cleaner looks for work only every 15 s, which would count as the time of the pass.
	if _, err := admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "log.cleaner.backoff.ms", Value: new("100")}}); err != nil {
		return 0, err
	}
	began := time.Now()
	if _, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, topic); err != nil {
		return 0, err
	}
	// Both brokers add the partition to this file at the end of a pass.
	checkpoint := filepath.Join(p.dir, "data", "cleaner-offset-checkpoint")
	if p.program == rival {
		checkpoint = filepath.Join(p.dir, "node1", "data", "cleaner-offset-checkpoint")
	}
	err = wait.ForSuccess(ctx, shortTime, pollInterval, func(context.Context) error {
		text, err := os.ReadFile(checkpoint)
		if err == nil && (!strings.Contains(string(text), "\n"+topic+" 0 ") || strings.Contains(string(text), "\n"+topic+" 0 0\n")) {
			err = fmt.Errorf("%s has not compacted topic %s", p.name, topic)
		}
		return err
	})
	return time.Since(began).Seconds(), err
}
