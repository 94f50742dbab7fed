package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

const (
	topic         = "orders"
	partitions    = 6
	producerCount = 3
	// offsetsPartitions is the number of partitions of __consumer_offsets.
	offsetsPartitions = 3
)

// latestWentBack is the violation of a ListOffsets answer that is lower than an earlier one.
const latestWentBack history.Kind = "latest offset decreased"

// shortTimeouts make a client give up on a paused or isolated node after about two seconds. franz-go keeps a silent
// coordinator until the metadata no longer lists that broker.
var shortTimeouts = []kgo.Opt{
	kgo.RequestTimeoutOverhead(time.Second), kgo.ProduceRequestTimeout(time.Second), kgo.MetadataMaxAge(time.Second),
}

// workload is the clients of a run, and the record of what they were told.
type workload struct {
	cluster   *cluster
	history   *history.History
	findings  rig.Findings
	producers []*rig.Producer
	consumer  *rig.Consumer
	admin     *kadm.Client
	// commitsChecked counts, for each coordinator, the commits that watchCommits has made and read back.
	commitsChecked [offsetsPartitions]atomic.Int64

	stopProducing, stopReading context.CancelFunc
	producing, reading         sync.WaitGroup
}

func startWorkload(ctx context.Context, c *cluster, seed uint64) (*workload, error) {
	admin, err := newAdmin(c)
	if err != nil {
		return nil, err
	}
	w := &workload{cluster: c, history: history.New(), admin: admin}
	// The replication factor is the cluster's default. awaitInSync requires three replicas.
	config := map[string]*string{"min.insync.replicas": new("2"), "segment.bytes": new("4194304")}
	if err := rig.CreateTopic(ctx, c.bootstrap(), topic, partitions, config); err != nil {
		return nil, err
	}
	produceCtx, stopProducing := context.WithCancel(ctx)
	readCtx, stopReading := context.WithCancel(ctx)
	w.stopProducing, w.stopReading = stopProducing, stopReading
	for id := range int32(producerCount) {
		p, err := rig.NewProducer(c.bootstrap(), topic, id, seed, w.history, shortTimeouts...)
		if err != nil {
			return nil, err
		}
		p.Pace.Burst = 10
		w.producers = append(w.producers, p)
		w.producing.Go(func() { p.Run(produceCtx, partitions) })
	}
	if w.consumer, err = rig.NewConsumer(c.bootstrap(), topic, "billing", w.history, &w.findings, shortTimeouts...); err != nil {
		return nil, err
	}
	w.reading.Go(func() { w.consumer.Run(readCtx) })
	w.reading.Go(func() { w.watchLatestOffsets(readCtx) })
	for i := range offsetsPartitions {
		admin, err := newAdmin(c) // the requests of a shared client would queue behind each other for a paused node
		if err != nil {
			return nil, err
		}
		w.reading.Go(func() {
			defer admin.Close()
			w.watchCommits(readCtx, admin, i)
		})
	}
	return w, errors.Join(w.consumer.AwaitReading(ctx, patience), c.awaitInSync(ctx))
}

func newAdmin(c *cluster) (*kadm.Client, error) {
	return kadm.NewOptClient(append(rig.ClientOptions(c.bootstrap()), shortTimeouts...)...)
}

// watchLatestOffsets asks for the latest offsets until ctx ends, and reports answers that go back (KIP-207). It ignores
// an answer from an older leader epoch, as a client does.
func (w *workload) watchLatestOffsets(ctx context.Context) {
	var highest [partitions]kadm.ListedOffset
	for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		listed, _ := w.admin.ListEndOffsets(ctx, topic) // errors are normal during a fault
		listed.Each(func(l kadm.ListedOffset) {
			if l.Err != nil || l.LeaderEpoch < highest[l.Partition].LeaderEpoch {
				return
			}
			if was := highest[l.Partition]; l.Offset < was.Offset {
				w.findings.Add(history.Violation{Kind: latestWentBack, Partition: l.Partition,
					Text: fmt.Sprintf("%d in epoch %d, then %d in epoch %d", was.Offset, was.LeaderEpoch, l.Offset, l.LeaderEpoch)})
			}
			highest[l.Partition] = l
		})
	}
}

