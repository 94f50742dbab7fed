package queue

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

// The topics and groups of a Workload.
const (
	Topic           = "jobs"
	Partitions      = 3
	DeadLetterTopic = "dlq.jobs"
	ShareGroup      = "workers"
	consumerGroup   = "archivers"
	workerCount     = 3
	deliveryLimit   = 4
	lockDuration    = 1500 * time.Millisecond
)

// BrokerSettings allow the short time-outs of a Workload.
var BrokerSettings = []string{
	"group.share.min.record.lock.duration.ms=1000", "group.share.min.session.timeout.ms=1000", "group.share.min.heartbeat.interval.ms=100",
}

// Workload is the clients of a run, and the record of what they were told.
type Workload struct {
	bootstrap string
	nodes     rig.Nodes
	topicID   [16]byte
	admin     *kadm.Client
	producer  *rig.Producer
	consumer  *rig.Consumer
	shares    *history.Shares
	findings  rig.Findings
	// workers counts the workers that were killed, and heartbeats the successful heartbeats of all.
	workers, heartbeats atomic.Int64

	stopProducing, stopConsuming context.CancelFunc
	producing, consuming         sync.WaitGroup
}

// Start creates the topics and starts the clients. It returns when both groups make progress.
func Start(ctx context.Context, bootstrap string, nodes rig.Nodes, seed uint64) (_ *Workload, err error) {
	w := &Workload{bootstrap: bootstrap, nodes: nodes, shares: history.NewShares(Partitions, deliveryLimit)}
	produceCtx, stopProducing := context.WithCancel(ctx)
	consumeCtx, stopConsuming := context.WithCancel(ctx)
	w.stopProducing, w.stopConsuming = stopProducing, stopConsuming
	defer func() {
		if err != nil {
			w.Close()
		}
	}()
	untilClosed := append(slices.Clone(rig.ShortTimeouts), kgo.WithContext(consumeCtx))
	if w.admin, err = kadm.NewOptClient(append(rig.ClientOptions(bootstrap), untilClosed...)...); err != nil {
		return nil, err
	}
	if err := w.prepare(ctx); err != nil {
		return nil, err
	}
	records := history.New()
	if w.producer, err = rig.NewProducer(bootstrap, Topic, 1, seed, records, untilClosed...); err != nil {
		return nil, err
	}
	if w.consumer, err = rig.NewConsumer(bootstrap, Topic, consumerGroup, records, &w.findings, append(slices.Clone(rig.ShortTimeouts), kgo.ServerSideBalancer())...); err != nil {
		return nil, err
	}
	w.producer.Pace = rig.Pace{Every: rig.Paced(pause / 2), Burst: 20, ValueBytes: 256}
	w.producing.Go(func() { w.producer.Run(produceCtx, Partitions) })
	w.consuming.Go(func() {
		defer w.consumer.Close()
		w.consumer.Run(consumeCtx)
	})
	for i := range uint64(workerCount) {
		w.consuming.Go(func() { w.runWorkers(consumeCtx, rand.New(rand.NewPCG(seed, i))) })
	}
	if err := w.AwaitProgress(ctx); err != nil {
		return nil, err
	}
	return w, nil
}

func (w *Workload) prepare(ctx context.Context) error {
	err := errors.Join(
		rig.CreateTopic(ctx, w.bootstrap, Topic, Partitions, map[string]*string{
			"min.insync.replicas": new("2"), "retention.consumed.groups": new(ShareGroup + "," + consumerGroup),
		}),
		rig.CreateTopic(ctx, w.bootstrap, DeadLetterTopic, 1, map[string]*string{
			"min.insync.replicas": new("2"), "errors.deadletterqueue.group.enable": new("true"),
		}),
		rig.ConfigureGroup(ctx, w.bootstrap, w.nodes, ShareGroup, map[string]string{
			"share.auto.offset.reset": "earliest", "share.delivery.count.limit": fmt.Sprint(deliveryLimit),
			"share.record.lock.duration.ms": fmt.Sprint(lockDuration.Milliseconds()), "share.session.timeout.ms": "3000", "share.heartbeat.interval.ms": "200",
			"errors.deadletterqueue.topic.name": DeadLetterTopic, "errors.deadletterqueue.copy.record.enable": "true",
		}))
	if err != nil {
		return err
	}
	return rig.Eventually(ctx, w.nodes, func(ctx context.Context) error {
		topics, err := w.admin.ListTopics(ctx, Topic)
		w.topicID = topics[Topic].ID
		return errors.Join(err, topics.Error())
	})
}

// Progress returns a counter for each thing that must keep happening, under the words for its standstill.
func (w *Workload) Progress() map[string]int64 {
	counters := map[string]int64{
		"the share group answers no heartbeats":           w.heartbeats.Load(),
		"group " + consumerGroup + " receives no records": w.consumer.Records(),
	}
	for p := range int32(Partitions) {
		counters[fmt.Sprintf("%s-%d confirms no accepts", Topic, p)] = w.shares.Accepted(p)
	}
	return counters
}

// AwaitProgress waits until both groups make progress. It returns early if a check has failed.
func (w *Workload) AwaitProgress(ctx context.Context) error {
	return rig.AwaitGrowth(ctx, w.nodes, w.Progress, w.Failures)
}

