package main

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"millrace/bench/load/measure"
	"millrace/bench/load/payload"
	"millrace/bench/load/result"
)

const (
	httpBatchRecords = 100
	// The settings of the http scenario.
	overKafka, overHTTP = "Kafka protocol", "HTTP"
)

// measureHTTPProduce sends the same values to one partition in both protocols. In both, the requests are encoded in
// advance, and each client waits for a response before it sends again.
func (s *consoleSuite) measureHTTPProduce(ctx context.Context, n *nodes) error {
	defer n.profile(ctx, "http")()
	w := work{raw: true, lockstep: httpBatchRecords, producers: s.clients, records: recordsOf(s.gb, recordBytes), maxTime: s.length / 2}
	return alternate(n.o.rounds, overKafka, overHTTP, func(round int, setting string) error {
		if setting == overKafka {
			return produceFor(ctx, n, "http", setting, round, w)
		}
		topic := n.newTopic()
		if err := n.o.load(ctx, n.peer, topic, work{mode: "create"}, nil); err != nil {
			return err
		}
		unix.Sync()
		x, err := postBatches(ctx, n, topic, w)
		if err != nil {
			return err
		}
		if err := awaitRecords(ctx, []string{n.addr}, x.Records, topic); err != nil {
			return err
		}
		if err := n.keep(trial{scenario: "http", setting: setting}, n.peer, round)(x); err != nil {
			return err
		}
		return n.o.remove(ctx, n.peer, w, topic)
	})
}

func postBatches(ctx context.Context, n *nodes, topic string, w work) (x result.Phase, err error) {
	values, err := payload.Values("text", recordBytes)
	if err != nil {
		return x, err
	}
	var records []map[string]string
	for _, value := range values[:httpBatchRecords] {
		records = append(records, map[string]string{"value": string(value)})
	}
	body, err := json.Marshal(map[string]any{"records": records})
	if err != nil {
		return x, err
	}
	stretch, err := measure.Begin(n.pids)
	if err != nil {
		return x, err
	}
	url, end := n.url("/v1/topics/"+topic+"/records"), time.Now().Add(w.maxTime)
	var clients sync.WaitGroup
	for range w.producers {
		clients.Go(func() {
			for time.Now().Before(end) && stretch.Done.Load() < w.records {
				if _, err := call(ctx, http.MethodPost, url, body); err != nil {
					stretch.Fail(err)
					return
				}
				stretch.Done.Add(httpBatchRecords)
			}
		})
	}
	clients.Wait()
	return stretch.End(result.Phase{Phase: "produce", Topics: 1, Partitions: 1, Producers: w.producers, Size: recordBytes, Acks: "all"}, 0, nil, nil)
}
