package matrix

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/test/rig"
)

const (
	queueMaxBytes = 900_000
	queueRecords  = 200 // of 10,000 bytes, so that the queue fills again with batches in flight
)

// queue checks that producers wait for a full queue. It runs the clients that retry until a timeout by default.
func (m *matrix) queue(ctx context.Context) error {
	if m.cluster == nil { // another broker has no queue.max.bytes
		return nil
	}
	m.eachClient(func(c client) {
		if slices.Contains([]string{"java", "confluent-kafka", "franz-go"}, c.name) {
			m.report.cell("full queue "+c.name, fmt.Sprintf("%d records, once each and in order", queueRecords), m.writeToFullQueue(ctx, c))
		}
	})
	return nil
}

func queueValue(i int) []byte { return fmt.Appendf(nil, "%010000d", i) }

// writeToFullQueue starts an idempotent producer on a full queue, and begins to consume once a batch has been refused.
func (m *matrix) writeToFullQueue(ctx context.Context, c client) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	name := "queue-" + slug(c.name)
	cl, err := m.connect(kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer cl.Close()
	configs := map[string]*string{
		"retention.consumed.groups": &name, "queue.max.bytes": new(strconv.Itoa(queueMaxBytes)), "max.message.bytes": new("4194304"),
	}
	if _, err := kadm.NewClient(cl).CreateTopic(ctx, 1, int16(m.nodes), configs, name); err != nil {
		return err
	}
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: name, Value: make([]byte, queueMaxBytes)}).FirstErr(); err != nil {
		return err
	}
	var records []record
	for i := range queueRecords {
		records = append(records, record{timestamp: time.Now().UnixMilli(), value: queueValue(i)})
	}
	path := filepath.Join(m.dir, name+".records")
	if err := writeRecords(path, records); err != nil {
		return err
	}
	drained := make(chan error, 1)
	go func() { drained <- m.drainQueue(ctx, name) }()
	targets := []map[string]any{{"topic": name, "codec": "none", "idempotent": true}}
	if err := m.runProgram(ctx, c, map[string]any{"op": "produce", "records": path, "targets": targets}, func(line) {}); err != nil {
		return err
	}
	return <-drained
}

// drainQueue reads and commits the records of a queue, in the group of the same name.
func (m *matrix) drainQueue(ctx context.Context, name string) error {
	for !m.logged("topic=" + name + " partition=0 code=NOT_ENOUGH_REPLICAS") {
		if rig.Sleep(ctx, 50*time.Millisecond) != nil {
			return fmt.Errorf("no batch was refused: %w", ctx.Err())
		}
	}
	cl, err := m.connect(kgo.ConsumerGroup(name), kgo.ConsumeTopics(name), kgo.DisableAutoCommit())
	if err != nil {
		return err
	}
	defer cl.Close()
	for next := 0; next < queueRecords; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read record %d: %w", next, err)
		}
		for _, r := range fetches.Records() {
			if r.Offset == 0 { // it has filled the queue
				continue
			}
			if !bytes.Equal(r.Value, queueValue(next)) {
				return fmt.Errorf("got record %s, want %d", bytes.TrimLeft(r.Value, "0"), next)
			}
			next++
		}
		if err := cl.CommitUncommittedOffsets(ctx); err != nil {
			return err
		}
	}
	return nil
}

// logged reports whether the output of any node contains text.
func (m *matrix) logged(text string) bool {
	for _, n := range m.cluster.Nodes {
		if output, _ := os.ReadFile(n.Log); bytes.Contains(output, []byte(text)) { // the caller tries again
			return true
		}
	}
	return false
}