// Failures returns everything that has gone wrong so far. It sends no request.
func (w *Workload) Failures() error {
	return errors.Join(w.producer.Failure(), w.findings.Err(), rig.Anomalies(w.shares.Found()))
}

// Check checks that no record was deleted before the consumer group had committed it. A record that was deleted before
// the share group had finished it shows at the end. Check returns everything that has gone wrong so far.
func (w *Workload) Check(ctx context.Context) error {
	err := rig.Eventually(ctx, w.nodes, func(ctx context.Context) error {
		starts, err := rig.StartOffsets(ctx, w.admin, Topic)
		if err != nil {
			return err
		}
		committed, err := w.consumer.Observe(ctx, w.admin, Partitions)
		for p, offset := range committed {
			if starts[p] > max(offset, 0) {
				w.findings.Add(history.Violation{Kind: history.Lost, Partition: p,
					Text: fmt.Sprintf("%s starts at %d, but group %s has committed only %d", Topic, starts[p], consumerGroup, offset)})
			}
		}
		return err
	})
	return errors.Join(err, w.Failures())
}

// Finish stops the producer and waits until the topic is empty. It then checks the fate of every record.
func (w *Workload) Finish(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*rig.Patience)
	defer cancel()
	w.stopProducing()
	w.producing.Wait()
	if err := w.producer.Flush(ctx); err != nil {
		return err
	}
	ends, err := w.awaitDrained(ctx)
	if err != nil {
		return errors.Join(err, w.Failures())
	}
	if err := errors.Join(w.Check(ctx), w.readDeadLetters(ctx)); err != nil {
		return err
	}
	w.stopConsuming()
	w.consuming.Wait()
	for p, end := range ends {
		w.findings.Add(w.shares.Check(p, end)...)
	}
	return w.Failures()
}

// awaitDrained waits for as long as the workers accept records. They are slow on purpose, so a long run leaves a backlog.
func (w *Workload) awaitDrained(ctx context.Context) (ends map[int32]int64, err error) {
	for {
		before := w.shares.Counts().Accepted
		err = rig.Eventually(ctx, w.nodes, func(ctx context.Context) (err error) { ends, err = w.drained(ctx); return err })
		if err == nil || ctx.Err() != nil || w.shares.Counts().Accepted == before {
			return ends, err
		}
	}
}

// drained returns the end offsets, or an error while a record is unfinished or not deleted.
func (w *Workload) drained(ctx context.Context) (map[int32]int64, error) {
	time.Sleep(pause) // the requests below would otherwise take much of the machine
	// franz-go would fall back to the classic protocol without an error.
	groups, err := w.admin.DescribeConsumerGroups(ctx, consumerGroup)
	if err = errors.Join(err, groups.Error()); err != nil {
		return nil, fmt.Errorf("describe group %s: %w", consumerGroup, err)
	}
	ends, endsErr := rig.EndOffsets(ctx, w.admin, Topic)
	starts, startsErr := rig.StartOffsets(ctx, w.admin, Topic)
	shared, err := w.admin.DescribeShareGroupOffsets(ctx, ShareGroup)
	if err = errors.Join(endsErr, startsErr, err, shared.Error()); err != nil {
		return nil, err
	}
	for p, end := range ends {
		if o, ok := shared[ShareGroup].Offsets.Lookup(Topic, p); !ok || o.Err != nil || o.Lag != 0 {
			return nil, fmt.Errorf("%w: records are stuck: %s-%d ends at %d, and the share group has %+v", rig.ErrAnomaly, Topic, p, end, o)
		}
		if starts[p] != end {
			return nil, fmt.Errorf("%s-%d still has the consumed records from %d to %d", Topic, p, starts[p], end)
		}
	}
	return ends, nil
}

func (w *Workload) readDeadLetters(ctx context.Context) (failed error) {
	var ends map[int32]int64
	err := rig.Eventually(ctx, w.nodes, func(ctx context.Context) (err error) {
		ends, err = rig.EndOffsets(ctx, w.admin, DeadLetterTopic)
		return err
	})
	if err != nil {
		return err
	}
	for r := range rig.ReadRecords(ctx, w.bootstrap, DeadLetterTopic, 0, 0, ends[0], &failed) {
		headers := map[string]string{}
		for _, h := range r.Headers {
			headers[h.Key] = string(h.Value)
		}
		partition, partitionErr := strconv.ParseUint(headers["__dlq.errors.partition"], 10, 31)
		offset, offsetErr := strconv.ParseInt(headers["__dlq.errors.offset"], 10, 64)
		if partitionErr != nil || offsetErr != nil || partition >= Partitions {
			return fmt.Errorf("%w: dead letter %d has the headers %v", rig.ErrAnomaly, r.Offset, headers)
		}
		w.shares.DeadLetter(int32(partition), history.Record{Offset: offset, Value: r.Value})
	}
	return failed
}

// Summary says what the run has covered.
func (w *Workload) Summary() string {
	n := w.shares.Counts()
	return fmt.Sprintf("share group: %d deliveries, %d accepted, %d rejected, %d dead letters, %d workers killed; %d finished records delivered by a deposed leader",
		n.Deliveries, n.Accepted, n.Rejected, n.DeadLetters, w.workers.Load(), n.ByDeposedLeader)
}

// Close stops the clients without any check.
func (w *Workload) Close() {
	w.stopProducing()
	w.stopConsuming()
}
