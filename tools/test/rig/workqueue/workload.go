package workqueue

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

const (
	attempts     = 3
	lockDuration = 1500 * time.Millisecond
	maxBytes     = 16 << 10
	workerCount  = 2
	// pause separates the batches of a producer, and the attempts after an error.
	pause = 200 * time.Millisecond
	// callTimeout keeps a worker from waiting for one partition while it could serve the others.
	callTimeout = 3 * time.Second
)

// BrokerSettings allow the short locks of a Workload.
var BrokerSettings = []string{"group.share.min.record.lock.duration.ms=1000"}

var specs = []spec{
	{name: "tasks", partitions: 2},
	{name: "tasks-ordered", partitions: 3, ordered: true},
	{name: "tasks-purged", partitions: 1, purged: true},
}

// Workload is the clients of a run, and the record of what they were told.
type Workload struct {
	nodes  rig.Nodes
	queues []*queue

	operators, producers, workers goroutines
	stopAll                       context.CancelFunc
}

// goroutines is a set of them that stop together.
type goroutines struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func (c *goroutines) stop() {
	c.cancel()
	c.running.Wait()
}

// Start creates the queues and starts the clients. It returns when all of them make progress.
func Start(ctx context.Context, bootstrap string, nodes rig.Nodes, seed uint64) (_ *Workload, err error) {
	alive, stopAll := context.WithCancel(ctx)
	w := &Workload{nodes: nodes, stopAll: stopAll}
	defer func() {
		if err != nil {
			w.Close()
		}
	}()
	for _, c := range []*goroutines{&w.operators, &w.producers, &w.workers} {
		c.ctx, c.cancel = context.WithCancel(alive)
	}
	seeds := rand.New(rand.NewPCG(seed, 0))
	start := func(c *goroutines, run func(context.Context, *rand.Rand)) {
		rng := rand.New(rand.NewPCG(seed, seeds.Uint64()))
		c.running.Go(func() { run(c.ctx, rng) })
	}
	for _, s := range specs {
		q, err := createQueue(alive, bootstrap, nodes, s)
		if err != nil {
			return nil, fmt.Errorf("create queue %s: %w", s.name, err)
		}
		w.queues = append(w.queues, q)
		for p := range s.partitions {
			start(&w.producers, func(ctx context.Context, rng *rand.Rand) { q.produce(ctx, rng, p) })
		}
		for range workerCount {
			start(&w.workers, q.work)
		}
		start(&w.workers, q.consume)
		if s.purged {
			start(&w.operators, q.purge)
		} else {
			start(&w.operators, q.redrive)
		}
	}
	if err := rig.AwaitGrowth(ctx, nodes, w.Progress, w.Failures); err != nil {
		return nil, err
	}
	return w, w.Check(ctx)
}

// Progress returns a counter for each thing that must keep happening, under the words for its standstill.
func (w *Workload) Progress() map[string]int64 {
	counters := map[string]int64{}
	for _, q := range w.queues {
		for p := range q.partitions {
			counters[fmt.Sprintf("%s-%d confirms no accepts", q.name, p)] = q.history.Accepted(p)
		}
	}
	return counters
}

// Check waits for the events that are too rare for Progress. It returns everything that has gone wrong so far.
func (w *Workload) Check(ctx context.Context) error {
	err := rig.AwaitGrowth(ctx, w.nodes, func() map[string]int64 {
		counters := map[string]int64{}
		for _, q := range w.queues {
			counters["the share consumer of "+q.name+" receives no jobs"] = q.consumed.Load()
			counters["no redrive or purge of "+q.name+" succeeds"] = q.operations.Load()
		}
		return counters
	}, w.Failures)
	if err == nil {
		return w.Failures()
	}
	for _, q := range w.queues {
		if last := q.lastError.Load(); last != nil {
			err = errors.Join(err, fmt.Errorf("the last error of a redrive or purge of %s: %w", q.name, *last))
		}
	}
	return err
}

// Failures returns everything that has gone wrong so far. It sends no request.
func (w *Workload) Failures() (err error) {
	for _, q := range w.queues {
		if failed := errors.Join(q.findings.Err(), rig.Anomalies(q.history.Found())); failed != nil {
			err = errors.Join(err, fmt.Errorf("queue %s: %w", q.name, failed))
		}
	}
	return err
}

// Finish stops the producers and waits until the queues are empty. It then checks the fate of every job.
func (w *Workload) Finish(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*rig.Patience)
	defer cancel()
	defer context.AfterFunc(ctx, w.stopAll)() // a producer would otherwise wait for a full queue for ever
	w.operators.stop()
	w.producers.stop()
	if err := rig.Together(w.queues, func(q *queue) error { return q.drain(ctx) }); err != nil {
		return errors.Join(err, w.Failures())
	}
	w.workers.stop()
	for _, q := range w.queues {
		var remaining []history.JobLetter
		err := rig.Eventually(ctx, w.nodes, func(ctx context.Context) (err error) {
			remaining, err = q.allLetters(ctx)
			return err
		})
		if err != nil {
			return fmt.Errorf("list the dead letters of %s: %w", q.name, err)
		}
		q.history.Check(remaining)
	}
	return w.Failures()
}

// Summary says what the run has covered.
func (w *Workload) Summary() string {
	var lines []string
	for _, q := range w.queues {
		n := q.history.Counts()
		lines = append(lines, fmt.Sprintf("queue %s: %d jobs, %d deliveries (%d to the share consumer), %d accepted, %d accepted without "+
			"confirmation, %d dead letters, %d expired or purged, %d redrives or purges; %d finished jobs delivered by a deposed leader",
			q.name, n.Acknowledged, n.Deliveries, q.consumed.Load(), n.Accepted, n.Unconfirmed, n.DeadLetters, n.Dropped, q.operations.Load(), n.ByDeposedLeader))
	}
	return strings.Join(lines, "\n")
}

// Close stops the clients without any check.
func (w *Workload) Close() { w.stopAll() }
