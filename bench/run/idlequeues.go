package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"millrace/bench/load/measure"
	"millrace/bench/load/result"
	"millrace/net/wait"
)

const (
	// The phases of the idle scenario.
	withoutQueues, withQueues = "without queues", "with queues"
	// queueCreators is the number of queues that are created at the same time, as in bench/mqload.
	queueCreators = 16
	// startupDivisor shortens the wait before the measurement of a broker that has only started.
	startupDivisor = 4
)

// measureIdle observes a new node, and then the same node with many empty queues. One job has passed through each, because
// a broker may put off the cost of a queue until its first use.
func (s *workQueuesSuite) measureIdle(ctx context.Context, n *nodes) error {
	if err := s.observe(ctx, n, withoutQueues, s.settle/startupDivisor); err != nil {
		return err
	}
	began := time.Now()
	if err := s.createIdleQueues(ctx, n); err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "idle, %s: created and used %d queues in %.1f s\n", n.name, s.queues, time.Since(began).Seconds())
	return s.observe(ctx, n, withQueues, s.settle)
}

// observe waits for settle, and then records the broker's use of CPU and memory as a phase.
func (s *workQueuesSuite) observe(ctx context.Context, n *nodes, name string, settle time.Duration) error {
	unix.Sync()
	wait.Sleep(ctx.Done(), settle)
	defer n.profile(ctx, "idle", name)()
	stretch, err := measure.Begin(n.pids)
	if err != nil {
		return err
	}
	if !wait.Sleep(ctx.Done(), s.idle) {
		return ctx.Err()
	}
	x, err := stretch.End(result.Phase{Phase: name}, 0, nil, nil)
	if err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "idle, %s, %s: RSS %.0f MiB, %.2f CPU s in %.0f s\n", n.name, name, x.BrokerRSSMiB, x.BrokerCPUS, x.Seconds)
	return n.rows.add(row{Scenario: "idle", Peer: n.name, Round: 1, Time: time.Now(), Phase: x})
}

func (s *workQueuesSuite) createIdleQueues(ctx context.Context, n *nodes) error {
	prefix := n.newTopic()
	if n.client == rabbitClient {
		return n.o.load(ctx, n.peer, prefix, work{mode: "create", topics: s.queues, size: shareMessageBytes, maxTime: s.limit}, nil)
	}
	defer httpClient.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(ctx, s.limit)
	defer cancel()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var next atomic.Int64
	var creators sync.WaitGroup
	for range queueCreators {
		creators.Go(func() {
			for i := next.Add(1); i <= int64(s.queues) && ctx.Err() == nil; i = next.Add(1) {
				queue := fmt.Sprintf("%s-%d", prefix, i)
				if err := n.createAndUse(ctx, queue); err != nil {
					fail(fmt.Errorf("queue %s: %w", queue, err))
				}
			}
		})
	}
	creators.Wait()
	return context.Cause(ctx)
}

// createAndUse creates a default queue and passes one job through it.
func (n *nodes) createAndUse(ctx context.Context, queue string) error {
	if err := n.createQueue(ctx, queue, "{}"); err != nil {
		return err
	}
	job := fmt.Appendf(nil, `{"records": [{"value": %q}]}`, strings.Repeat("v", shareMessageBytes))
	if _, err := call(ctx, http.MethodPost, n.url("/v1/topics/"+queue+"/records"), job); err != nil {
		return err
	}
	jobs, err := n.receiveAndAccept(ctx, queue, 1)
	if err == nil && len(jobs) == 0 {
		return errors.New("the acknowledged job is missing")
	}
	return err
}
