package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load"
	"millrace/bench/load/proc"
	"millrace/net/wait"
)

// inTurn reports whether the contenders of a scenario run at the same time, and take turns in each round.
func (s setup) inTurn() bool {
	return s == nodesInTurn || s == uncachedNodesInTurn || s == clustersInTurn
}

// runInTurn measures each scenario with all contenders as b.peers. After a failure it continues on new brokers.
func (b *bench) runInTurn(ctx context.Context) {
	var running []*nodes
	discard := func() {
		for _, n := range running {
			n.discard()
		}
		running, b.peers = nil, nil
	}
	defer discard()
	measure := func(sc scenario) error {
		ctx, cancel := context.WithTimeout(ctx, scenarioTime)
		defer cancel()
		for i := len(running); i < len(b.o.peers); i++ {
			n := &nodes{bench: b, position: i}
			running = append(running, n)
			if err := n.start(ctx, b.o.peers[i], sc.setup); err != nil {
				return err
			}
			if err := n.identify(ctx); err != nil {
				return err
			}
			b.peers = append(b.peers, n.peer)
		}
		return sc.measure(ctx, &nodes{bench: b})
	}
	for _, sc := range b.o.scenarios {
		if running != nil && running[0].setup != sc.setup {
			discard()
		}
		err := measure(sc)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			var logs []string
			for _, n := range running {
				logs = append(logs, n.saveLogs(sc.name))
			}
			b.rows.note("failed to measure %s: %v; node logs: %v", sc.name, err, logs)
			discard()
		}
	}
}

// identify asks the first node for the name and version of the product.
func (n *nodes) identify(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(n.addrOf(1, 0)))
	if err != nil {
		return err
	}
	defer client.Close()
	cluster, err := load.Describe(ctx, client)
	if err != nil {
		return fmt.Errorf("identify %s: %w", n.name, err)
	}
	n.product = cluster.Name()
	return nil
}

// awaitIdle waits a few seconds at most until the brokers that run side by side use little CPU time. A JVM goes on
// compiling after its round, which would slow down the next broker's round.
func (b *bench) awaitIdle(ctx context.Context) {
	const interval, attempts, idleCores = 300 * time.Millisecond, 10, 0.15
	var pids []int
	for _, p := range b.peers {
		for _, process := range p.processes {
			pids = append(pids, process.PID())
		}
	}
	for i := 0; i < attempts && len(b.peers) > 1; i++ {
		before, _ := proc.Of(pids...) // the measurement reports a broker that has exited
		wait.Sleep(ctx.Done(), interval)
		after, _ := proc.Of(pids...)
		if after.Since(before).CPUSeconds() < idleCores*interval.Seconds() {
			return
		}
	}
}