// watchCommits commits offsets for one group and reads them back, until ctx ends. The consumer cannot show a lost
// commit, because its next commit replaces it. Here the partitions take turns, and a read follows each commit.
func (w *workload) watchCommits(ctx context.Context, admin *kadm.Client, coordinator int) {
	group := fmt.Sprint("audit-", coordinator) // consecutive names belong to consecutive partitions of __consumer_offsets
	commits := history.NewCommits()
	for offset := int64(0); ctx.Err() == nil; offset++ {
		time.Sleep(50 * time.Millisecond)
		p := int32(offset % partitions)
		commits.Ask(p, offset)
		answer, err := admin.CommitOffsets(ctx, group, kadm.Offsets{topic: {p: {Topic: topic, Partition: p, At: offset, LeaderEpoch: -1}}})
		confirmed := err == nil && answer.Ok()
		if confirmed {
			commits.Acknowledge(p, offset)
		}
		fetched, err := admin.FetchOffsets(ctx, group)
		if err != nil || !fetched.Ok() {
			continue // errors are normal during a fault
		}
		for p := range int32(partitions) {
			at := int64(-1)
			if o, ok := fetched.Lookup(topic, p); ok {
				at = o.At
			}
			w.findings.Add(commits.Observe(p, commits.Acknowledged(p), at)...)
		}
		if confirmed {
			w.commitsChecked[coordinator].Add(1)
		}
	}
}

// progress returns a counter for each thing that must keep happening, under the words for its standstill.
func (w *workload) progress() map[string]int64 {
	counters := map[string]int64{"the consumer group receives no records": w.consumer.Records()}
	for p := range int32(partitions) {
		counters[fmt.Sprintf("partition %d acknowledges no records", p)] = w.history.AcknowledgedEnd(p)
	}
	for i := range offsetsPartitions {
		counters[fmt.Sprintf("group audit-%d cannot commit", i)] = w.commitsChecked[i].Load()
	}
	return counters
}

// awaitProgress waits until every counter of progress has grown, twice. The first step may have been under way before
// the call. It returns early if a check has failed.
func (w *workload) awaitProgress(ctx context.Context) error {
	for range 2 {
		before := w.progress()
		err := w.cluster.eventually(ctx, func(context.Context) error {
			for standstill, count := range w.progress() {
				if count == before[standstill] && w.failures() == nil {
					return errors.New(standstill)
				}
			}
			return nil
		})
		if err = errors.Join(err, w.failures()); err != nil {
			return err
		}
	}
	return nil
}

// check checks the committed offsets, and returns everything that has gone wrong so far.
func (w *workload) check(ctx context.Context) error {
	err := w.cluster.eventually(ctx, func(ctx context.Context) error {
		_, err := w.consumer.Observe(ctx, w.admin, partitions)
		return err
	})
	return errors.Join(err, w.failures())
}

func (w *workload) failures() error {
	var errs []error
	for _, p := range w.producers {
		errs = append(errs, p.Failure())
	}
	found := w.findings.List()
	for _, v := range found[:min(len(found), 20)] {
		errs = append(errs, errors.New(v.String()))
	}
	return errors.Join(errs...)
}

// finish stops the clients and compares the whole topic with the history.
func (w *workload) finish(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*patience)
	defer cancel()
	w.stopProducing()
	w.producing.Wait()
	for _, p := range w.producers {
		if err := p.Flush(ctx); err != nil {
			return err
		}
	}
	var ends map[int32]int64
	err := w.cluster.eventually(ctx, func(ctx context.Context) (err error) {
		if ends, err = rig.EndOffsets(ctx, w.admin, topic); err != nil {
			return err
		}
		return w.consumer.CatchUp(ctx, w.admin, ends)
	})
	if err != nil {
		return err
	}
	w.stopReading()
	w.reading.Wait()
	w.consumer.Close()
	for p, end := range ends {
		var failed error
		w.findings.Add(w.history.Check(p, 0, rig.ReadBack(ctx, w.cluster.bootstrap(), topic, p, 0, end, &failed))...)
		if failed != nil {
			return failed
		}
	}
	return errors.Join(w.failures(), w.cluster.awaitInSync(ctx))
}

func (w *workload) close() {
	w.stopProducing()
	w.stopReading()
	for _, p := range w.producers {
		p.Close()
	}
	w.admin.Close()
}
