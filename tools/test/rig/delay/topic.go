package delay

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/queues"
	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

// topic is one topic of a Workload with its clients.
type topic struct {
	name, bootstrap string
	nodes           rig.Nodes
	history         *history.Delays
	findings        rig.Findings
	// admin cancels messages and asks for offsets. producer is idempotent.
	admin, producer, reader *kgo.Client
}

// newTopic creates a topic. With a retention of 0, it deletes records after the reader's commit. The clients end with ctx.
func newTopic(ctx context.Context, bootstrap string, nodes rig.Nodes, name string, retention time.Duration) (t *topic, err error) {
	config := map[string]*string{"queue.features": new("delay"), "min.insync.replicas": new("2"), "segment.ms": new("2000")}
	if retention > 0 {
		config["retention.ms"] = new(fmt.Sprint(retention.Milliseconds()))
	} else {
		config["retention.consumed.groups"] = &name
	}
	if err := rig.CreateTopic(ctx, bootstrap, name, Partitions, config); err != nil {
		return nil, err
	}
	t = &topic{name: name, bootstrap: bootstrap, nodes: nodes, history: history.NewDelays(Partitions, retention, time.Now())}
	var errs [3]error
	t.admin, errs[0] = t.connect(ctx)
	t.producer, errs[1] = t.connect(ctx, kgo.ProducerBatchCompression(kgo.Lz4Compression()))
	t.reader, errs[2] = t.connect(ctx, kgo.ConsumeTopics(name), kgo.FetchMaxWait(200*time.Millisecond))
	return t, errors.Join(errs[:]...)
}

func (t *topic) connect(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	opts = append(opts, kgo.WithContext(ctx), kgo.DefaultProduceTopic(t.name), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	return kgo.NewClient(append(rig.ImpatientOptions(t.bootstrap), opts...)...)
}

// read gives the topic's records to the history, and offers its position for a commit, until ctx ends.
func (t *topic) read(ctx context.Context, positions chan<- kadm.Offsets) {
	defer close(positions)
	var last [Partitions]*kgo.Record
	for ctx.Err() == nil {
		fetches := t.reader.PollFetches(ctx)
		fetches.EachError(func(_ string, p int32, err error) { // other errors are normal during a fault
			if _, ok := errors.AsType[*kgo.ErrDataLoss](err); ok {
				t.findings.Add(history.Violation{Kind: history.Changed, Partition: p, Text: err.Error()})
			}
		})
		now := time.Now()
		for r := range fetches.RecordsAll() {
			t.history.Deliver(r.Partition, history.Record{Offset: r.Offset, Value: r.Value}, dueTime(r), r.Timestamp, now)
			last[r.Partition] = r
		}
		var position kadm.Offsets
		for _, r := range last {
			if r != nil {
				position.AddOffset(t.name, r.Partition, r.Offset+1, r.LeaderEpoch)
			}
		}
		select {
		case positions <- position:
		default: // a coordinator that is down must not hold the reader up
		}
	}
}

// commit commits some of the reader's positions, in the group with the topic's name.
func (t *topic) commit(ctx context.Context, positions <-chan kadm.Offsets) {
	for position := range positions {
		_, _ = kadm.NewClient(t.admin).CommitOffsets(ctx, t.name, position) // the next commit replaces one that has failed
		time.Sleep(time.Second)
	}
}

// observeLogStart tells the history which originals have been deleted.
func (t *topic) observeLogStart(ctx context.Context) error {
	return rig.Eventually(ctx, t.nodes, func(ctx context.Context) error {
		starts, err := rig.StartOffsets(ctx, kadm.NewClient(t.admin), t.name)
		for p, start := range starts {
			t.history.LogStartsAt(p, start, time.Now())
		}
		return err
	})
}

// drain cancels the messages that are not due soon, and waits until the reader has received everything else. The
// producers must have stopped.
func (t *topic) drain(ctx context.Context) error {
	if err := t.producer.Flush(ctx); err != nil {
		return err
	}
	for p := range int32(Partitions) {
		err := rig.Eventually(ctx, t.nodes, func(ctx context.Context) error {
			return t.cancel(ctx, p, t.history.Pending(p, time.Now().Add(shortDelay)), history.Promised)
		})
		if err != nil {
			return fmt.Errorf("cancel the remaining messages: %w", err)
		}
	}
	err := rig.Eventually(ctx, t.nodes, func(ctx context.Context) error {
		time.Sleep(tick)
		page, err := queues.ListWaiting(ctx, t.admin, queues.WaitingQuery{Topic: t.name, Limit: 1})
		if err == nil && len(page.Messages) > 0 {
			m := page.Messages[0]
			return fmt.Errorf("%w: offset %d of partition %d still waits; it is due at %d",
				rig.ErrAnomaly, m.Offset, m.Partition, m.Timestamp.UnixMilli())
		}
		return err
	})
	if err != nil {
		return err
	}
	// Nothing is released any more. Once the reader has one more message of each partition, it has seen every duplicate.
	for p := range int32(Partitions) {
		t.send(ctx, t.producer, p, 0, false, history.Unsettled, t.acknowledged)
	}
	if err := t.producer.Flush(ctx); err != nil {
		return err
	}
	return rig.Eventually(ctx, t.nodes, func(context.Context) error {
		time.Sleep(tick)
		return rig.Anomalies(t.history.Lost())
	})
}

func (t *topic) failures() error {
	return t.explain(errors.Join(t.findings.Err(), rig.Anomalies(t.history.Found())))
}

func (t *topic) explain(err error) error {
	if err != nil {
		return fmt.Errorf("topic %s: %w", t.name, err)
	}
	return nil
}

// dueTime returns the time for which the broker has scheduled a released record. A record that was due on arrival has only its timestamp.
func dueTime(r *kgo.Record) time.Time {
	for _, h := range r.Headers {
		if ms, err := strconv.ParseInt(string(h.Value), 10, 64); h.Key == "millrace.due.at" && err == nil {
			return time.UnixMilli(ms)
		}
	}
	return r.Timestamp
}
