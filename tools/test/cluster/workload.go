package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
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
)

// latestWentBack is the violation of a ListOffsets answer that is lower than an earlier one.
const latestWentBack history.Kind = "latest offset decreased"

// shortTimeouts make a client give up on a paused or isolated node after about two seconds.
var shortTimeouts = []kgo.Opt{kgo.RequestTimeoutOverhead(time.Second), kgo.ProduceRequestTimeout(time.Second)}

// workload is the clients of a run, and the record of what they were told.
type workload struct {
	cluster   *cluster
	history   *history.History
	findings  rig.Findings
	producers []*rig.Producer
	consumer  *rig.Consumer
	admin     *kadm.Client

	stopProducing, stopReading context.CancelFunc
	producing, reading         sync.WaitGroup
}

func startWorkload(ctx context.Context, c *cluster, seed uint64) (*workload, error) {
	cl, err := kgo.NewClient(append(rig.ClientOptions(c.bootstrap()), shortTimeouts...)...)
	if err != nil {
		return nil, err
	}
	w := &workload{cluster: c, history: history.New(), admin: kadm.NewClient(cl)}
	// The replication factor and min.insync.replicas are the cluster's defaults. awaitInSync requires three replicas.
	if err := rig.CreateTopic(ctx, c.bootstrap(), topic, partitions, map[string]*string{"segment.bytes": new("4194304")}); err != nil {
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
	return w, errors.Join(w.consumer.AwaitReading(ctx, patience), c.awaitInSync(ctx))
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

// awaitProgress waits until every partition has acknowledged more records, twice. The first may have been committed
// before the call.
func (w *workload) awaitProgress(ctx context.Context) error {
	for range 2 {
		var before [partitions]int64
		for p := range before {
			before[p] = w.history.AcknowledgedEnd(int32(p))
		}
		err := w.cluster.eventually(ctx, func(context.Context) error {
			for p, end := range before {
				if w.history.AcknowledgedEnd(int32(p)) == end {
					return fmt.Errorf("partition %d acknowledges no records", p)
				}
			}
			return nil
		})
		if err != nil {
			return errors.Join(err, w.failures())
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
