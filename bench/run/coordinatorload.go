package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/load/launch"
	"millrace/bench/load/result"
)

const (
	// probedKeys is enough groups or transactional IDs to have some in each of the 50 partitions of an internal topic.
	probedKeys = 500
	// loadPoll is the resolution of the load time.
	loadPoll = 10 * time.Millisecond
)

// coordinatorLoad measures how a single node loads a coordinator's state after a clean restart.
type coordinatorLoad struct {
	scenario string
	// probe fails until the node has loaded every partition. complete then checks that nothing is missing.
	probe, complete func(context.Context) error
}

func (l coordinatorLoad) measure(ctx context.Context, n *nodes) error {
	for round := 1; round <= n.o.rounds; round++ {
		if err := n.stop(); err != nil {
			return err
		}
		var answered, loaded time.Time
		began, probed := time.Now(), make(chan error, 1)
		go func() {
			var err error
			answered, loaded, err = l.awaitLoaded(ctx, n.addr)
			probed <- err
		}()
		pids, err := launch.StartAgain(ctx, n.program, n.dir, n.port, n.sets)
		if err != nil {
			return err
		}
		n.pids = pids
		if err := <-probed; err != nil {
			return err
		}
		usage, err := n.usage() // before the check below adds to it
		if err != nil {
			return err
		}
		if err := l.complete(ctx); err != nil {
			return err
		}
		fmt.Fprintf(os.Stderr, "%s, round %d, %s: loaded %.2f s after the start\n", l.scenario, round, n.name, loaded.Sub(began).Seconds())
		for phase, from := range map[string]time.Time{"restart": began, "load": answered} {
			x := result.Phase{Phase: phase, Seconds: loaded.Sub(from).Seconds(), BrokerRSSMiB: usage.RSSMiB}
			if err := n.rows.add(row{Scenario: l.scenario, Peer: n.name, Round: round, Time: loaded, Phase: x}); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitLoaded returns the times at which a starting node first responds, and first passes the probe.
func (l coordinatorLoad) awaitLoaded(ctx context.Context, addr string) (answered, loaded time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(loadPoll) {
		// A broker may hold the probe's request until it has loaded the state.
		if answered.IsZero() {
			if _, err = ask[*kmsg.ApiVersionsResponse](ctx, addr, kmsg.NewPtrApiVersionsRequest()); err != nil {
				continue
			}
			answered = time.Now()
		}
		if err = l.probe(ctx); err == nil {
			return answered, time.Now(), nil
		}
	}
	return answered, loaded, fmt.Errorf("wait for the coordinator: %w: %w", ctx.Err(), err)
}

// loadTargets returns the targets of a coordinatorLoad. what says how much state there is.
func loadTargets(scenario, what string) []target {
	return []target{
		{what + ", process start until loaded, s", cellOf(scenario, "restart", 0), duration, atMost(0.5, rival)},
		{what + ", first response until loaded, s", cellOf(scenario, "load", 0), duration, atMost(0.5, rival)},
		{what + ", RSS once loaded, MiB", cellOf(scenario, "load", 0), memory, atMost(0.5, rival)},
	}
}
