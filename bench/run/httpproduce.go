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
	defer n.profile(ctx, s.profile, "http")()
	w := work{raw: true, lockstep: httpBatchRecords, producers: s.clients, records: recordsOf(s.gb, consoleRecordBytes), maxTime: s.length / 2}
	return alternate(n.b.o.rounds, overKafka, overHTTP, func(round int, setting string) error {
		if setting == overKafka {
			return produceFor(ctx, n, "http", setting, round, w)
		}
		topic := n.b.newTopic()
		if err := n.b.o.load(ctx, n.peer, topic, work{mode: "create"}, nil); err != nil {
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
		if err := n.b.keepTogether(trial{scenario: "http", setting: setting}, n.peer, round, "produce", x, false); err != nil {
			return err
		}
		return n.b.o.remove(ctx, n.peer, w, topic)
	})
}

func postBatches(ctx context.Context, n *nodes, topic string, w work) (x result.Phase, err error) {
	values, err := payload.Values("text", consoleRecordBytes)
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
	return stretch.End(result.Phase{Topics: 1, Partitions: 1, Producers: w.producers, Size: consoleRecordBytes, Acks: "all"}, 0, nil, nil)
}
