package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"

	"millrace/bench/load/measure"
	"millrace/bench/load/result"
)

// workerBatch is the most jobs that a worker of the http scenario takes at once.
const workerBatch = 10

// measureHTTPWorkers empties equal queues in both protocols, with the same number of workers and the same batches.
func (s *workQueuesSuite) measureHTTPWorkers(ctx context.Context, n *nodes) error {
	defer n.profile(ctx, "http")()
	measure.SpareCollector() // as in the load client
	return alternate(s.warmRounds+n.o.rounds, overKafka, overHTTP, func(round int, setting string) error {
		w, keep := s.backlog("share", s.jobs), n.keepWarm("http", setting, round-s.warmRounds)
		w.fetchRecords = workerBatch
		return n.onQueue(ctx, "{}", func(queue string) error {
			if setting == overKafka {
				return n.o.load(ctx, n.peer, queue, w, keep)
			}
			w.mode = "produce"
			if err := n.o.load(ctx, n.peer, queue, w, nil); err != nil { // a missing job fails the phase below
				return err
			}
			x, err := n.drainOverHTTP(ctx, queue, w)
			if err != nil {
				return err
			}
			return keep(x)
		})
	})
}

// drainOverHTTP measures the time until every job of a queue is accepted. A job that is delivered twice counts once.
func (n *nodes) drainOverHTTP(ctx context.Context, queue string, w work) (result.Phase, error) {
	ctx, cancel := context.WithTimeout(ctx, w.maxTime)
	defer cancel()
	seen := make([]atomic.Bool, w.records) // by offset
	stretch, err := measure.Begin(n.pids)
	if err != nil {
		return result.Phase{}, err
	}
	var workers sync.WaitGroup
	for range w.consumers {
		workers.Go(func() {
			defer cancel()
			for stretch.Done.Load() < w.records {
				jobs, err := n.receiveAndAccept(ctx, queue, w.fetchRecords)
				if err != nil && stretch.Done.Load() < w.records {
					stretch.Fail(fmt.Errorf("after %d of %d jobs: %w", stretch.Done.Load(), w.records, err))
					return
				}
				for _, j := range jobs {
					if !seen[j.Offset].Swap(true) {
						stretch.Done.Add(1)
					}
				}
			}
		})
	}
	workers.Wait()
	return stretch.End(result.Phase{Phase: "share", Topics: 1, Partitions: 1, Consumers: w.consumers, Size: w.size, Acks: "all"}, w.records, nil, nil)
}

// httpJob is a job as the HTTP API returns it. The value is decoded because a real worker needs it.
type httpJob struct {
	Offset         int64
	Value, Receipt string
}

// receiveAndAccept waits up to a minute for jobs, and returns them when their acceptance is stored.
func (n *nodes) receiveAndAccept(ctx context.Context, queue string, most int) ([]httpJob, error) {
	url := n.url("/v1/queues/" + queue)
	body, err := call(ctx, http.MethodPost, fmt.Sprint(url, "/receive?wait=60&max=", most), nil)
	if err != nil {
		return nil, err
	}
	var received struct{ Jobs []httpJob }
	if err := json.Unmarshal(body, &received); err != nil || len(received.Jobs) == 0 {
		return nil, err
	}
	var receipts []string
	for _, j := range received.Jobs {
		receipts = append(receipts, j.Receipt)
	}
	if body, err = json.Marshal(map[string]any{"receipts": receipts}); err != nil {
		return nil, err
	}
	if _, err := call(ctx, http.MethodPost, url+"/accept", body); err != nil {
		return nil, err
	}
	return received.Jobs, nil
}
